// The storefront's entry point: creates the components and connects them.

import { Basket } from "./basket.js";
import { BasketView } from "./basket_view.js";
import { Books } from "./books.js";
import { startBrowsing } from "./browse.js";
import { Checkout } from "./checkout.js";
import { CheckoutForm } from "./checkout_form.js";
import { EarlierOrders } from "./earlier_orders.js";
import { showPause } from "./pause.js";
import { Recommendations } from "./recommendations.js";
import { settingsLoaded, withSettings } from "./settings.js";
import { configurationHint } from "./shop.js";
import { showShopDetails } from "./shop_details.js";
import { Totals } from "./totals.js";

const notice = Object.assign(document.createElement("p"), { className: "notice", hidden: true });
notice.setAttribute("role", "alert");
document.querySelector(".layout").before(notice);

const basket = new Basket();
const books = new Books(basket);
startBrowsing(basket, books);
const showHint = async () => {
  notice.textContent = await configurationHint();
  notice.hidden = !notice.textContent;
};
books.addEventListener("unavailable", showHint, { once: true });
// This also loads the settings, and retries until the shop responds.
books.start();
await settingsLoaded;

withSettings(showShopDetails);
withSettings(showPause);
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
books.addEventListener("change", () => {
  notice.hidden = true;
  basket.removeUnsold((line) => books.ofLine(line) !== null);
  recommendations.refresh();
});
basketView.show();
checkout.resume();
earlierOrders.showLinked();

// On a phone, the bottom bar links to the checkout. It is hidden while the checkout is in view.
const bar = document.querySelector(".checkout-bar");
new IntersectionObserver(([{ isIntersecting }]) => (bar.hidden = isIntersecting)).observe(document.getElementById("checkout"));
