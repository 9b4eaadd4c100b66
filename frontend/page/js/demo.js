// The test data and the simulated payment methods of a shop that is not live. None of it is in a live shop's HTML.

import { setValue } from "./addresses.js";
import { _ } from "./i18n.js";
import { $, element } from "./messages.js";
import { expiryAhead, withoutSeparators, withSlash } from "./text.js";

const CUSTOMER = {
  name: "Ada Lovelace",
  contact: "ada@example.com",
  street: "Narva mnt 18",
  zip: "51009",
  city: "Tartu",
  state: "Tartu County",
  country: "EE",
};

export function addDemoFields() {
  for (const [id, value] of Object.entries(CUSTOMER)) {
    setValue($(id), value);
  }
  const card = element("div", "",
    field("card-number", _("Card number"), "/creditCard/number", { inputmode: "numeric", autocomplete: "cc-number", value: "4111111111111111" }),
    element("div", "field-row",
      field("card-expiry", _("Expires (MM/YY)"), "/creditCard/expirationDate", { inputmode: "numeric", autocomplete: "cc-exp", placeholder: _("MM/YY"), value: expiryAhead(new Date()) }),
      field("card-cvv", _("Security code (CVV)"), "/creditCard/cvv", { inputmode: "numeric", autocomplete: "cc-csc", value: "123" }),
    ),
  );
  const bank = element("div", "",
    field("iban", _("IBAN"), "/bankAccount/iban", { autocomplete: "off", spellcheck: "false", autocapitalize: "characters", value: "EE38 2200 2210 2014 5685" }),
  );
  $("payment-methods").after(Object.assign(card, { id: "card-fields" }), Object.assign(bank, { id: "bank-fields", hidden: true }));
  $("folds").append(element("p", "hint", _("This is a demo shop: the form has test data, and nothing is really charged.")));
  // A phone's numeric keypad has no slash.
  $("card-expiry").addEventListener("change", ({ target }) => (target.value = withSlash(target.value)));
}

function field(id, label, pointer, attributes) {
  const input = element("input");
  for (const [name, value] of Object.entries({ id, "data-pointer": pointer, maxlength: 64, ...attributes })) {
    input.setAttribute(name, value);
  }
  return element("div", "field grow", Object.assign(element("label", "", label), { htmlFor: id }), input);
}

export function showDemoPayment(method) {
  $("card-fields").hidden = method !== "card";
  $("bank-fields").hidden = method === "card";
}

// Returns the card or the bank account of a checkout request.
export function demoPayment(method) {
  if (method !== "card") {
    return { bankAccount: { iban: withoutSeparators($("iban").value) } };
  }
  const number = withoutSeparators($("card-number").value);
  return { creditCard: { number, expirationDate: withSlash($("card-expiry").value), cvv: $("card-cvv").value.trim() } };
}
