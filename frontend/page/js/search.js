// The search field and its server-side results. The catalogue filters by words locally while the customer types. When
// the typing pauses, this module also queries the server, which searches by meaning.

import { searchBooks } from "./shop.js";

const PAUSE_MS = 200;
const FOUND_MAX = 20;
// The limit if only part of the catalogue is loaded. It is higher because the local filter misses the other books.
const FOUND_MAX_OF_PART = 50;

// Unicode normalization does not decompose these letters into a base letter and a diacritic.
const PLAIN = { ł: "l", ø: "o", đ: "d", ð: "d", ħ: "h", ŧ: "t", ı: "i", æ: "ae", œ: "oe", ß: "ss", þ: "th" };

const input = document.getElementById("search");

export class Search extends EventTarget {
  #found = [];
  #state = "idle";
  #request = null;
  // Whether the whole catalogue is loaded.
  isWhole = true;

  constructor() {
    super();
    input.addEventListener("input", () => this.#search());
    input.addEventListener("keydown", (event) => {
      if (event.key === "ArrowDown" || event.key === "Enter") {
        event.preventDefault();
        this.dispatchEvent(new Event("leave"));
      }
    });
  }

  get text() {
    return input.value.trim();
  }

  // The titles that the server found for the text, best first.
  get found() {
    return this.#found;
  }

  // "idle", "searching", "semantic", "full-text" or "unavailable".
  get state() {
    return this.#state;
  }

  set(text) {
    input.value = text;
    this.#search();
  }

  async #search() {
    this.#request?.abort();
    this.#request = null;
    const text = this.text;
    // Keep showing the previous results until the new response arrives.
    this.#update(text ? "searching" : "idle", text ? this.#found : []);
    if (!text) {
      return;
    }
    const request = (this.#request = new AbortController());
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    if (request.signal.aborted) {
      return;
    }
    let response;
    try {
      response = await searchBooks(text, this.isWhole ? FOUND_MAX : FOUND_MAX_OF_PART, request.signal);
    } catch {
      response = { books: [], ranking: "unavailable" };
    }
    // Ignore the response if the text has changed in the meantime.
    if (!request.signal.aborted) {
      this.#update(response.ranking, response.books.map((book) => book.title));
    }
  }

  #update(state, found) {
    this.#state = state;
    this.#found = found;
    this.dispatchEvent(new Event("change"));
  }
}

// Lower-cases the text and strips diacritics, so that "stanislaw" finds "Stanisław". Punctuation becomes spaces,
// because people write "J.K." or "J. K.", and phones insert typographic apostrophes.
export function searchable(text) {
  const plain = text.toLowerCase().normalize("NFD").replace(/\p{Diacritic}/gu, "");
  return plain.replace(/[\s.,:;'‘’-]+/g, " ").replace(/[^\x00-\x7f]/g, (letter) => PLAIN[letter] ?? letter);
}
