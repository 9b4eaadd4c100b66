// Adds the basket, live stock and similar books to a book's page, which orchestrator/storefront/templates/book.html renders.

import { Card, showOffer, write } from "./cards.js";
import { $ } from "./messages.js";
import { settingsLoaded } from "./settings.js";
import { recommendBooks } from "./shop.js";

const SIMILAR_MAX = 4;
// More books are requested than shown, because other editions of the same book are left out.
const SIMILAR_REQUESTED = 12;

export class BookPage {
  #basket;
  #books;
  #book = JSON.parse($("book").dataset.book);
  #offers = Array.from(document.querySelectorAll("[data-book-id]"));
  #similar = [];
  #isSimilarRequested = false;

  constructor(basket, books) {
    this.#basket = basket;
    this.#books = books;
    for (const offer of this.#offers) {
      const { bookId, title } = offer.dataset;
      // The settings decide what a new basket starts with.
      offer.querySelector(".add-button").addEventListener("click", () => settingsLoaded.then(() => basket.add({ bookId, title })));
    }
    books.keepFresh(() => [...this.#offerIds(), ...this.#similar.map((card) => card.book.bookId)]);
    books.addEventListener("change", () => {
      this.#showOffers();
      this.#showSimilar();
    });
    basket.addEventListener("change", () => this.#showCopiesInBasket());
    settingsLoaded.then(() => this.#showCopiesInBasket());
  }

  #offerIds() {
    return this.#offers.map((offer) => offer.dataset.bookId);
  }

  #showOffers() {
    const offers = this.#offers.map((offer) => [offer, offer.dataset.bookId]);
    const similar = this.#similar.map((card) => [card.element, card.book.bookId]);
    for (const [element, bookId] of [...offers, ...similar]) {
      const book = this.#books.get(bookId);
      if (book !== undefined) {
        showOffer(element, book);
      }
    }
  }

  #showCopiesInBasket() {
    const count = this.#basket.quantityOf(this.#book);
    write($("in-basket"), count ? `${count} in your basket` : "");
  }

  async #showSimilar() {
    if (this.#isSimilarRequested) {
      return;
    }
    this.#isSimilarRequested = true;
    let recommended;
    try {
      recommended = (await recommendBooks([this.#book.bookId], SIMILAR_REQUESTED)).books;
    } catch (error) {
      // The next refresh retries, unless the shop has refused the request.
      this.#isSimilarRequested = error.isFinal;
      return;
    }
    const shown = this.#offerIds();
    const bookIds = recommended.map((book) => book.bookId).filter((bookId) => !shown.includes(bookId));
    await this.#books.load(bookIds);
    const books = bookIds.map((bookId) => this.#books.get(bookId));
    this.#isSimilarRequested = !books.includes(undefined);
    this.#similar = books.filter(Boolean).slice(0, SIMILAR_MAX).map((book) => new Card(book, this.#basket));
    $("similar-books").replaceChildren(...this.#similar.map((card) => card.element));
    $("similar").hidden = !this.#similar.length;
  }
}
