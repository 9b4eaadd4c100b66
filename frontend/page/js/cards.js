// Connects the books that the server has rendered to the basket, and keeps their prices and stock up to date.
// Each is an element with `data-book-id`: see orchestrator/storefront/templates/book_cards.html.

import { basket } from "./basket.js";
import { books } from "./books.js";
import { _ } from "./i18n.js";
import { write } from "./messages.js";
import { settingsLoaded } from "./settings.js";
import { money, stockText } from "./text.js";

// The template has the same threshold.
const FEW_COPIES = 5;

const cards = () => [...document.querySelectorAll("main [data-book-id]")];

export function startCards() {
  document.addEventListener("click", ({ target }) => {
    if (target.closest(".add-button")) {
      const { bookId, title } = target.closest("[data-book-id]").dataset;
      // The settings decide what a new basket starts with.
      settingsLoaded.then(() => basket.add({ bookId, title }));
    }
  });
  books.keepFresh(() => cards().map((card) => card.dataset.bookId));
  books.addEventListener("change", () => cards().forEach(showOffer));
  enableCards();
}

// Call this after books have been added to the page.
export function enableCards() {
  for (const card of cards()) {
    card.querySelector(".add-button").disabled = card.querySelector(".stock").classList.contains("gone");
  }
}

function showOffer(card) {
  // The book is null if it is no longer for sale.
  const book = books.get(card.dataset.bookId);
  if (book === undefined) {
    return;
  }
  const stock = card.querySelector(".stock");
  const copies = book?.stock ?? 0;
  write(card.querySelector(".price"), book ? money(book.priceCents) : "");
  write(stock, book ? stockText(copies, { isShort: copies <= FEW_COPIES }) : _("No longer available"));
  stock.className = `stock ${copies <= 0 ? "gone" : copies <= FEW_COPIES ? "few" : ""}`;
  card.querySelector(".add-button").disabled = copies <= 0;
}
