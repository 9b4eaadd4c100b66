// Collapses each section of the demonstration's form to a one-line summary. A section expands when one of its fields gets
// the focus or an error, or when find-in-page matches text in it.

import { _ } from "./i18n.js";

const form = document.getElementById("checkout-form");
const value = (id) => document.getElementById(id).value.trim();
const label = (name) => form.querySelector(`[name=${name}]:checked`)?.closest("label");
const place = (prefix) => [value(`${prefix}street`), value(`${prefix}street2`), `${value(`${prefix}zip`)} ${value(`${prefix}city`)}`.trim()];

const SUMMARIES = {
  customer: () => [value("name"), value("contact")],
  address: () => (document.getElementById("ship-name") ? [value("ship-name"), ...place("ship-")] : place("")),
  payment: () => [ending(label("payment-method"))],
  delivery: () => Array.from(label("shipping-method")?.querySelectorAll("span") ?? [], (part) => part.textContent),
};

function ending(choice) {
  const id = { card: "card-number", bankTransfer: "iban" }[choice?.control.value];
  const digits = id ? value(id).replace(/\s/g, "").slice(-4) : "";
  return choice?.textContent.trim().concat(digits && `, •••• ${digits}`);
}

export function summarise() {
  for (const line of form.querySelectorAll("[data-summary]")) {
    line.textContent = SUMMARIES[line.dataset.summary]().filter(Boolean).join(", ") || _("Not filled in");
  }
}

function reveal({ target }) {
  const fold = target.closest(".fold:not([open]) > .fold-body")?.parentElement;
  if (fold) {
    fold.open = true;
    // Expanding the section moves the field down, possibly behind the sticky total.
    target.scrollIntoView({ block: "nearest" });
  }
}

form.addEventListener("focusin", reveal);
// A collapsed section has no height, so a scroll event in it means that the browser is trying to reveal its content.
form.addEventListener("scroll", reveal, { capture: true });
new MutationObserver((changes) => {
  changes.filter(({ target }) => target.matches("[aria-invalid]")).forEach(reveal);
  // The error list has the focus, and the expanded sections may have pushed it out of view.
  document.activeElement.scrollIntoView({ block: "nearest" });
}).observe(form, { attributeFilter: ["aria-invalid"], subtree: true });
