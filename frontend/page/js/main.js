// The entry point of every page. A page with a checkout also loads checkout_page.js.

import { basket } from "./basket.js";
import { showBasketSummary } from "./basket_summary.js";
import { startBookPage } from "./book_page.js";
import { books } from "./books.js";
import { startCards } from "./cards.js";
import { Catalogue } from "./catalogue.js";
import "./covers.js";
import { $ } from "./messages.js";
import { forwardOrderLinks, showOrderNotice } from "./order_notice.js";
import { showPause } from "./pause.js";
import { searchWhileTyping } from "./search.js";
import { settingsLoaded, withSettings } from "./settings.js";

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

books.addEventListener("change", () => basket.removeUnsold((line) => books.ofLine(line) !== null));
// This also loads the settings, and retries until the shop responds.
books.start();
settingsLoaded.then(() => withSettings(showPause));
