// Shows an order's bill and keeps it up to date. Only the server's response says that a bill is paid.

import { _ } from "./i18n.js";
import { button, element, fill, link, orderPageLink, summaryParts } from "./messages.js";
import { pause, stateOf } from "./order.js";
import { cancelOrder } from "./shop.js";

const PAUSE_MS_MIN = 500;
const PAUSE_MS_MAX = 60_000;
// If the payment page takes longer than this, the customer may be doing something else, and gets only the link.
const REDIRECT_WITHIN_MS = 30_000;
const CHANGING = ["due", "closing", "refunding"];

export class BillView {
  #box;
  #order;
  #state;
  #onState;
  #dismiss;
  #shown = "";
  #note = "";
  #redirectUntil = 0;
  #leadsToOrderPage = false;
  #isCancelling = false;
  #wantsCancelled = false;
  // Counts the cancellations. A poll that overlaps one may return an older state than the cancellation did.
  #version = 0;
  #wake = new EventTarget();

  // `onState(state)` is called with every state, and returns true if it has put the books back in the basket.
  // `dismiss` is the button that removes the box.
  constructor(box, order, state, onState, dismiss) {
    this.#box = box;
    this.#order = order;
    this.#onState = onState;
    this.#dismiss = dismiss;
    this.#update(state);
    this.#poll();
  }

  // Goes to the payment page as soon as there is one. Only a click may do this, or the back button would be a trap.
  goToPayment() {
    this.#box.focus({ preventScroll: true });
    this.#box.scrollIntoView({ block: "center" });
    this.#redirectUntil = performance.now() + REDIRECT_WITHIN_MS;
    this.#show();
  }

  // Goes to the order's own page, if this browser knows its path. A card order stays here until it is paid, because the
  // customer may still want to change it.
  goToOrderPage() {
    this.#leadsToOrderPage = Boolean(this.#order.path);
    this.#leaveIfReady();
  }

  // Asks the shop to cancel the order, and resolves with the bill's state. A payment that came first stands.
  async cancel() {
    this.#redirectUntil = 0;
    this.#leadsToOrderPage = false;
    this.#isCancelling = this.#wantsCancelled = true;
    this.#note = "";
    this.#show();
    try {
      this.#update(await cancelOrder(this.#order.orderId));
    } catch {
      this.#note = _("We could not confirm the cancellation. Please try again.");
    }
    this.#version += 1;
    this.#isCancelling = false;
    this.#show();
    this.#wake.dispatchEvent(new Event("wake"));
    return this.#state.bill.state;
  }

  async #poll() {
    let pauseMs = PAUSE_MS_MIN;
    while (CHANGING.includes(this.#state.bill.state) || !this.#state.summary) {
      const isWoken = await pause(pauseMs, this.#wake);
      pauseMs = isWoken ? PAUSE_MS_MIN : Math.min(pauseMs * 1.5, PAUSE_MS_MAX);
      if (!this.#box.isConnected) {
        return;
      }
      const version = this.#version;
      // After an error the last known state stays, and the next poll retries.
      const state = await stateOf(this.#order).catch(() => null);
      if (state?.bill && version === this.#version && !this.#isCancelling) {
        this.#update(state);
      }
    }
  }

  #update(state) {
    if (state.bill.state !== this.#state?.bill.state) {
      const isTooLate = this.#wantsCancelled && state.bill.state === "paid";
      this.#note = isTooLate ? _("Your payment had already arrived, so the order stands and was not changed.") : "";
    }
    this.#state = state;
    if (this.#onState(state)) {
      this.#note = _("Its books are back in your basket.");
    }
    this.#show();
  }

  #show() {
    const { bill, summary } = this.#state;
    const url = paymentUrl(bill);
    // Replacing the contents would drop the focus and the selection, and make a screen reader repeat them.
    const shown = JSON.stringify([bill, summary, this.#note, this.#isCancelling]);
    if (shown !== this.#shown) {
      this.#shown = shown;
      const hadFocus = this.#box.contains(document.activeElement);
      const note = this.#isCancelling ? _("Cancelling…") : this.#note;
      this.#box.dataset.bill = bill.state;
      fill(this.#box,
        ...summaryParts(this.#state),
        url && element("p", "hint", _("If you have just paid, this page confirms it in a moment.")),
        note && element("p", "note", note),
        element("div", "actions", ...(this.#isCancelling ? [] : this.#actions(bill, url))),
        !this.#order.path && element("p", "hint", link(_("Request the link to your order’s page"), "/order")),
      );
      if (hadFocus) {
        this.#box.focus();
      }
    }
    this.#leaveIfReady();
  }

  #leaveIfReady() {
    const { bill } = this.#state;
    const url = paymentUrl(bill);
    const isPlaced = bill.state === "paid" || (bill.state === "due" && bill.method !== "stripe");
    if (url && performance.now() < this.#redirectUntil) {
      this.#redirectUntil = 0;
      location.assign(url);
    } else if (isPlaced && this.#leadsToOrderPage) {
      this.#leadsToOrderPage = false;
      // The order's page replaces the checkout in the history, so Back does not lead to an empty basket.
      location.replace(this.#order.path);
    }
  }

  #actions(bill, url) {
    const view = orderPageLink(this.#order);
    if (bill.state === "due" && bill.method === "stripe" && !bill.paidCents) {
      const change = button(this.#order.key ? _("Change my order") : _("Cancel my order"), () => this.cancel());
      return [url && link(_("Pay now"), url, "pay-button"), change, view];
    }
    // The customer's own open bill stays on the page, because it may be the only way to the payment details.
    return this.#order.key && ["due", "closing"].includes(bill.state) ? [view] : [view, this.#dismiss];
  }
}

// Returns "" unless the bill has a web address to pay at. Any other scheme could run a script.
function paymentUrl({ state, url }) {
  return state === "due" && /^https?:\/\//i.test(url ?? "") ? url : "";
}
