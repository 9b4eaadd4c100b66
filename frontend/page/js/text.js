// Formats and parses text, without touching the DOM.

import { isDefaultShop, settings } from "./settings.js";

const COUNTRIES = new Intl.DisplayNames("en", { type: "region" });
// Creating a format is slow, and a list of books has hundreds of prices.
const moneyFormats = new Map();

// `cents` are minor units. The server says how many decimals they have, because Intl departs from ISO 4217.
export function money(cents, currency = settings.currency, decimals = settings.currencyDecimals) {
  const key = [settings.locale, currency, decimals].join();
  if (!moneyFormats.has(key)) {
    const options = { style: "currency", currency, minimumFractionDigits: decimals, maximumFractionDigits: decimals };
    moneyFormats.set(key, new Intl.NumberFormat(settings.locale, options));
  }
  return moneyFormats.get(key).format(cents / 10 ** decimals);
}

// Formats a time, given in ISO 8601 or in milliseconds. It is in the shop's time zone, as in the shop's emails.
export function when(time) {
  const zone = settings.timeZone ? { timeZone: settings.timeZone, timeZoneName: "short" } : {};
  const parts = { day: "numeric", month: "short", year: "numeric", hour: "numeric", minute: "2-digit" };
  return new Date(time).toLocaleString(isDefaultShop() ? "en-IE" : settings.locale, { ...parts, ...zone });
}

export function countryName(code) {
  return COUNTRIES.of(code);
}

export function bookPath(bookId) {
  return `/book/${encodeURIComponent(bookId)}`;
}

// Returns what distinguishes two items with the same title, such as "Paperback, Used - Good". It may be empty.
export function edition({ format, condition }) {
  return [format, condition].filter(Boolean).join(", ");
}

// Returns the title and the edition, for the label of a button or a field.
export function nameOf(book) {
  return edition(book) ? `${book.title} (${edition(book)})` : book.title;
}

// Returns "" for year 0, which means unknown.
export function year(value) {
  return value < 0 ? `${-value} BC` : value ? String(value) : "";
}

export function copies(count) {
  return count === 1 ? "1 book" : `${count} books`;
}

// Returns the month two years from now as a card expiry date (MM/YY).
export function expiryAhead(now) {
  const month = String(now.getMonth() + 1).padStart(2, "0");
  return `${month}/${String((now.getFullYear() + 2) % 100).padStart(2, "0")}`;
}

// Adds the slash to an expiry date that was typed without it: 1234 becomes 12/34.
export function withSlash(text) {
  return text.trim().replace(/^(\d\d)(\d\d)$/, "$1/$2");
}

export function withoutSeparators(text) {
  return text.replace(/[\s-]/g, "");
}
