// Shows recommendations for the basket and, after a checkout, the suggestions in the order's response.

import { coverOf } from "./covers.js";
import { button, element } from "./messages.js";
import { recommendBooks } from "./shop.js";

const LIMIT = 3;

const $ = (id) => document.getElementById(id);

export class Recommendations {
  #basket;
  #requestedTitles = "[]";
  #request = null;

  constructor(basket) {
    this.#basket = basket;
    basket.addEventListener("change", () => this.refresh());
  }

  // Requests recommendations, unless the basket's titles are unchanged since the last request.
  async refresh() {
    const titles = this.#basket.lines.map((line) => line.title);
    const requestedTitles = JSON.stringify(titles);
    if (requestedTitles === this.#requestedTitles) {
      return;
    }
    this.#requestedTitles = requestedTitles;
    this.#request?.abort();
    const request = (this.#request = new AbortController());
    let books = [];
    try {
      books = titles.length ? (await recommendBooks(titles, LIMIT, request.signal)).books : [];
    } catch {
      if (!request.signal.aborted) {
        // Make the next refresh retry.
        this.#requestedTitles = null;
      }
    }
    if (request.signal.aborted) {
      return;
    }
    this.#show($("recommended"), books, $("recommendations"));
  }

  // Shows the books suggested in an order's response.
  showSuggested(books) {
    this.#show($("recommendations"), books, $("recommended"));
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
    const add = button("Add", () => this.#basket.add(book.title));
    add.setAttribute("aria-label", `Add ${book.title} to the basket`);
    const cover = element("div", "small-cover", coverOf(book.title));
    cover.setAttribute("aria-hidden", "true");
    const text = element("div", "", element("strong", "", book.title), element("span", "", book.author));
    return element("li", "", cover, text, add);
  }
}
