// Shows recommendations for the basket and, after a checkout, the suggestions in the order's response.

import { basket } from "./basket.js";
import { books } from "./books.js";
import { showCover } from "./covers.js";
import { _ } from "./i18n.js";
import { $, button, element, link } from "./messages.js";
import { recommendBooks } from "./shop.js";
import { bookPath, edition, nameOf } from "./text.js";

const SHOWN_MAX = 3;
// An order's response has this many suggestions, so the page asks for the reasons of as many.
const LIMIT = 5;

let requestedIds = "[]";
let latestRequest = null;
// Why each book was recommended for the latest basket, by its id. A filler has no reason. An order's response has none.
let reasons = new Map();

// Requests recommendations, unless the basket's books are unchanged since the last request.
export async function refreshRecommendations() {
  const { bookIds } = basket;
  const ids = JSON.stringify(bookIds);
  if (ids === requestedIds) {
    return;
  }
  requestedIds = ids;
  latestRequest?.abort();
  const request = (latestRequest = new AbortController());
  const load = async () => {
    const recommended = (await recommendBooks(bookIds, LIMIT, request.signal)).books;
    reasons = new Map(recommended.map((book) => [book.bookId, book.reason]));
    return withDetails(recommended.slice(0, SHOWN_MAX));
  };
  const suggested = bookIds.length ? await load().catch(() => null) : [];
  if (!request.signal.aborted) {
    // After a failure, the next refresh retries.
    requestedIds = suggested ? ids : null;
    show($("recommended"), suggested ?? [], $("recommendations"));
  }
}

// Shows the books suggested in an order's response.
export async function showSuggested(suggested) {
  show($("recommendations"), await withDetails(suggested), $("recommended"));
}

// A recommendation has only an id, a title and an author. This adds the cover and the edition, if they can be loaded.
async function withDetails(suggested) {
  await books.load(suggested.map((book) => book.bookId));
  // An order's page may be opened long after its suggestions were made.
  const forSale = suggested.filter((book) => books.get(book.bookId) !== null);
  return forSale.map((book) => books.get(book.bookId) ?? book);
}

// Fills one of the two panels, and hides the other one if there are books to show.
function show(panel, suggested, other) {
  const hadFocus = panel.contains(document.activeElement) || other.contains(document.activeElement);
  fillPart(panel.querySelector(".with-reason"), suggested.filter(hasReason));
  fillPart(panel.querySelector(".fillers"), suggested.filter((book) => !hasReason(book)));
  panel.hidden = suggested.length === 0;
  other.hidden ||= suggested.length > 0;
  if (hadFocus) {
    (panel.querySelector("button") ?? $("checkout")).focus();
  }
}

function fillPart(part, suggested) {
  part.querySelector("ul").replaceChildren(...suggested.map(item));
  part.hidden = suggested.length === 0;
}

// If the reason is unknown, "Also in the shop" is still true. Sample books need no reason to follow each other.
function hasReason({ bookId }) {
  return reasons.has(bookId) ? Boolean(reasons.get(bookId)) : !bookId.startsWith("own-");
}

// book_cards.html has the same words.
function reasonFor(book) {
  const labels = {
    next_in_series: _("Next in the series"),
    same_series: _("In the same series"),
    same_author: _("By the same author"),
    similar: _("On a similar topic"),
  };
  return labels[reasons.get(book.bookId)];
}

function item(book) {
  const add = button(_("Add"), () => basket.add(book));
  add.setAttribute("aria-label", _("Add %(title)s to the basket", { title: nameOf(book) }));
  const cover = element("div", "small-cover");
  showCover(cover, book);
  const about = [book.author, edition(book)].filter(Boolean).join(" · ");
  const text = element("div", "", element("strong", "", link(book.title, bookPath(book.bookId))), element("span", "", about));
  const reason = reasonFor(book);
  if (reason) {
    text.prepend(element("small", "reason", reason));
  }
  return element("li", "", cover, text, add);
}
