// Shows another list without loading a new page, so that the search field and the checkout beside the list keep their
// state. The server renders every list: see orchestrator/storefront/templates/home.html.

import { books } from "./books.js";
import { enableCards } from "./cards.js";
import { _ } from "./i18n.js";
import { $, write } from "./messages.js";
import { completeSimilar, fetchPage } from "./similar.js";
import { write as store } from "./storage.js";

// This sessionStorage key holds the address of the tab's last list, so that a book's page can link back to it.
export const LAST_LIST_KEY = "bookstore.list";

// Dispatches "leave" when the customer asks for a list in another way than by searching.
export class Catalogue extends EventTarget {
  #request = null;
  // Repeats the request for a list that could not be loaded.
  #retry = null;
  #status = $("catalogue-status").textContent;
  // The query string of the list that is shown or being loaded.
  #query = listQuery();

  constructor() {
    super();
    const main = $("catalogue");
    main.addEventListener("click", (event) => {
      const link = event.target.closest("a");
      if (link?.pathname === "/" && !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)) {
        event.preventDefault();
        this.open(link.href, { focusKey: link.dataset.key });
      }
    });
    main.addEventListener("submit", (event) => {
      event.preventDefault();
      const filled = [...new FormData(event.target)].filter(([, value]) => value);
      this.open(`/?${new URLSearchParams(filled)}`, { focusKey: document.activeElement.dataset.key });
    });
    main.addEventListener("change", ({ target }) => target.id === "sort" && target.form.querySelector("button").click());
    addEventListener("popstate", ({ state }) => {
      // A link to a part of the page, such as the checkout, also adds a history entry.
      if (listQuery() !== this.#query) {
        this.#load({}, () => scrollTo(0, state?.scrollY ?? 0));
      }
    });
    books.addEventListener("unavailable", () => this.#showStatus());
    books.addEventListener("change", () => {
      this.#showStatus();
      if (!this.#request) {
        this.#retry?.();
      }
    });
    // "pageshow" also fires when the browser restores this page from its back-forward cache.
    addEventListener("pageshow", rememberList);
    this.#complete();
  }

  // Shows the list at this address. A search leaves the search field and the focus alone.
  open(address, { replace = false, isSearch = false, focusKey } = {}) {
    const url = new URL(address, location);
    if (!replace && url.search !== location.search) {
      history.replaceState({ ...history.state, scrollY }, "");
      history.pushState(null, "", url);
    } else {
      history.replaceState(null, "", url);
    }
    this.#load({ isSearch }, () => {
      scrollTo(0, 0);
      if (!isSearch) {
        const control = [...document.querySelectorAll("[data-key]")].find(({ dataset }) => dataset.key === focusKey);
        // A control in the folded filters cannot take the focus.
        $("catalogue-heading").focus({ preventScroll: true });
        control?.focus({ preventScroll: true });
      }
    });
  }

  // Abandons the list that is being loaded.
  cancel() {
    this.#request?.abort();
    this.#request = this.#retry = null;
    $("results").removeAttribute("aria-busy");
  }

  // Loads the list of the page's current address.
  async #load({ isSearch }, onShown) {
    const hasFailed = Boolean(this.#retry);
    this.cancel();
    if (!isSearch) {
      this.dispatchEvent(new Event("leave"));
    }
    const request = (this.#request = new AbortController());
    this.#query = listQuery();
    this.#retry = hasFailed ? () => this.#load({ isSearch }, onShown) : null;
    $("results").setAttribute("aria-busy", "true");
    const page = await fetchPage(`/?${this.#query}`, request.signal).catch(() => null);
    if (request.signal.aborted) {
      return;
    }
    this.cancel();
    if (!page?.getElementById("results")) {
      this.#retry = () => this.#load({ isSearch }, onShown);
      this.#showStatus();
      return;
    }
    if (!isSearch) {
      $("search").value = page.getElementById("search").value;
    }
    this.#show(page);
    onShown();
  }

  #show(page) {
    document.title = page.title;
    write($("catalogue-heading"), page.getElementById("catalogue-heading").textContent);
    // The status element stays, because a screen reader announces only changes to an existing live region.
    this.#showStatus(page);
    const focused = document.activeElement;
    for (const part of page.querySelectorAll("#catalogue [data-part]")) {
      $(part.id).replaceWith(part);
    }
    if (!focused.isConnected) {
      $("catalogue-heading").focus({ preventScroll: true });
    }
    enableCards();
    this.#complete();
  }

  async #complete() {
    rememberList();
    this.#showStatus(await completeSimilar($("results").dataset.path));
  }

  #showStatus(page) {
    if (page) {
      this.#status = page.getElementById("catalogue-status").textContent;
    }
    let warning = "";
    if (this.#retry) {
      warning = _("The shop is temporarily unavailable. Retrying…");
    } else if (books.isUnavailable) {
      warning = _("The shop is temporarily unavailable: prices and stock may be out of date.");
    }
    write($("catalogue-status"), warning || this.#status);
    $("catalogue-status").classList.toggle("warning", Boolean(warning));
  }
}

function rememberList() {
  store(LAST_LIST_KEY, new URL($("results").dataset.path, location).search, "sessionStorage");
}

// The parameter `order` belongs to the checkout.
function listQuery() {
  const query = new URLSearchParams(location.search);
  query.delete("order");
  return String(query);
}
