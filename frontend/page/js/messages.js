// The status messages that a customer sees about an order, and the DOM helpers that the whole page shares.

import { _ } from "./i18n.js";
import { settings } from "./settings.js";
import { money } from "./text.js";

export const WAITING = {
  processing: _("Processing..."),
  slow: _("Processing... This is taking longer than usual. Your order is safe: you may wait here, come back later, or open the link above in another browser."),
  unavailable: _("Processing... The shop is temporarily unavailable. Your order is safe, and we will keep checking."),
  unknown: _("The shop is temporarily unavailable. We will keep checking whether your order was received."),
};
export const NOT_CHARGED = _("You have not been charged.");
// Stands for an element in a translated text.
const SLOT = "\0";

export const $ = (id) => document.getElementById(id);

export function element(name, className = "", ...children) {
  return fill(Object.assign(document.createElement(name), { className }), ...children);
}

// Replaces the contents of `parent` with these strings and elements. A falsy child is left out.
export function fill(parent, ...children) {
  parent.replaceChildren(...children.filter(Boolean));
  return parent;
}

// `target` may be null, because not every page has every element. An unchanged text is not written, because a screen
// reader would announce it again.
export function write(target, text) {
  if (target && target.textContent !== text) {
    target.textContent = text;
  }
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
  own.title = _("Keep this link: it shows your order in any browser.");
  const [before, after] = _("Order %(number)s", { number: SLOT }).split(SLOT);
  return element("p", "", before, own, after);
}

// Customers know an order by its number, which it has once it has passed verification.
export function rejectedLine({ orderId, orderNumber }) {
  return orderLine(orderId, orderNumber);
}

// Only the browser that placed an order knows the path of its page.
export function orderPageLink({ path }) {
  return path && link(_("View your order"), path, "quiet-button");
}

// Shows the shop's own words for an approved order. A server that is starting, or not upgraded yet, sends none.
export function summaryParts({ summary, orderId, orderNumber }) {
  const { heading = _("Your order"), paragraphs = [], details = [] } = summary ?? {};
  const rows = details.flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]);
  return [
    element("strong", "", heading),
    orderLine(orderId, orderNumber),
    ...paragraphs.map((text) => element("p", "", text)),
    rows.length > 0 && element("dl", "facts", ...rows),
  ];
}

// Describes an approved order that has no bill, because its payment was simulated.
export function approvedParts(order, state) {
  if (settings.live) {
    const sentence = `${_("It was placed before the shop opened, and will not be sent.")} ${NOT_CHARGED}`;
    return [element("strong", "", _("This order is not valid")), orderLine(state.orderId, state.orderNumber), element("p", "", sentence)];
  }
  return [
    element("strong", "", _("Order completed successfully!")),
    orderLine(state.orderId, state.orderNumber),
    // Only the browser that placed an order knows its books.
    order.lines && element("ul", "bought", ...order.lines.map(({ quantity, title }) => element("li", "", `${quantity} × `, element("bdi", "", title)))),
    state.amountCents !== undefined && element("p", "", _("%(amount)s paid. Thank you!", { amount: money(state.amountCents, state.currency, state.currencyDecimals) })),
    orderPageLink(order),
  ];
}
