// Holds the books that the page shows or the basket contains, by id, with current prices and stock.

import { basket } from "./basket.js";
import { checkCurrency, refreshSettings } from "./settings.js";
import { bookByOriginalTitle, booksById } from "./shop.js";

const REFRESH_INTERVAL_MS = 3_000;

// Dispatches "change" when books have been loaded, and "unavailable" when a refresh has failed. Books are
// never loaded before the settings, which say what their prices mean.
class Books extends EventTarget {
  // The value is null for an id that is not for sale.
  #books = new Map();
  #needs = [() => basket.bookIds];
  #unknownTitles = new Set();
  // Whether the latest refresh has failed.
  isUnavailable = false;

  constructor() {
    super();
    basket.addEventListener("change", () => this.load(basket.bookIds));
    document.addEventListener("visibilitychange", () => this.#refreshIfVisible());
  }

  // Returns the book. The result is null if the book is not for sale, and undefined until the shop has responded.
  get(bookId) {
    return this.#books.get(bookId);
  }

  // Works like `get`, but takes a basket line.
  ofLine({ bookId, title }) {
    return bookId ? this.get(bookId) : this.#unknownTitles.has(title) ? null : undefined;
  }

  // The price of the basket's books that are for sale. It is undefined for an empty basket, and until the shop has responded.
  get basketCents() {
    const { lines } = basket;
    const isKnown = lines.length && lines.every((line) => this.ofLine(line) !== undefined);
    return isKnown ? lines.reduce((sum, line) => sum + (this.ofLine(line)?.priceCents ?? 0) * line.quantity, 0) : undefined;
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
    let loaded;
    try {
      await Promise.all([this.#identifyLines(), refreshSettings()]);
      loaded = await fetchBooks(this.#needed());
    } catch {
      this.isUnavailable = true;
      this.dispatchEvent(new Event("unavailable"));
      return;
    }
    // Keep the books that `load` has added during this refresh.
    const kept = this.#needed().filter((bookId) => this.#books.has(bookId)).map((bookId) => [bookId, this.get(bookId)]);
    this.#books = new Map([...kept, ...loaded]);
    this.isUnavailable = false;
    this.dispatchEvent(new Event("change"));
  }

  // Fetches any of these books that are not loaded yet. If the request fails, the next refresh retries it.
  async load(bookIds) {
    const loaded = await fetchBooks(bookIds.filter((bookId) => !this.#books.has(bookId))).catch(() => []);
    if (loaded.length) {
      this.#books = new Map([...this.#books, ...loaded]);
      this.dispatchEvent(new Event("change"));
    }
  }

  #needed() {
    return [...new Set(this.#needs.flatMap((need) => need()))];
  }

  // Finds the ids of basket lines that have only a title. Each title needs its own request, because a response does not
  // contain a book's old title and could not be matched to a line otherwise.
  async #identifyLines() {
    const lines = basket.lines.filter(({ bookId, title }) => !bookId && !this.#unknownTitles.has(title));
    const found = await Promise.all(lines.map(({ title }) => bookByOriginalTitle(title)));
    lines.forEach(({ title }, position) => {
      const book = found[position];
      if (book) {
        this.#books.set(book.bookId, book);
        basket.identify(title, book.bookId);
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

export const books = new Books();

// Resolves with a pair of [id, book or null] for each id.
async function fetchBooks(bookIds) {
  const response = await booksById(bookIds);
  await checkCurrency(response.currency);
  const found = new Map(response.books.map((book) => [book.bookId, book]));
  return bookIds.map((bookId) => [bookId, found.get(bookId) ?? null]);
}
