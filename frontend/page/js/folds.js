// Collapses each section of the checkout form to a one-line summary. A section expands when one of its fields gets the
// focus or an error, or when find-in-page matches text in it.

const form = document.getElementById("checkout-form");
const value = (id) => document.getElementById(id).value.trim();
const chosen = (name) => form.querySelector(`[name=${name}]:checked`);

const SUMMARIES = {
  customer: () => [value("name"), value("contact")],
  address: () => [value("street"), `${value("zip")} ${value("city")}`.trim()],
  payment: () => [chosen("payment-method").value === "card" ? ending("Card", "card-number") : ending("Bank transfer", "iban")],
  delivery: () => Array.from(chosen("shipping-method").closest("label").querySelectorAll("span"), (part) => part.textContent),
};

function ending(method, id) {
  const digits = value(id).replace(/\s/g, "").slice(-4);
  return digits ? `${method}, •••• ${digits}` : method;
}

function summarise() {
  for (const line of form.querySelectorAll("[data-summary]")) {
    line.textContent = SUMMARIES[line.dataset.summary]().filter(Boolean).join(", ") || "Not filled in";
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

summarise();
// On back navigation, the browser restores the field values after the scripts have run.
addEventListener("pageshow", summarise);
form.addEventListener("input", summarise);
form.addEventListener("focusin", reveal);
// A collapsed section has no height, so a scroll event in it means that the browser is trying to reveal its content.
form.addEventListener("scroll", reveal, { capture: true });
new MutationObserver((changes) => {
  changes.filter(({ target }) => target.matches("[aria-invalid]")).forEach(reveal);
  // The error list has the focus, and the expanded sections may have pushed it out of view.
  document.activeElement.scrollIntoView({ block: "nearest" });
}).observe(form, { attributeFilter: ["aria-invalid"], subtree: true });
