// Holds the books that the page shows, by id, with current prices and stock. Only the first parts of the catalogue are
// loaded. Other books are loaded when a component needs them, for example for the basket or the search results.

import { checkCurrency, refreshSettings } from "./settings.js";
import { bookByOriginalTitle, booksById, listBooks } from "./shop.js";

const REFRESH_INTERVAL_MS = 3_000;
const PART = 200;

// Dispatches "change" when books have been loaded, and "unavailable" when a refresh has failed. Books are
// never loaded before the settings, which say what their prices mean.
export class Books extends EventTarget {
  // The value is null for an id that is not for sale.
  #books = new Map();
  #needs = [];
  #unknownTitles = new Set();
  #basket;
  // How many parts of the catalogue to load.
  parts = 0;
  // The books in the loaded parts of the catalogue, in catalogue order.
  listed = [];
  // The number of books for sale. It is undefined until a part has been loaded.
  total;

  constructor(basket) {
    super();
    this.#basket = basket;
    this.keepFresh(() => basket.bookIds);
    basket.addEventListener("change", () => this.load(basket.bookIds));
    document.addEventListener("visibilitychange", () => this.#refreshIfVisible());
  }

  get hasMoreParts() {
    return this.parts * PART < this.total;
  }

  // Returns the book. The result is null if the book is not for sale, and undefined until the shop has responded.
  get(bookId) {
    return this.#books.get(bookId);
  }

  // Works like `get`, but takes a basket line.
  ofLine({ bookId, title }) {
    return bookId ? this.get(bookId) : this.#unknownTitles.has(title) ? null : undefined;
  }

  // Registers `need`, a function that returns book ids. Every refresh also loads those books.
  keepFresh(need) {
    this.#needs.push(need);
  }

  async start() {
    await this.refresh();
    setInterval(() => this.#refreshIfVisible(), REFRESH_INTERVAL_MS);
  }

  async refresh() {
    const { parts } = this;
    let books;
    try {
      const [loaded] = await Promise.all([
        Promise.all(Array.from({ length: parts }, (_, part) => listBooks(part * PART, PART))),
        this.#identifyLines(),
        refreshSettings(),
      ]);
      await checkCurrency(loaded.at(-1)?.currency);
      const listed = loaded.flatMap((part) => part.books);
      books = new Map(listed.map((book) => [book.bookId, book]));
      await fetchInto(books, this.#needed().filter((bookId) => !books.has(bookId)));
      // Discard the response if the customer has asked for more parts in the meantime.
      if (parts !== this.parts) {
        return;
      }
      this.listed = listed;
      this.total = loaded[0]?.total;
    } catch {
      this.dispatchEvent(new Event("unavailable"));
      return;
    }
    // Keep the books that `load` has added during this refresh.
    for (const bookId of this.#needed().filter((bookId) => !books.has(bookId) && this.#books.has(bookId))) {
      books.set(bookId, this.#books.get(bookId));
    }
    this.#books = books;
    this.dispatchEvent(new Event("change"));
  }

  // Fetches any of these books that are not loaded yet. If the request fails, the next refresh retries it.
  async load(bookIds) {
    const books = new Map();
    await fetchInto(books, bookIds.filter((bookId) => !this.#books.has(bookId))).catch(() => {});
    if (books.size) {
      this.#books = new Map([...this.#books, ...books]);
      this.dispatchEvent(new Event("change"));
    }
  }

  #needed() {
    return [...new Set(this.#needs.flatMap((need) => need()))];
  }

  // Finds the ids of basket lines that have only a title. Each title needs its own request, because a response does not
  // contain a book's old title and could not be matched to a line otherwise.
  async #identifyLines() {
    const lines = this.#basket.lines.filter(({ bookId, title }) => !bookId && !this.#unknownTitles.has(title));
    const found = await Promise.all(lines.map(({ title }) => bookByOriginalTitle(title)));
    lines.forEach(({ title }, position) => {
      const book = found[position];
      if (book) {
        this.#books.set(book.bookId, book);
        this.#basket.identify(title, book.bookId);
      } else {
        this.#unknownTitles.add(title);
      }
    });
  }

  #refreshIfVisible() {
    if (document.visibilityState === "visible") {
      this.refresh();
    }
  }
}

async function fetchInto(books, bookIds) {
  const response = await booksById(bookIds);
  await checkCurrency(response.currency);
  const found = new Map(response.books.map((book) => [book.bookId, book]));
  for (const bookId of bookIds) {
    books.set(bookId, found.get(bookId) ?? null);
  }
}
