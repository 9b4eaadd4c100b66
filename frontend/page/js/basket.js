// The basket's titles and quantities. They are kept in localStorage, so all tabs share them and they survive a restart.

import { read, write } from "./storage.js";

const STORAGE_KEY = "bookstore.basket";
// The basket keeps this many approved order ids, so that a second tab does not remove an order's books again.
const BOUGHT_MAX = 100;
export const QUANTITY_MAX = 10_000;
const FIRST_VISIT = [
  { title: "Book A", quantity: 1 },
  { title: "Book B", quantity: 2 },
];

export class Basket extends EventTarget {
  constructor() {
    super();
    addEventListener("storage", ({ key }) => {
      // The key is null if the storage was cleared.
      if (key === STORAGE_KEY || key === null) {
        this.dispatchEvent(new Event("change"));
      }
    });
  }

  get lines() {
    return stored().lines;
  }

  get copies() {
    return this.lines.reduce((sum, line) => sum + line.quantity, 0);
  }

  // A first visit starts with a sample basket. This removes the sample books that the shop does not sell.
  removeUnsold(isSold) {
    if (read(STORAGE_KEY) === null && !FIRST_VISIT.every(({ title }) => isSold(title))) {
      this.#change((basket) => (basket.lines = basket.lines.filter(({ title }) => isSold(title))));
    }
  }

  quantityOf(title) {
    return this.lines.find((line) => line.title === title)?.quantity ?? 0;
  }

  // A quantity of zero removes the book.
  set(title, quantity) {
    this.#change((basket) => setQuantity(basket, title, quantity));
  }

  add(title) {
    this.set(title, this.quantityOf(title) + 1);
  }

  // Removes an approved order's books and keeps those added since. It is idempotent, so every tab may call it.
  takeOut(orderId, items) {
    this.#change((basket) => {
      if (!basket.bought.includes(orderId)) {
        basket.bought = [...basket.bought, orderId].slice(-BOUGHT_MAX);
        for (const { name, quantity } of items) {
          const line = basket.lines.find((line) => line.title === name);
          setQuantity(basket, name, (line?.quantity ?? 0) - quantity);
        }
      }
    });
  }

  // Reads the stored basket first, because another tab may have changed it.
  #change(change) {
    const basket = stored();
    change(basket);
    write(STORAGE_KEY, basket);
    this.dispatchEvent(new Event("change"));
  }
}

function setQuantity(basket, title, quantity) {
  const line = basket.lines.find((line) => line.title === title);
  if (quantity <= 0) {
    basket.lines = basket.lines.filter((line) => line.title !== title);
  } else if (line) {
    line.quantity = Math.min(quantity, QUANTITY_MAX);
  } else {
    basket.lines.push({ title, quantity: Math.min(quantity, QUANTITY_MAX) });
  }
}

// Earlier versions of this page stored only the lines.
function stored() {
  const kept = read(STORAGE_KEY);
  const { lines, bought } = Array.isArray(kept) ? { lines: kept } : (kept ?? {});
  const isLine = (line) => typeof line?.title === "string" && Number.isInteger(line.quantity) && line.quantity > 0;
  return {
    lines: Array.isArray(lines) && lines.every(isLine) ? lines : FIRST_VISIT.map((line) => ({ ...line })),
    bought: Array.isArray(bought) ? bought : [],
  };
}
