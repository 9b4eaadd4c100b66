// Shows this browser's earlier orders, its orders that have a bill, and the order in a link.

import { basket } from "./basket.js";
import { BillView } from "./bill_view.js";
import { books } from "./books.js";
import { forgetDraft } from "./checkout_form.js";
import { _, ngettext } from "./i18n.js";
import { $, approvedParts, button, element, fill, NOT_CHARGED, orderLine, orderPageLink, rejectedLine, summaryParts, WAITING, write } from "./messages.js";
import { follow, removeOrder, keepAsCompleted, keptOrders, linkedOrderId } from "./order.js";
import { settings } from "./settings.js";
import { when } from "./text.js";

const section = $("earlier-orders");
// Settled orders are collapsed instead of deleted, because the browser may have the only link to an order's page.
const settled = $("settled-orders");
// The view of each bill, by its box.
const bills = new WeakMap();

// On a small screen the demonstration's checkout is below the catalogue. Move earlier orders to the top, so that they
// are seen first.
if (section.closest("aside") && matchMedia("(max-width: 64rem)").matches) {
  document.querySelector("main").before(section);
}

new MutationObserver(hideEmptyLists).observe(section, { childList: true, subtree: true });

function hideEmptyLists() {
  for (const list of [section, settled]) {
    list.hidden = !list.querySelector(".earlier-order");
  }
}

export function start() {
  addEventListener("hashchange", showLinked);
  // Another tab may have placed an order, also while this page was in the back-forward cache.
  for (const type of ["storage", "pageshow"]) {
    addEventListener(type, () => keptOrders().filter((order) => order.billState).forEach(showOnce));
  }
  showLinked();
}

// Call this when an order placed from this browser completes, and when its bill changes. It also reloads the stock.
export function applyOutcome(order, { status, bill }) {
  if (status === "Order Approved") {
    basket.takeOut(order.orderId, order.items);
  }
  // The customer can change an order only while its card payment is outstanding.
  if (bill && (bill.method === "stripe" ? bill.state === "paid" && order.billState !== "paid" : !order.billState)) {
    forgetDraft();
  }
  books.refresh();
}

// Shows the order in the URL. The link reveals the order's outcome, but nothing about the customer.
function showLinked() {
  const orderId = linkedOrderId();
  if (orderId) {
    showOnce(keptOrders().find((order) => order.orderId === orderId && order.billState) ?? { orderId });
    if (settings.live) {
      section.prepend(boxOf({ orderId }));
    }
  }
}

function showOnce(order) {
  if (!$(boxId(order))) {
    show(order);
  }
}

export async function show(order) {
  const box = boxOf(order);
  if (bills.has(box)) {
    return;
  }
  const line = element("p", "", _("Checking…"));
  fill(box, heading(order), order.orderId && orderLine(order.orderId, order.orderNumber), line);
  const state = await follow(order, (waiting) => write(line, WAITING[waiting])).catch((error) => write(line, error.message));
  // An order gets its id when its lost response is recovered, and its box is then found by that id.
  if (box.id !== boxId(order)) {
    box.remove();
  }
  if (state !== undefined) {
    showOutcome(order, state);
  }
}

// Shows an order's outcome until the customer presses OK.
export function showOutcome(order, state) {
  if (state?.bill) {
    showBill(order, state);
    return;
  }
  fill(boxOf(order), heading(order), ...outcomeParts(order, state), dismissButton(order));
  if (order.key && state) {
    applyOutcome(order, state);
    keepAsCompleted(order);
  }
}

