// The entry point of every page. A page with a checkout also loads checkout_page.js.

import { basket } from "./basket.js";
import { showBasketSummary } from "./basket_summary.js";
import { startBookPage } from "./book_page.js";
import { books } from "./books.js";
import { startCards } from "./cards.js";
import { Catalogue } from "./catalogue.js";
import "./covers.js";
import { $, element } from "./messages.js";
import { forwardOrderLinks, showOrderNotice } from "./order_notice.js";
import { showPause } from "./pause.js";
import { searchWhileTyping } from "./search.js";
import { settingsLoaded, withSettings } from "./settings.js";
import { configurationHint } from "./shop.js";

if (!$("checkout")) {
  forwardOrderLinks();
  showOrderNotice();
}
showBasketSummary();
startCards();
if ($("catalogue")) {
  searchWhileTyping(new Catalogue());
} else if ($("book")) {
  startBookPage();
}

const notice = element("p", "notice");
notice.setAttribute("role", "alert");
notice.hidden = true;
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
