// Connects the books that the server has rendered to the basket, and keeps their prices and stock up to date.
// Each is an element with `data-book-id`: see orchestrator/storefront/templates/book_cards.html.

import { _, ngettext } from "./i18n.js";
import { write } from "./messages.js";
import { settingsLoaded } from "./settings.js";
import { money } from "./text.js";

// The template has the same threshold.
const FEW_COPIES = 5;

export class Cards {
  #main;

  constructor(main, basket, books) {
    this.#main = main;
    main.addEventListener("click", ({ target }) => {
      if (target.closest(".add-button")) {
        const { bookId, title } = target.closest("[data-book-id]").dataset;
        // The settings decide what a new basket starts with.
        settingsLoaded.then(() => basket.add({ bookId, title }));
      }
    });
    books.keepFresh(() => this.#cards.map((card) => card.dataset.bookId));
    books.addEventListener("change", () => {
      for (const card of this.#cards) {
        const book = books.get(card.dataset.bookId);
        if (book !== undefined) {
          showOffer(card, book);
        }
      }
    });
    this.adopt();
  }

  // Call this after books have been added to the page.
  adopt() {
    for (const card of this.#cards) {
      card.querySelector(".add-button").disabled = card.querySelector(".stock").classList.contains("gone");
    }
  }

  get #cards() {
    return [...this.#main.querySelectorAll("[data-book-id]")];
  }
}

// `book` is null if the book is no longer for sale.
function showOffer(card, book) {
  const stock = card.querySelector(".stock");
  const copies = book?.stock ?? 0;
  write(card.querySelector(".price"), book ? money(book.priceCents) : "");
  write(stock, book ? stockText(copies) : _("No longer available"));
  stock.className = `stock ${copies <= 0 ? "gone" : copies <= FEW_COPIES ? "few" : ""}`;
  card.querySelector(".add-button").disabled = copies <= 0;
}

function stockText(copies) {
  if (copies <= 0) {
    return _("Sold out");
  }
  return copies <= FEW_COPIES
    ? ngettext("Only %(num)s left", "Only %(num)s left", copies)
    : ngettext("%(num)s in stock", "%(num)s in stock", copies);
}
