// The storefront's entry point: creates the components and connects them.

import { Basket } from "./basket.js";
import { BasketView } from "./basket_view.js";
import { Catalogue } from "./catalogue.js";
import { Checkout } from "./checkout.js";
import { EarlierOrders } from "./earlier_orders.js";
import { Recommendations } from "./recommendations.js";
import { Search } from "./search.js";
import { configurationHint } from "./shop.js";

const notice = Object.assign(document.createElement("p"), { className: "notice", hidden: true });
notice.setAttribute("role", "alert");
document.getElementById("checkout").parentElement.before(notice);

const basket = new Basket();
const catalogue = new Catalogue(new Search(), basket);
const basketView = new BasketView(basket, catalogue);
const recommendations = new Recommendations(basket);
// After an order completes, remove its books from the basket if it was approved, and reload the stock.
const onComplete = (order, state) => {
  if (state.status === "Order Approved") {
    basket.takeOut(order.orderId, order.items);
  }
  catalogue.refresh();
};
const earlierOrders = new EarlierOrders(onComplete);
const checkout = new Checkout(basket, () => basketView.totalCents, earlierOrders, (order, state) => {
  onComplete(order, state);
  recommendations.showSuggested(state.suggestedBooks);
});

// The catalogue has loaded, so the prices are known and a failed recommendation request is worth retrying.
catalogue.addEventListener("change", () => {
  notice.hidden = true;
  basket.removeUnsold((title) => catalogue.get(title));
  basketView.showPrices();
  recommendations.refresh();
});
basketView.show();
catalogue.start().then(async () => {
  notice.textContent = await configurationHint();
  notice.hidden = !notice.textContent;
});
checkout.resume();
earlierOrders.showLinked();

// On a phone, the bottom bar links to the checkout. It is hidden while the checkout is in view.
const bar = document.querySelector(".checkout-bar");
new IntersectionObserver(([{ isIntersecting }]) => (bar.hidden = isIntersecting)).observe(document.getElementById("checkout"));
