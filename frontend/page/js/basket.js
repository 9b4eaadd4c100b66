// The basket's lines. They are kept in localStorage, so all tabs share them and they survive a restart.
//
// A line has a `bookId`, a `quantity`, and the `title` that the book had when it was added. Earlier versions of this
// page stored no id. Such a line is identified by its title until `identify` gives it an id.

import { settings } from "./settings.js";
import { read, write } from "./storage.js";

const STORAGE_KEY = "bookstore.basket";
// The basket remembers this many approved order ids, so that two tabs do not both remove the same order's books.
const BOUGHT_MAX = 100;
export const QUANTITY_MAX = 10_000;
const FIRST_VISIT = [
  { bookId: "pride-and-prejudice", title: "Pride and Prejudice", quantity: 1 },
  { bookId: "the-great-gatsby", title: "The Great Gatsby", quantity: 2 },
];

// Dispatches "change", and "add" with the book as its detail.
class Basket extends EventTarget {
  constructor() {
    super();
    addEventListener("storage", ({ key }) => {
      // The key is null if the storage was cleared.
      if (key === STORAGE_KEY || key === null) {
        this.dispatchEvent(new Event("change"));
      }
    });
    // A page in the browser's back-forward cache misses the storage events.
    addEventListener("pageshow", ({ persisted }) => persisted && this.dispatchEvent(new Event("change")));
  }

  get lines() {
    return stored().lines;
  }

  get bookIds() {
    return this.lines.map((line) => line.bookId).filter(Boolean);
  }

  // The `items` of a checkout request.
  get items() {
    return this.lines.map(({ bookId, title, quantity }) => (bookId ? { bookId, quantity } : { name: title, quantity }));
  }

  get copies() {
    return this.lines.reduce((sum, line) => sum + line.quantity, 0);
  }

  // Unless the shop is live, a first visit starts with a sample basket. This method removes the sample books that the
  // shop does not sell.
  removeUnsold(isSold) {
    if (read(STORAGE_KEY) === null && !this.lines.every(isSold)) {
      this.#change((contents) => (contents.lines = contents.lines.filter(isSold)));
    }
  }

  // In this method, `set` and `add`, the argument `book` may be a book or a basket line.
  quantityOf(book) {
    return lineOf(stored(), book)?.quantity ?? 0;
  }

  // Whether the basket contains the book of an order's item.
  contains(item) {
    return Boolean(lineOfItem(stored(), item));
  }

  // A quantity of zero removes the book.
  set(book, quantity) {
    this.#change((contents) => setQuantity(contents, book, quantity));
  }

  add(book) {
    this.set(book, this.quantityOf(book) + 1);
    this.dispatchEvent(new CustomEvent("add", { detail: book }));
  }

  // Sets the id of the line that has this title and no id. If another line already has the id, the two are merged.
  identify(title, bookId) {
    this.#change((contents) => {
      const [line, twin] = [lineOf(contents, { title }), lineOf(contents, { bookId })];
      if (line) {
        contents.lines = contents.lines.filter((other) => other !== twin);
        line.bookId = bookId;
        setQuantity(contents, line, line.quantity + (twin?.quantity ?? 0));
      }
    });
  }

  // Removes an approved order's books, and keeps any books added later. The method is idempotent, so every tab may call
  // it.
  takeOut(orderId, items) {
    this.#change((contents) => {
      if (!contents.bought.includes(orderId)) {
        contents.bought = [...contents.bought, orderId].slice(-BOUGHT_MAX);
        for (const item of items) {
          const line = lineOfItem(contents, item);
          if (line) {
            setQuantity(contents, line, line.quantity - item.quantity);
          }
        }
      }
    });
  }

  // Puts back the lines of an order that was cancelled unpaid, without doubling a book that was added again. Only the
  // first call for an order has an effect, in whichever tab. Returns true if it was this call.
  putBack(orderId, lines) {
    const isFirst = !stored().putBack.includes(orderId);
    if (isFirst) {
      this.#change((contents) => {
        contents.putBack = [...contents.putBack, orderId].slice(-BOUGHT_MAX);
        for (const line of lines) {
          setQuantity(contents, line, Math.max(line.quantity, lineOf(contents, line)?.quantity ?? 0));
        }
      });
    }
    return isFirst;
  }

  // Reads the stored basket first, because another tab may have changed it.
  #change(change) {
    const contents = stored();
    change(contents);
    write(STORAGE_KEY, contents);
    this.dispatchEvent(new Event("change"));
  }
}

export const basket = new Basket();

// Returns a string that identifies a basket line. A book id never contains a colon.
export function keyOf({ bookId, title }) {
  return bookId ?? `title:${title}`;
}

function lineOf(contents, book) {
  return contents.lines.find((line) => keyOf(line) === keyOf(book));
}

// An item that was ordered by title still matches its basket line after the line has been given an id.
function lineOfItem(contents, { bookId, name }) {
  return contents.lines.find((line) => (bookId ? line.bookId === bookId : line.title === name));
}

function setQuantity(contents, book, quantity) {
  const line = lineOf(contents, book);
  if (quantity <= 0) {
    contents.lines = contents.lines.filter((other) => other !== line);
  } else if (line) {
    line.quantity = Math.min(quantity, QUANTITY_MAX);
  } else {
    contents.lines.push({ bookId: book.bookId, title: book.title, quantity: Math.min(quantity, QUANTITY_MAX) });
  }
}

// Earlier versions of this page stored only the lines.
function stored() {
  const kept = read(STORAGE_KEY);
  const { lines, bought, putBack } = Array.isArray(kept) ? { lines: kept } : (kept ?? {});
  const isLine = (line) => typeof line?.title === "string" && Number.isInteger(line.quantity) && line.quantity > 0;
  const sample = settings && !settings.live ? FIRST_VISIT : [];
  return {
    lines: Array.isArray(lines) && lines.every(isLine) ? lines : sample.map((line) => ({ ...line })),
    bought: Array.isArray(bought) ? bought : [],
    putBack: Array.isArray(putBack) ? putBack : [],
  };
}
