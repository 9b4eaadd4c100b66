// The entry point of every page. A page with a checkout also loads checkout_page.js.

import { Basket } from "./basket.js";
import { showBasketSummary } from "./basket_summary.js";
import { Books } from "./books.js";
import { startBrowsing } from "./browse.js";
import { $, element } from "./messages.js";
import { forwardOrderLinks, showOrderNotice } from "./order_notice.js";
import { showPause } from "./pause.js";
import { settingsLoaded, withSettings } from "./settings.js";
import { configurationHint } from "./shop.js";

export const basket = new Basket();
export const books = new Books(basket);

if (!$("checkout")) {
  forwardOrderLinks();
  showOrderNotice(basket);
}
showBasketSummary(basket, books);
startBrowsing(basket, books);

const notice = Object.assign(element("p", "notice"), { role: "alert", hidden: true });
$("content").before(notice);
const showHint = async () => {
  notice.textContent = await configurationHint();
  notice.hidden = !notice.textContent;
};
books.addEventListener("unavailable", showHint, { once: true });
books.addEventListener("change", () => {
  notice.hidden = true;
  basket.removeUnsold((line) => books.ofLine(line) !== null);
});
// This also loads the settings, and retries until the shop responds.
books.start();
settingsLoaded.then(() => withSettings(showPause));
