// Renders a book's card. The book's own page reuses some parts of the card.

import { showCover } from "./covers.js";
import { bookPath, edition, money, nameOf, year } from "./text.js";

// orchestrator/storefront/templates/book.html has the same threshold.
const FEW_COPIES = 5;

const template = document.getElementById("book-template");

export class Card {
  element = template.content.firstElementChild.cloneNode(true);

  constructor(book, basket) {
    for (const link of this.element.querySelectorAll("a")) {
      link.href = bookPath(book.bookId);
    }
    this.element.querySelector(".add-button").addEventListener("click", () => basket.add(this.book));
    this.show(book);
  }

  show(book) {
    this.book = book;
    const part = (selector) => this.element.querySelector(selector);
    showCover(part(".cover"), book);
    write(part("h3 a"), book.title);
    write(part(".author"), book.author);
    write(part(".year"), [book.author && book.year && "·", year(book.year)].filter(Boolean).join(" "));
    write(part(".edition"), edition(book));
    write(part(".description"), book.description);
    part(".add-button").setAttribute("aria-label", `Add ${nameOf(book)} to the basket`);
    showOffer(this.element, book);
  }
}

// Shows the price and the stock inside `element`. `book` is null if the book is no longer for sale.
export function showOffer(element, book) {
  const stock = element.querySelector(".stock");
  const copies = book?.stock ?? 0;
  write(element.querySelector(".price"), book ? money(book.priceCents) : "");
  write(stock, book ? stockText(copies) : "No longer available");
  stock.className = `stock ${copies === 0 ? "gone" : copies <= FEW_COPIES ? "few" : ""}`;
  element.querySelector(".add-button").disabled = copies === 0;
}

// Skips the update if the text is unchanged, because a screen reader would announce it again.
export function write(element, text) {
  if (element.textContent !== text) {
    element.textContent = text;
  }
}

function stockText(stock) {
  return stock === 0 ? "Sold out" : stock <= FEW_COPIES ? `Only ${stock} left` : `${stock} in stock`;
}