// Shows the bill of an approved order, unless it is shown already, and returns its view.
export function showBill({ orderId, ...known }, state) {
  const order = { ...keptOrders().find((kept) => kept.orderId === orderId), orderId, ...known };
  const box = boxOf(order);
  if (!bills.has(box)) {
    box.setAttribute("role", "status");
    box.tabIndex = -1;
    box.dataset.cy = "bill";
    let billState;
    const onState = (current) => {
      const hasNews = current.bill.state !== order.billState || (current.readyAt && !current.collectedAt);
      if (hasNews && settled.contains(box)) {
        section.prepend(box);
      }
      if (!order.key || current.bill.state === billState) {
        return false;
      }
      billState = current.bill.state;
      applyOutcome(order, current);
      keepAsCompleted(order, billState);
      return billState === "lapsed" && isStillWanted(current.bill) && basket.putBack(orderId, order.lines);
    };
    bills.set(box, new BillView(box, order, state, onState, dismissButton(order)));
    // Stripe's page sends the customer back with this query.
    if (new URLSearchParams(location.search).get("order") === orderId) {
      bills.get(box).goToOrderPage();
    }
  }
  return bills.get(box);
}

// A new order makes the cancelled ones obsolete. The customer has seen them, or they would not be stored as lapsed.
export function dismissLapsed() {
  keptOrders().filter(({ billState }) => billState === "lapsed").forEach(dismiss);
}

export function dismiss(order) {
  removeOrder(order);
  $(boxId(order))?.remove();
  if (linkedOrderId() === order.orderId) {
    const url = new URL(location);
    url.hash = "";
    url.searchParams.delete("order");
    history.replaceState(null, "", url);
  }
}

function dismissButton(order) {
  const noted = button(_("OK"), () => {
    dismiss(order);
    $("checkout").focus();
  });
  noted.setAttribute("aria-label", _("OK, dismiss this order"));
  return noted;
}

function boxOf(order) {
  const box = $(boxId(order)) ?? element("div", "earlier-order");
  if (!box.isConnected) {
    box.id = boxId(order);
    // /basket starts with the orders, and the newest one matters most.
    if (isSettled(order)) {
      settled.firstElementChild.after(box);
    } else if (settings.live) {
      section.prepend(box);
    } else {
      settled.before(box);
    }
    // The caller may focus the box before the observer has run.
    hideEmptyLists();
  }
  return box;
}

// Whether the customer has seen the order's outcome before, and has nothing left to do about it.
function isSettled({ ended, billState }) {
  return settings.live && ended && !["due", "closing", "refundOwed"].includes(billState);
}

// Whether the books of a lapsed order belong in the basket. "Change my order" exists only for a card payment, so any
// other order that the customer has cancelled is not wanted.
function isStillWanted({ cause, method }) {
  return ["expired", "notOpened"].includes(cause) || (cause === "withdrawn" && method === "stripe");
}

function boxId(order) {
  return `earlier-${order.orderId ?? order.key}`;
}

// Only the browser that placed an order knows its items.
function heading({ items, placedAt }) {
  const count = items?.reduce((sum, item) => sum + item.quantity, 0);
  return items && element("p", "hint", ngettext("Your order of %(num)s book, %(time)s", "Your order of %(num)s books, %(time)s", count, { time: when(placedAt) }));
}

function outcomeParts(order, state) {
  if (!state) {
    return order.key
      ? [element("strong", "", _("We did not receive this order")), element("p", "", `${_("Nothing was ordered.")} ${NOT_CHARGED}`)]
      : [element("strong", "", _("Order not found")), element("p", "", _("Please check the link."))];
  }
  if (state.status === "Order Approved") {
    const hasMovedOn = state.sentAt || state.readyAt || state.collectedAt || state.refund || state.withdrawn;
    return hasMovedOn && !settings.live ? [...summaryParts(state), orderPageLink(order)] : approvedParts(order, state);
  }
  // Verification's rejection reasons may quote customer data, so a shared link hides them. An order with an amount
  // passed verification, so its reasons are safe to show.
  const reasons = order.key || state.amountCents !== undefined ? state.reasons : [];
  const list = element("ul", "", ...reasons.map(({ message }) => element("li", "", message)));
  return [element("strong", "", _("Order Rejected")), rejectedLine(state), list, element("p", "", NOT_CHARGED)];
}
