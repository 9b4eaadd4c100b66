// The status messages that a customer sees about an order.

import { showError } from "./form_errors.js";
import { money } from "./text.js";

export const WAITING = {
  processing: "Processing...",
  slow: "Processing... This is taking longer than usual. Your order is safe: you may wait here, come back later, or open the link above in another browser.",
  unavailable: "Processing... The shop is temporarily unavailable. Your order is safe, and we will keep checking.",
  unknown: "The shop is temporarily unavailable. We will keep checking whether your order was received.",
};
export const NOT_CHARGED = "You have not been charged.";

// `children` may be strings or elements.
export function element(name, className = "", ...children) {
  const created = document.createElement(name);
  created.className = className;
  created.append(...children);
  return created;
}

export function button(text, onClick) {
  const created = element("button", "quiet-button", text);
  created.type = "button";
  created.addEventListener("click", onClick);
  return created;
}

// Returns a link that shows the order in any browser. The id is in the URL fragment, which is never sent to a server.
export function orderLine(orderId) {
  const link = element("a", "", element("code", "", orderId));
  link.href = `#order=${orderId}`;
  link.title = "Keep this link: it shows your order in any browser.";
  return element("p", "", "Order ", link);
}

export function approvedParts(state) {
  const parts = [element("strong", "", "Order completed successfully!"), orderLine(state.orderId)];
  if (state.confirmationCode) {
    parts.push(element("p", "", "Confirmation code ", element("code", "", state.confirmationCode)));
  }
  if (state.amountCents !== undefined) {
    parts.push(element("p", "", `${money(state.amountCents)} paid. Thank you!`));
  }
  return parts;
}

// Shows a reason at its field, and returns a list item that links to the field.
export function reasonItem(reason) {
  const field = showError(reason);
  if (!field) {
    return element("li", "", reason.message);
  }
  const link = element("a", "", reason.message);
  link.href = `#${field.id}`;
  link.addEventListener("click", (event) => {
    event.preventDefault();
    field.focus();
  });
  return element("li", "", link);
}
