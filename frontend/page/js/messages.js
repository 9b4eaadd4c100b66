// The status messages that a customer sees about an order, and the DOM helpers that the whole page shares.

import { showError } from "./form_errors.js";
import { settings } from "./settings.js";
import { money } from "./text.js";

export const WAITING = {
  processing: "Processing...",
  slow: "Processing... This is taking longer than usual. Your order is safe: you may wait here, come back later, or open the link above in another browser.",
  unavailable: "Processing... The shop is temporarily unavailable. Your order is safe, and we will keep checking.",
  unknown: "The shop is temporarily unavailable. We will keep checking whether your order was received.",
};
export const NOT_CHARGED = "You have not been charged.";

export const $ = (id) => document.getElementById(id);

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

export function link(content, href, className = "") {
  return Object.assign(element("a", className, content), { href });
}

// Returns a link that shows the order in any browser. The id is in the URL fragment, which is never sent to a server.
export function orderLine(orderId, name = orderId) {
  const own = link(element("code", "", name), `#order=${orderId}`);
  own.title = "Keep this link: it shows your order in any browser.";
  return element("p", "", "Order ", own);
}

// Describes an approved order that has no bill, because its payment was simulated.
export function approvedParts(state) {
  if (settings.live) {
    const sentence = `It was placed before the shop opened, and will not be sent. ${NOT_CHARGED}`;
    return [element("strong", "", "This order is not valid"), orderLine(state.orderId), element("p", "", sentence)];
  }
  const parts = [element("strong", "", "Order completed successfully!"), orderLine(state.orderId)];
  if (state.orderNumber) {
    parts.push(element("p", "", "Order number ", element("code", "", state.orderNumber)));
  }
  if (state.confirmationCode) {
    parts.push(element("p", "", "Confirmation code ", element("code", "", state.confirmationCode)));
  }
  if (state.amountCents !== undefined) {
    parts.push(element("p", "", `${money(state.amountCents, state.currency, state.currencyDecimals)} paid. Thank you!`));
  }
  return parts;
}

// Shows a reason at its field, and returns a list item that links to the field.
export function reasonItem(reason) {
  const field = showError(reason);
  if (!field) {
    return element("li", "", reason.message);
  }
  const toField = link(reason.message, `#${field.id}`);
  toField.addEventListener("click", (event) => {
    event.preventDefault();
    field.focus();
  });
  return element("li", "", toField);
}
