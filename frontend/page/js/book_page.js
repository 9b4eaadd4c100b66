// Adds what only the browser knows to a book's page, which orchestrator/storefront/templates/book.html renders.

import { basket } from "./basket.js";
import { LAST_LIST_KEY } from "./catalogue.js";
import { _, ngettext } from "./i18n.js";
import { $, write } from "./messages.js";
import { settingsLoaded } from "./settings.js";
import { completeSimilar } from "./similar.js";
import { read } from "./storage.js";

export function startBookPage() {
  linkToLastList($("back"));
  completeSimilar(location.pathname);
  const showCopies = () => {
    const count = basket.quantityOf(document.querySelector(".buy").dataset);
    write($("in-basket"), count ? ngettext("%(num)s in your basket", "%(num)s in your basket", count) : "");
  };
  basket.addEventListener("change", showCopies);
  settingsLoaded.then(showCopies);
}

function linkToLastList(link) {
  const query = new URLSearchParams(read(LAST_LIST_KEY, "sessionStorage") ?? "");
  if (query.toString()) {
    link.href = `/?${query}`;
    link.textContent = query.has("q") ? _("Results for “%(text)s”", { text: query.get("q") }) : _("Back to the list");
  }
}
