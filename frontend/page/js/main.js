// The storefront's entry point: creates the components and connects them.

import { Basket } from "./basket.js";
import { BasketView } from "./basket_view.js";
import { BookPage } from "./book_page.js";
import { Books } from "./books.js";
import { Catalogue } from "./catalogue.js";
import { Checkout } from "./checkout.js";
import { EarlierOrders } from "./earlier_orders.js";
import { Recommendations } from "./recommendations.js";
import { linkToSearch, Search } from "./search.js";
import { configurationHint } from "./shop.js";

const notice = Object.assign(document.createElement("p"), { className: "notice", hidden: true });
notice.setAttribute("role", "alert");
document.getElementById("checkout").parentElement.before(notice);

const basket = new Basket();
const books = new Books(basket);
if (document.getElementById("catalogue")) {
  new Catalogue(new Search(), basket, books);
} else {
  linkToSearch();
}
if (document.getElementById("book")) {
  new BookPage(basket, books);
}
const basketView = new BasketView(basket, books);
const recommendations = new Recommendations(basket, books);
// After an order completes, remove its books from the basket if it was approved, and reload the stock.
const onComplete = (order, state) => {
  if (state.status === "Order Approved") {
    basket.takeOut(order.orderId, order.items);
  }
  books.refresh();
};
const earlierOrders = new EarlierOrders(onComplete);
const checkout = new Checkout(basket, () => basketView.totalCents, earlierOrders, (order, state) => {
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
const showHint = async () => {
  notice.textContent = await configurationHint();
  notice.hidden = !notice.textContent;
};
books.addEventListener("unavailable", showHint, { once: true });
books.start();
checkout.resume();
earlierOrders.showLinked();

// On a phone, the bottom bar links to the checkout. It is hidden while the checkout is in view.
const bar = document.querySelector(".checkout-bar");
new IntersectionObserver(([{ isIntersecting }]) => (bar.hidden = isIntersecting)).observe(document.getElementById("checkout"));
