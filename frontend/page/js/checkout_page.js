// Creates and connects the components of the checkout: on /basket, or beside the books in the demonstration.

import { BasketView } from "./basket_view.js";
import { Checkout } from "./checkout.js";
import { CheckoutForm } from "./checkout_form.js";
import { EarlierOrders } from "./earlier_orders.js";
import { _ } from "./i18n.js";
import { basket, books } from "./main.js";
import { $, write } from "./messages.js";
import { Recommendations } from "./recommendations.js";
import { settingsLoaded } from "./settings.js";
import { Totals } from "./totals.js";

// Without the settings, /basket would stay blank.
books.addEventListener("unavailable", () => write($("basket-waiting"), _("The shop is temporarily unavailable. Your basket and your orders are safe.")));
await settingsLoaded;
$("basket-waiting")?.remove();

const basketView = new BasketView(basket, books);
const form = new CheckoutForm();
const totals = new Totals(basket, books, form);
const recommendations = new Recommendations(basket, books);
// After an order completes, remove its books from the basket if it was approved, and reload the stock.
const onComplete = (order, state) => {
  if (state.status === "Order Approved") {
    basket.takeOut(order.orderId, order.items);
  }
  // The customer can change an order only while its card payment is outstanding.
  const { bill } = state;
  if (bill && (bill.method === "stripe" ? bill.state === "paid" && order.billState !== "paid" : !order.billState)) {
    form.forgetDraft();
  }
  books.refresh();
};
const earlierOrders = new EarlierOrders(basket, onComplete);
const checkout = new Checkout(basket, form, totals, earlierOrders, (order, state) => {
  onComplete(order, state);
  recommendations.showSuggested(state.suggestedBooks);
});

// The shop has responded, so a failed recommendation request is worth retrying.
books.addEventListener("change", () => recommendations.refresh());
// The books may have arrived before this script.
if (basket.lines.some((line) => books.ofLine(line))) {
  recommendations.refresh();
}
basketView.show();
checkout.resume();
earlierOrders.showLinked();
