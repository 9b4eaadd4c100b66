// Shows recommendations for the basket and, after a checkout, the suggestions in the order's response.

import { showCover } from "./covers.js";
import { _ } from "./i18n.js";
import { $, button, element, link } from "./messages.js";
import { recommendBooks } from "./shop.js";
import { bookPath, edition, nameOf } from "./text.js";

const LIMIT = 3;

export class Recommendations {
  #basket;
  #books;
  #requestedIds = "[]";
  #request = null;

  constructor(basket, books) {
    this.#books = books;
    this.#basket = basket;
    basket.addEventListener("change", () => this.refresh());
  }

  // Requests recommendations, unless the basket's books are unchanged since the last request.
  async refresh() {
    const { bookIds } = this.#basket;
    const requestedIds = JSON.stringify(bookIds);
    if (requestedIds === this.#requestedIds) {
      return;
    }
    this.#requestedIds = requestedIds;
    this.#request?.abort();
    const request = (this.#request = new AbortController());
    let books = [];
    try {
      books = bookIds.length ? await this.#withDetails((await recommendBooks(bookIds, LIMIT, request.signal)).books) : [];
    } catch {
      if (!request.signal.aborted) {
        // Make the next refresh retry.
        this.#requestedIds = null;
      }
    }
    if (request.signal.aborted) {
      return;
    }
    this.#show($("recommended"), books, $("recommendations"));
  }

  // Shows the books suggested in an order's response.
  async showSuggested(books) {
    this.#show($("recommendations"), await this.#withDetails(books), $("recommended"));
  }

  // A recommendation has only an id, a title and an author. This adds the cover and the edition, if they can be loaded.
  async #withDetails(books) {
    await this.#books.load(books.map((book) => book.bookId));
    return books.map((book) => this.#books.get(book.bookId) ?? book);
  }

  // Fills one of the two panels, and hides the other one if there are books to show.
  #show(panel, books, other) {
    const hadFocus = panel.contains(document.activeElement) || other.contains(document.activeElement);
    panel.querySelector("ul").replaceChildren(...books.map((book) => this.#item(book)));
    panel.hidden = books.length === 0;
    other.hidden ||= books.length > 0;
    if (hadFocus) {
      (panel.querySelector("button") ?? $("checkout")).focus();
    }
  }

  #item(book) {
    const add = button(_("Add"), () => this.#basket.add(book));
    add.setAttribute("aria-label", _("Add %(title)s to the basket", { title: nameOf(book) }));
    const cover = element("div", "small-cover");
    showCover(cover, book);
    const about = [book.author, edition(book)].filter(Boolean).join(" · ");
    const text = element("div", "", element("strong", "", link(book.title, bookPath(book.bookId))), element("span", "", about));
    return element("li", "", cover, text, add);
  }
}
