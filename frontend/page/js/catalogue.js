// Shows the book list, or the best matches during a search. A large catalogue is shown one part at a time.

import { Card, write } from "./cards.js";
import { searchable } from "./search.js";
import { arranged, commonSubjects } from "./subjects.js";

const SHOWN_AT_FIRST = matchMedia("(max-width: 40rem)").matches ? 8 : 24;
const ISBN = /^(isbn\S*\s*)?\d[\d\s-]{8,}[\dx]$/i;

const list = document.getElementById("book-list");
const subjects = document.getElementById("subjects");
const status = document.getElementById("catalogue-status");
const showAll = document.getElementById("show-all");

export class Catalogue {
  #cards = new Map();
  #all = false;
  #unavailable = false;
  // The scroll position to restore once the books are shown, or undefined.
  #scrollY;
  #books;
  #search;
  #basket;

  constructor(search, basket, books) {
    this.#search = search;
    this.#basket = basket;
    this.#books = books;
    // The history entry has a state if the customer has come back from a book's page.
    ({ all: this.#all = false, parts: books.parts = 1, scrollY: this.#scrollY } = history.state ?? {});
    list.addEventListener("click", ({ target }) => {
      if (target.closest("a")) {
        history.replaceState({ all: this.#all, parts: books.parts, scrollY }, "");
      }
    });
    books.keepFresh(() => search.found);
    books.addEventListener("change", () => this.#show());
    books.addEventListener("unavailable", () => this.#showUnavailable());
    search.addEventListener("change", () => {
      this.#showCards();
      books.load(search.found);
    });
    search.addEventListener("leave", () => list.querySelector("li:not([hidden]) .add-button:enabled")?.focus());
    showAll.addEventListener("click", async () => {
      // Remember how many books are visible, to move the focus to the first new one.
      const shown = list.querySelectorAll("li:not([hidden])").length;
      if (this.#all) {
        books.parts += 1;
        await books.refresh();
      }
      this.#all = true;
      this.#filter();
      list.querySelectorAll("li:not([hidden]) .add-button")[shown]?.focus();
    });
  }

  // A search is complete only when the books that it found have been loaded too.
  get #isSearching() {
    const { state, found } = this.#search;
    return state === "searching" || found.some((bookId) => this.#books.get(bookId) === undefined);
  }

  #show() {
    this.#unavailable = false;
    this.#search.isWhole = !this.#books.hasMoreParts;
    if (!subjects.children.length) {
      subjects.append(...commonSubjects(this.#books.listed).map((subject) => this.#subject(subject)));
    }
    this.#showCards();
  }

  #showUnavailable() {
    this.#unavailable = true;
    this.#showStatus(
      this.#cards.size
        ? "The shop is temporarily unavailable: prices and stock may be out of date."
        : "The shop is temporarily unavailable. Retrying…",
    );
  }

  #showCards() {
    if (this.#books.total === undefined) {
      return;
    }
    const found = this.#search.found.map((bookId) => this.#books.get(bookId)).filter(Boolean);
    const books = new Map([...this.#books.listed, ...found].map((book) => [book.bookId, book]));
    for (const [bookId, card] of this.#cards) {
      if (!books.has(bookId)) {
        card.element.remove();
        this.#cards.delete(bookId);
      } else if (card.book !== books.get(bookId)) {
        card.show(books.get(bookId));
      }
    }
    const isNew = (book) => !this.#cards.has(book.bookId);
    for (const book of [...arranged(this.#books.listed.filter(isNew)), ...found]) {
      if (isNew(book)) {
        this.#cards.set(book.bookId, new Card(book, this.#basket));
      }
    }
    this.#filter();
    if (this.#scrollY !== undefined && !this.#isSearching) {
      scrollTo(0, this.#scrollY);
      this.#scrollY = undefined;
      history.replaceState({ ...history.state, scrollY: undefined }, "");
    }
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
    const named = [...this.#cards.values()].filter(({ book }) => hasWords(book, wanted));
    const about = found.map((bookId) => this.#cards.get(bookId)).filter((card) => card && !named.includes(card));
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
    const hasMore = !wanted.length && this.#books.hasMoreParts;
    showAll.hidden = (this.#all || shown.length <= SHOWN_AT_FIRST) && !hasMore;
    showAll.textContent = hasMore ? `Show more of ${this.#books.total.toLocaleString("en")} books` : `Show all ${shown.length} books`;
    if (!this.#unavailable) {
      this.#showStatus(wanted.length ? foundText(this.#search, this.#isSearching, named.length, about.length) : titlesText(Math.max(this.#books.total, shown.length)));
    }
  }

  #showStatus(text) {
    write(status, text);
    status.classList.toggle("warning", this.#unavailable);
  }
}

// The customer may still be typing, so the start of a word is enough, but "war" must not find "software". Other scripts
// may have no spaces between words.
function hasWords({ title, author, subjects }, wanted) {
  const words = wanted.length ? ` ${searchable([title, author, ...subjects].join(" "))}` : "";
  return wanted.every((word) => words.includes(/^[a-z\d]/.test(word) ? ` ${word}` : word));
}

function titlesText(count) {
  return count === 0 ? "There are no books at the moment." : `${count.toLocaleString("en")} titles`;
}

// Semantic search returns the nearest books even if they are barely related. The status text therefore says which
// matches are exact.
function foundText({ text, state }, isSearching, named, about) {
  if (isSearching && !named) {
    return "Searching…";
  }
  if (about && ISBN.test(text)) {
    return `${about} found`;
  }
  const byWords = state === "full-text";
  if (about) {
    const alone = byWords ? `These books mention “${text}”, or a similar word.` : `No exact match for “${text}”. Closest first.`;
    return named ? `${named} found, then ${byWords ? "those that mention it" : "the closest"}` : alone;
  }
  const words = state === "unavailable" ? " (Only titles, authors and subjects were searched.)" : "";
  return (named ? `${named} found` : `No results for “${text}”.`) + words;
}
