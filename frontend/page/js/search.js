// The search field and its server-side results. The catalogue filters by words locally while the customer types. When
// the typing pauses, this module also queries the server, which searches by meaning. The page's address
// contains the search as `?q=`.

import { settings, settingsLoaded, withSettings } from "./settings.js";
import { searchBooks } from "./shop.js";
import { read, write } from "./storage.js";

const PAUSE_MS = 200;
const FOUND_MAX = 20;
// This result limit applies if only part of the catalogue is loaded. The limit is higher because the local filter
// cannot find books that are not loaded.
const FOUND_MAX_OF_PART = 50;
// This sessionStorage key holds the tab's last search, so that a book's page can link back to that search.
const LAST_SEARCH_KEY = "bookstore.search";

// Unicode normalization does not decompose these letters into a base letter and a diacritic.
const PLAIN = { ł: "l", ø: "o", đ: "d", ð: "d", ħ: "h", ŧ: "t", ı: "i", æ: "ae", œ: "oe", ß: "ss", þ: "th" };

const TITLE = document.title;

const input = document.getElementById("search");

export class Search extends EventTarget {
  // The ids of the books that the server found for the text, best first.
  found = [];
  // "idle", "searching", "semantic", "full-text" or "unavailable".
  state = "idle";
  #request = null;
  // While the customer keeps typing, the search updates one browser history entry instead of adding an entry per
  // letter.
  #isTyping = false;
  // Whether the whole catalogue is loaded.
  isWhole = false;

  constructor() {
    super();
    input.setAttribute("aria-controls", "book-list");
    input.addEventListener("input", () => {
      this.#search();
      this.#showInAddress();
      this.#isTyping = true;
    });
    input.addEventListener("blur", () => (this.#isTyping = false));
    input.addEventListener("keydown", (event) => {
      if (event.key === "ArrowDown" || event.key === "Enter") {
        event.preventDefault();
        this.#isTyping = false;
        this.dispatchEvent(new Event("leave"));
      }
    });
    addEventListener("popstate", () => {
      this.#isTyping = false;
      if (searchInAddress() !== this.text) {
        input.value = searchInAddress();
        this.#search();
      }
    });
    // "pageshow" also fires when the browser restores this page from its back-forward cache.
    const remember = () => write(LAST_SEARCH_KEY, this.text, "sessionStorage");
    addEventListener("pageshow", remember);
    this.addEventListener("change", remember);
    // The customer may have started typing before this script was loaded.
    input.value ||= searchInAddress();
    this.#search();
    settingsLoaded.then(() => withSettings(() => this.#showTitle()));
  }

  get text() {
    return input.value.trim();
  }

  set(text) {
    input.value = text;
    this.#isTyping = false;
    this.#search();
    this.#showInAddress();
  }

  #showTitle() {
    document.title = [this.text, settings?.name ?? TITLE].filter(Boolean).join(" – ");
  }

  #showInAddress() {
    if (this.text !== searchInAddress()) {
      history[this.#isTyping ? "replaceState" : "pushState"](null, "", searchPath(this.text));
    }
  }

  async #search() {
    this.#request?.abort();
    this.#request = null;
    const text = this.text;
    this.#showTitle();
    // Keep showing the previous results until the new response arrives.
    this.#update(text ? "searching" : "idle", text ? this.found : []);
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
      this.#update(response.ranking, response.books.map((book) => book.bookId));
    }
  }

  #update(state, found) {
    this.state = state;
    this.found = found;
    this.dispatchEvent(new Event("change"));
  }
}

// Sets up the search on a page without the book list. Enter opens the search results, and the link at the top leads
// back to the last search.
export function linkToSearch() {
  input.addEventListener("keydown", ({ key, isComposing }) => {
    if (key === "Enter" && !isComposing) {
      location.assign(searchPath(input.value.trim()));
    }
  });
  const text = read(LAST_SEARCH_KEY, "sessionStorage");
  if (text) {
    Object.assign(document.getElementById("back"), { href: searchPath(text), textContent: `Results for “${text}”` });
  }
}

function searchInAddress() {
  return (new URLSearchParams(location.search).get("q") ?? "").trim().slice(0, input.maxLength);
}

function searchPath(text) {
  return text ? `/?${new URLSearchParams({ q: text })}` : "/";
}

// Lower-cases the text and strips diacritics, so that "stanislaw" finds "Stanisław". Punctuation becomes spaces,
// because people write "J.K." or "J. K.", and phones insert typographic apostrophes.
export function searchable(text) {
  const plain = text.toLowerCase().normalize("NFD").replace(/\p{Diacritic}/gu, "");
  return plain.replace(/[\s.,:;'‘’-]+/g, " ").replace(/[^\x00-\x7f]/g, (letter) => PLAIN[letter] ?? letter);
}
