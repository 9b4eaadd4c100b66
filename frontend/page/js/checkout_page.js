// Creates and connects the components of the checkout: on /basket, or beside the books in the demonstration.

import { basket } from "./basket.js";
import { showBasket } from "./basket_view.js";
import { books } from "./books.js";
import { Checkout } from "./checkout.js";
import { CheckoutForm } from "./checkout_form.js";
import * as earlierOrders from "./earlier_orders.js";
import { _ } from "./i18n.js";
import { $, write } from "./messages.js";
import { refreshRecommendations } from "./recommendations.js";
import { settingsLoaded } from "./settings.js";
import { Totals } from "./totals.js";

// Without the settings, /basket would stay blank.
books.addEventListener("unavailable", () => write($("basket-waiting"), _("The shop is temporarily unavailable. Your basket and your orders are safe.")));
await settingsLoaded;
$("basket-waiting")?.remove();

for (const source of [basket, books]) {
  source.addEventListener("change", showBasket);
  // When the books change, the shop has responded, so a failed recommendation request is worth retrying.
  source.addEventListener("change", refreshRecommendations);
}
const form = new CheckoutForm();
const checkout = new Checkout(form, new Totals(form));

// The books may have arrived before this script.
if (basket.lines.some((line) => books.ofLine(line))) {
  refreshRecommendations();
}
showBasket();
checkout.resume();
earlierOrders.start();
