// Adds the similar books to a page that the server has sent without them, because the suggestions service was slow.

import { enableCards } from "./cards.js";
import { timeout } from "./timeout.js";

const PAUSES_MS = [500, 1_000, 2_000];
const TIMEOUT_MS = 15_000;

// Resolves with the page that has the similar books, or with null. It gives up if another list is shown meanwhile.
export async function completeSimilar(path) {
  const section = document.querySelector("#similar[data-pending]");
  for (const pauseMs of section ? PAUSES_MS : []) {
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    const page = section.isConnected ? await fetchPage(path).catch(() => null) : null;
    const complete = page?.querySelector("#similar:not([data-pending])");
    if (complete && section.isConnected) {
      section.replaceWith(complete);
      enableCards();
      return page;
    }
  }
  return null;
}

// Resolves with a page of the storefront as a Document. Rejects unless the server responds with that page.
export async function fetchPage(path, signal) {
  const response = await fetch(path, { signal: timeout(TIMEOUT_MS, signal) });
  if (!response.ok) {
    throw new Error(`The page responded with ${response.status}.`);
  }
  return new DOMParser().parseFromString(await response.text(), "text/html");
}
