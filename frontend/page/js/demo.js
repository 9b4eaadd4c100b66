// The test data and the simulated payment methods of a shop that is not live. None of it is in a live shop's HTML.

import { $ } from "./messages.js";
import { expiryAhead, withoutSeparators, withSlash } from "./text.js";

const CUSTOMER = {
  name: "Ada Lovelace",
  contact: "ada@example.com",
  street: "Narva mnt 18",
  zip: "51009",
  city: "Tartu",
  state: "Tartu County",
  country: "Estonia",
};
const PAYMENT_FIELDS = `
  <div id="card-fields">
    <div class="field">
      <label for="card-number">Card number</label>
      <input id="card-number" data-pointer="/creditCard/number" inputmode="numeric" autocomplete="cc-number" value="4111111111111111" maxlength="64">
    </div>
    <div class="field-row">
      <div class="field grow">
        <label for="card-expiry">Expires (MM/YY)</label>
        <input id="card-expiry" data-pointer="/creditCard/expirationDate" inputmode="numeric" autocomplete="cc-exp" placeholder="MM/YY" maxlength="64">
      </div>
      <div class="field grow">
        <label for="card-cvv">Security code (CVV)</label>
        <input id="card-cvv" data-pointer="/creditCard/cvv" inputmode="numeric" autocomplete="cc-csc" value="123" maxlength="64">
      </div>
    </div>
  </div>
  <div id="bank-fields" hidden>
    <div class="field">
      <label for="iban">IBAN</label>
      <input id="iban" data-pointer="/bankAccount/iban" autocomplete="off" value="EE38 2200 2210 2014 5685" maxlength="64" spellcheck="false" autocapitalize="characters">
    </div>
  </div>`;
const HINT = `<p class="hint">This is a demo shop: the form has test data, and nothing is really charged.</p>`;

export function addDemoFields() {
  for (const [id, value] of Object.entries(CUSTOMER)) {
    $(id).value = value;
  }
  $("payment-methods").insertAdjacentHTML("afterend", PAYMENT_FIELDS);
  $("folds").insertAdjacentHTML("beforeend", HINT);
  $("card-expiry").value = expiryAhead(new Date());
  // A phone's numeric keypad has no slash.
  $("card-expiry").addEventListener("change", ({ target }) => (target.value = withSlash(target.value)));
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
