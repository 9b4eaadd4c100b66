// Shows the status of this browser's earlier orders, and of the order in an #order= link.

import { approvedParts, button, element, NOT_CHARGED, orderLine, WAITING } from "./messages.js";
import { follow, removeOrder, keepAsCompleted } from "./order.js";
import { copies } from "./text.js";

// Matches any id, so that a truncated link shows "order not found".
const LINK = /^#order=(.+)$/;
const WHEN = new Intl.DateTimeFormat("en-IE", { dateStyle: "medium", timeStyle: "short" });

const section = document.getElementById("earlier-orders");
// On a small screen the checkout is below the catalogue. Move earlier orders to the top, so that they are seen first.
if (matchMedia("(max-width: 64rem)").matches) {
  document.querySelector("main").before(section);
}

export class EarlierOrders {
  #onComplete;

  // `onComplete(order, state)` is called when an order placed from this browser completes.
  constructor(onComplete) {
    this.#onComplete = onComplete;
    addEventListener("hashchange", () => this.showLinked());
  }

  // Shows the order in the URL's fragment. The link reveals the order's outcome, but nothing about the customer.
  showLinked() {
    const orderId = location.hash.match(LINK)?.[1];
    if (orderId) {
      this.follow({ orderId });
    }
  }

  async follow(order) {
    const box = this.#box(order);
    const line = element("p", "", "Checking…");
    box.replaceChildren(...heading(order), line);
    const state = await follow(order, (waiting) => {
      if (line.textContent !== WAITING[waiting]) {
        line.textContent = WAITING[waiting];
      }
    }).catch((error) => {
      line.textContent = error.message;
    });
    if (state !== undefined) {
      this.showOutcome(order, state);
    }
  }

  // Shows an order's outcome until the customer presses OK.
  showOutcome(order, state) {
    const isOwn = Boolean(order.key);
    const box = this.#box(order);
    const noted = button("OK", () => {
      removeOrder(order);
      box.remove();
      section.hidden = !section.childElementCount;
      if (location.hash === `#order=${order.orderId}`) {
        history.replaceState(null, "", location.pathname + location.search);
      }
      document.getElementById("checkout").focus();
    });
    noted.setAttribute("aria-label", "OK, dismiss this order");
    box.replaceChildren(...(isOwn ? heading(order).slice(0, 1) : []), ...outcomeParts(order, state), noted);
    if (isOwn && state) {
      this.#onComplete(order, state);
      keepAsCompleted(order);
    }
  }

  #box(order) {
    const id = `earlier-${order.orderId ?? order.key}`;
    const box = document.getElementById(id) ?? element("div", "earlier-order");
    if (!box.isConnected) {
      box.id = id;
      section.append(box);
    }
    section.hidden = false;
    return box;
  }
}

function heading({ orderId, items, placedAt }) {
  const count = items?.reduce((sum, item) => sum + item.quantity, 0);
  return [
    ...(items ? [element("p", "hint", `Your order of ${copies(count)}, ${WHEN.format(placedAt)}`)] : []),
    ...(orderId ? [orderLine(orderId)] : []),
  ];
}

function outcomeParts(order, state) {
  if (!state) {
    return order.key
      ? [element("strong", "", "We did not receive this order"), element("p", "", `Nothing was ordered. ${NOT_CHARGED}`)]
      : [element("strong", "", "Order not found"), element("p", "", "Please check the link.")];
  }
  if (state.status === "Order Approved") {
    const sent = state.sentAt ? [element("p", "", `Sent on ${WHEN.format(new Date(state.sentAt))}`)] : [];
    return [...approvedParts(state), ...sent];
  }
  // Verification's rejection reasons may quote customer data, so a shared link hides them. An order with an amount
  // passed verification, so its reasons are safe to show.
  const reasons = order.key || state.amountCents !== undefined ? state.reasons : [];
  const list = element("ul", "", ...reasons.map(({ message }) => element("li", "", message)));
  return [element("strong", "", "Order Rejected"), orderLine(state.orderId), list, element("p", "", NOT_CHARGED)];
}
