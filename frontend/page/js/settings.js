// The shop's settings, from GET /shop. The page assumes nothing until they arrive: no name, no currency, no test data.

import { getSettings } from "./shop.js";

const FRESH_MS = 30_000;

const listeners = [];
let requestedAt = -Infinity;
let onLoaded;

// Undefined until `settingsLoaded` resolves.
export let settings;
export const settingsLoaded = new Promise((resolve) => (onLoaded = resolve));

// Calls `listener` now, and again whenever the settings change.
export function withSettings(listener) {
  listeners.push(listener);
  listener();
}

// Loads the settings if they are missing or old, or if `isStale` is true. Rejects with a ShopError.
export async function refreshSettings(isStale = false) {
  if (settings && !isStale && performance.now() - requestedAt < FRESH_MS) {
    return;
  }
  const startedAt = performance.now();
  const loaded = await getSettings();
  if (startedAt < requestedAt) {
    return;
  }
  requestedAt = startedAt;
  if (settings && (settings.currency !== loaded.currency || settings.live !== loaded.live)) {
    // Every price or the whole form is out of date. The basket and the form's draft survive the reload.
    location.reload();
  } else if (JSON.stringify(settings) !== JSON.stringify(loaded)) {
    settings = loaded;
    listeners.forEach((listener) => listener());
    onLoaded();
  }
}

// Rejects if a response has amounts in another currency than the one that the page shows.
export async function checkCurrency(currency) {
  await settingsLoaded;
  if (currency && currency !== settings.currency) {
    await refreshSettings(true);
    throw new Error("The shop's currency has changed.");
  }
}

// Whether this is the demonstration shop as it is without settings: untaxed euros, and one price for each delivery.
export function isDefaultShop() {
  const { name, live, currency, tax, delivery } = settings;
  const isFlat = (option) => !option.countries.length && !option.eachFurtherBookCents && option.freeFromCents === null && !("flatFromCents" in option) && !option.collect;
  const isUntaxed = !Number(tax.percent) && !Object.keys(tax.byCountry).length;
  return name === "Bookstore" && !live && currency === "EUR" && isUntaxed && delivery.every(isFlat);
}
