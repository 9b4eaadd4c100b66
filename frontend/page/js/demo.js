// The test data and the simulated payment methods of a shop that is not live. None of it is in a live shop's HTML.

import { setValue } from "./addresses.js";
import { radios } from "./choices.js";
import { _ } from "./i18n.js";
import { $, button, element } from "./messages.js";
import { expiryAhead, groupedCardNumber, withoutSeparators, withSlash } from "./text.js";

const CUSTOMER = {
  name: "Ada Lovelace",
  contact: "ada@example.com",
  street: "Narva mnt 18",
  zip: "51009",
  city: "Tartu",
  state: "Tartu County",
  country: "EE",
};
const APPROVED_CARD = "4111 1111 1111 1111";
// The cards are in utils/domain/order.py, and the domains in fraud_detection/domains.py.
const TEST_DATA = [
  { label: _("Approved"), card: APPROVED_CARD, contact: CUSTOMER.contact },
  { label: _("Declined card"), card: "4000 0000 0000 0002", contact: CUSTOMER.contact },
  { label: _("Suspected fraud"), card: APPROVED_CARD, contact: "ada@fraud.test" },
];

export function addDemoFields() {
  for (const [id, value] of Object.entries(CUSTOMER)) {
    setValue($(id), value);
  }
  const card = element("div", "",
    field("card-number", _("Card number"), "/creditCard/number", { inputmode: "numeric", autocomplete: "cc-number", value: APPROVED_CARD }),
    element("div", "field-row",
      field("card-expiry", _("Expires (MM/YY)"), "/creditCard/expirationDate", { inputmode: "numeric", autocomplete: "cc-exp", placeholder: _("MM/YY"), value: expiryAhead(new Date()) }),
      field("card-cvv", _("Security code (CVV)"), "/creditCard/cvv", { inputmode: "numeric", autocomplete: "cc-csc", value: "123" }),
    ),
  );
  const bank = element("div", "",
    field("iban", _("IBAN"), "/bankAccount/iban", { autocomplete: "off", spellcheck: "false", autocapitalize: "characters", value: "EE38 2200 2210 2014 5685" }),
  );
  $("payment-methods").after(Object.assign(card, { id: "card-fields" }), Object.assign(bank, { id: "bank-fields", hidden: true }));
  $("folds").append(testDataButtons());
  keepGrouped($("card-number"));
  // A phone's numeric keypad has no slash.
  $("card-expiry").addEventListener("change", ({ target }) => (target.value = withSlash(target.value)));
}

function testDataButtons() {
  const legend = element("legend", "hint", _("This is a demo shop, and nothing is charged. Try an order with test data:"));
  const buttons = TEST_DATA.map((data) => button(data.label, () => fillIn(data)));
  return Object.assign(element("fieldset", "", legend, ...buttons), { id: "test-data" });
}

function fillIn({ card, contact }) {
  radios("payment-method").forEach((radio) => (radio.checked = radio.value === "card"));
  $("card-number").value = card;
  $("contact").value = contact;
  // The form updates its summaries, its errors and its draft on this event.
  $("contact").dispatchEvent(new Event("input", { bubbles: true }));
}

function keepGrouped(input) {
  let previous = "";
  input.addEventListener("beforeinput", () => (previous = input.value));
  // A deleted space would come back, so Backspace and Delete also remove the next digit. Moving the caret in advance
  // would not work, because WebKit chooses what to delete before it sends `beforeinput`.
  input.addEventListener("input", ({ inputType }) => {
    const { value, selectionStart: caret } = input;
    if (previous !== `${value.slice(0, caret)} ${value.slice(caret)}`) {
      return;
    }
    if (inputType === "deleteContentBackward" && caret > 0) {
      input.setRangeText("", caret - 1, caret, "start");
    } else if (inputType === "deleteContentForward") {
      input.setRangeText("", caret, caret + 1, "start");
    }
  });
  const regroup = ({ isComposing }) => {
    // Setting the value would interrupt an input method.
    if (!isComposing) {
      const beforeCaret = groupedCardNumber(input.value.slice(0, input.selectionStart));
      input.value = groupedCardNumber(input.value);
      input.setSelectionRange(beforeCaret.length, beforeCaret.length);
    }
  };
  input.addEventListener("input", regroup);
  input.addEventListener("compositionend", regroup);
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
  TEST_DATA.forEach(({ card, contact }, position) => {
    const isFilledIn = method === "card" && $("card-number").value === card && $("contact").value === contact;
    $("test-data").elements[position].setAttribute("aria-pressed", isFilledIn);
  });
}

// Returns the card or the bank account of a checkout request.
export function demoPayment(method) {
  if (method !== "card") {
    return { bankAccount: { iban: withoutSeparators($("iban").value) } };
  }
  const number = withoutSeparators($("card-number").value);
  return { creditCard: { number, expirationDate: withSlash($("card-expiry").value), cvv: $("card-cvv").value.trim() } };
}
