// Leads from a page without a checkout to this browser's open orders, which /basket shows.

import { basket } from "./basket.js";
import { _ } from "./i18n.js";
import { $, element, link, write } from "./messages.js";
import { follow, keptOrders, linkedOrderId } from "./order.js";

// Emails and Stripe link to /?order=<id>, and customers have kept /#order=<id>.
export function forwardOrderLinks() {
  const forward = () => {
    if (location.pathname === "/" && linkedOrderId()) {
      location.replace(`/basket?${new URLSearchParams({ order: linkedOrderId() })}`);
    }
  };
  addEventListener("hashchange", forward);
  forward();
}

// The notice stores no outcome, so it stays until the customer has seen the outcome on /basket.
export function showOrderNotice() {
  const text = element("span");
  const notice = element("section", "order-notice", text, " ", link(_("Go to your order"), "/basket"));
  notice.id = "order-notice";
  notice.setAttribute("aria-label", _("Your recent orders"));
  $("content").before(notice);
  // The shop's latest response for each order, by its key.
  const states = new Map();
  const show = () => {
    const order = openOrders().at(-1);
    notice.hidden = !order;
    write(text, order ? describe(order, states.get(order.key)) : "");
  };
  const refresh = async (order) => {
    const state = await follow(order, () => {}).catch(() => undefined);
    states.set(order.key, state);
    if (state?.status === "Order Approved") {
      basket.takeOut(order.orderId, order.items);
    }
    show();
  };
  const refreshAll = () => {
    show();
    // Asking about an order that has no id would withdraw it, and only the checkout can explain that.
    openOrders().filter(({ orderId }) => orderId).forEach(refresh);
  };
  addEventListener("storage", show);
  addEventListener("pageshow", ({ persisted }) => persisted && refreshAll());
  refreshAll();
}

// An order's own page needs no notice about it.
function openOrders() {
  const isOpen = ({ ended, billState }) => !ended || ["due", "closing"].includes(billState);
  return keptOrders().filter((order) => isOpen(order) && !(order.path && location.pathname.startsWith(order.path)));
}

// `state` is undefined until the shop has responded.
function describe(order, state) {
  const billState = state ? state.bill?.state : order.billState;
  if (billState === "due") {
    return order.method === "onCollection" ? _("Your books are reserved for collection.") : _("You have an order that is awaiting payment.");
  }
  if (state || billState) {
    return _("The status of your order has changed.");
  }
  return order.orderId ? _("Your order is being processed.") : _("Your last order is not confirmed yet.");
}
