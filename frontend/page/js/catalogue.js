// The book list, with current prices and stock. During a search it shows the matches, best first. A large catalogue is
// loaded one page at a time, plus the books that are in the basket or in the search results.

import { drawCover } from "./covers.js";
import { searchable } from "./search.js";
import { booksByTitle, listBooks } from "./shop.js";
import { arranged, commonSubjects } from "./subjects.js";
import { money } from "./text.js";

const REFRESH_INTERVAL_MS = 3_000;
const SHOWN_AT_FIRST = matchMedia("(max-width: 40rem)").matches ? 8 : 24;
const FEW_COPIES = 5;
const PART = 200;
const ISBN = /^(isbn\S*\s*)?\d[\d\s-]{8,}[\dx]$/i;

const list = document.getElementById("book-list");
const subjects = document.getElementById("subjects");
const status = document.getElementById("catalogue-status");
const showAll = document.getElementById("show-all");
const template = document.getElementById("book-template");

export class Catalogue extends EventTarget {
  #books = new Map();
  #cards = new Map();
  #all = false;
  #unavailable = false;
  #parts = 1;
  #total = 0;
  #search;
  #basket;

  constructor(search, basket) {
    super();
    this.#search = search;
    this.#basket = basket;
    search.addEventListener("change", () => {
      this.#filter();
      this.#fetchOthers();
    });
    basket.addEventListener("change", () => this.#fetchOthers());
    search.addEventListener("leave", () => list.querySelector("li:not([hidden]) .add-button:enabled")?.focus());
    showAll.addEventListener("click", async () => {
      // Remember how many books are visible, to move the focus to the first new one.
      const shown = list.querySelectorAll("li:not([hidden])").length;
      if (this.#all) {
        this.#parts += 1;
        await this.refresh();
      }
      this.#all = true;
      this.#filter();
      list.querySelectorAll("li:not([hidden]) .add-button")[shown]?.focus();
    });
    document.addEventListener("visibilitychange", () => this.#refreshIfVisible());
  }

  // Returns the book with this title, or undefined.
  get(title) {
    return this.#books.get(title);
  }

  async start() {
    await this.refresh();
    setInterval(() => this.#refreshIfVisible(), REFRESH_INTERVAL_MS);
  }

  async refresh() {
    let books;
    try {
      const offsets = Array.from({ length: this.#parts }, (_, part) => part * PART);
      const parts = await Promise.all(offsets.map((offset) => listBooks(offset, PART)));
      this.#total = parts[0].total;
      books = new Map(parts.flatMap((part) => part.books).map((book) => [book.title, book]));
      const others = books.size < this.#total ? this.#others(books) : [];
      for (const book of await booksByTitle(others)) {
        books.set(book.title, book);
      }
    } catch (error) {
      this.#unavailable = true;
      this.#showStatus(
        this.#books.size
          ? "The shop is temporarily unavailable: prices and stock may be out of date."
          : "The shop is temporarily unavailable. Retrying…",
      );
      return;
    }
    this.#unavailable = false;
    this.#books = books;
    this.#search.isWhole = books.size >= this.#total;
    const isNew = (book) => !this.#cards.has(book.title);
    const newBooks = arranged([...books.values()].filter(isNew));
    for (const book of new Set([...newBooks, ...books.values()])) {
      this.#show(book);
    }
    if (!subjects.children.length) {
      subjects.append(...commonSubjects([...books.values()]).map((subject) => this.#subject(subject)));
    }
    for (const [title, card] of this.#cards) {
      if (!this.#books.has(title)) {
        card.element.remove();
        this.#cards.delete(title);
      }
    }
    this.#filter();
    this.dispatchEvent(new Event("change"));
  }

  // Returns the titles in the basket or in the search results that are not in `books`.
  #others(books) {
    const wanted = [...this.#basket.lines.map((line) => line.title), ...this.#search.found];
    return [...new Set(wanted)].filter((title) => !books.has(title));
  }

  async #fetchOthers() {
    const titles = this.#others(this.#books);
    if (this.#search.isWhole || !titles.length) {
      return;
    }
    // If this request fails, the next refresh retries it.
    const books = await booksByTitle(titles).catch(() => []);
    for (const book of books) {
      this.#books.set(book.title, book);
      this.#show(book);
    }
    if (books.length) {
      this.#filter();
      this.dispatchEvent(new Event("change"));
    }
  }

  #refreshIfVisible() {
    if (document.visibilityState === "visible") {
      this.refresh();
    }
  }

  #show(book) {
    const card = this.#cards.get(book.title) ?? this.#card(book);
    write(card.author, book.author);
    write(card.year, [book.author && "·", year(book.year)].filter(Boolean).join(" "));
    write(card.description, book.description);
    write(card.price, money(book.priceCents));
    write(card.stock, stockText(book.stock));
    card.stock.className = `stock ${book.stock === 0 ? "gone" : book.stock <= FEW_COPIES ? "few" : ""}`;
    card.add.disabled = book.stock === 0;
  }

  #card(book) {
    const element = template.content.firstElementChild.cloneNode(true);
    const part = (selector) => element.querySelector(selector);
    part(".cover").append(drawCover(book));
    part("h3").textContent = book.title;
    const add = part(".add-button");
    add.setAttribute("aria-label", `Add ${book.title} to the basket`);
    add.addEventListener("click", () => this.#basket.add(book.title));
    list.append(element);
    const words = searchable([book.title, book.author, ...book.subjects].join(" "));
    const [author, year, description, price, stock] = [".author", ".year", ".description", ".price", ".stock"].map(part);
    const card = { element, add, words, author, year, description, price, stock };
    this.#cards.set(book.title, card);
    return card;
  }

  // Returns a toggle button that starts or clears a search for the subject.
  #subject(subject) {
    const button = document.createElement("button");
    button.type = "button";
    button.textContent = subject;
    button.setAttribute("aria-pressed", "false");
    button.addEventListener("click", () => this.#search.set(this.#search.text === subject ? "" : subject));
    return button;
  }

  #filter() {
    const { text, found } = this.#search;
    for (const button of subjects.children) {
      button.setAttribute("aria-pressed", String(button.textContent === text));
    }
    const wanted = searchable(text).split(/\s+/).filter(Boolean);
    const named = [...this.#cards.values()].filter((card) => wanted.every((word) => card.words.includes(word)));
    const about = found.map((title) => this.#cards.get(title)).filter((card) => card && !named.includes(card));
    const shown = [...named, ...about];
    const rest = [...this.#cards.values()].filter((card) => !shown.includes(card));
    const focused = document.activeElement;
    [...shown, ...rest].forEach((card, place) => {
      card.element.hidden = place >= (this.#all ? shown.length : Math.min(shown.length, SHOWN_AT_FIRST));
      if (list.children[place] !== card.element) {
        list.insertBefore(card.element, list.children[place] ?? null);
      }
    });
    // Moving an element in the DOM drops its focus, so restore it.
    if (list.contains(focused)) {
      focused.focus();
    }
    // Search results are already complete. Without a search, there may be more pages to load.
    const hasMore = !wanted.length && this.#parts * PART < this.#total;
    showAll.hidden = (this.#all || shown.length <= SHOWN_AT_FIRST) && !hasMore;
    showAll.textContent = hasMore ? `Show more of ${this.#total.toLocaleString("en")} books` : `Show all ${shown.length} books`;
    if (!this.#unavailable) {
      this.#showStatus(wanted.length ? foundText(this.#search, named.length, about.length) : titlesText(Math.max(this.#total, shown.length)));
    }
  }

  #showStatus(text) {
    write(status, text);
    status.classList.toggle("warning", this.#unavailable);
  }
}

// Skips the update if the text is unchanged, because a screen reader would announce it again.
function write(element, text) {
  if (element.textContent !== text) {
    element.textContent = text;
  }
}

function titlesText(count) {
  return count === 0 ? "There are no books at the moment." : `${count.toLocaleString("en")} titles`;
}

// Semantic search returns the nearest books even if they are barely related, so the text says which matches are exact.
function foundText({ text, state }, named, about) {
  if (state === "searching" && !named) {
    return "Searching…";
  }
  if (about && ISBN.test(text)) {
    return `${about} found`;
  }
  const byWords = state === "full-text";
  if (about) {
    const alone = byWords ? `“${text}” is in the description` : `No exact match for “${text}”. Closest first.`;
    return named ? `${named} found, then ${byWords ? "those that mention it" : "the closest"}` : alone;
  }
  const words = state === "unavailable" ? " (Only titles, authors and subjects were searched.)" : "";
  return (named ? `${named} found` : `No results for “${text}”.`) + words;
}

function stockText(stock) {
  return stock === 0 ? "Sold out" : stock <= FEW_COPIES ? `Only ${stock} left` : `${stock} in stock`;
}

// Returns "" for year 0, which means unknown.
function year(value) {
  return value < 0 ? `${-value} BC` : value ? String(value) : "";
}
