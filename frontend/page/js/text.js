// Formats and parses text, without touching the DOM.

import { termText } from "./editions.js";
import { _, language, ngettext, pgettext } from "./i18n.js";
import { isDefaultShop, settings } from "./settings.js";

const COUNTRIES = new Intl.DisplayNames(language, { type: "region" });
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
  return new Date(time).toLocaleString(isDefaultShop() && language === "en" ? "en-IE" : settings.locale, { ...parts, ...zone });
}

export function countryName(code) {
  return COUNTRIES.of(code);
}

// Translates the names of the default delivery options, as utils/text/delivery_names.py does.
export function deliveryLabel(name) {
  const defaults = new Map([
    ["Standard", pgettext("delivery option", "Standard")],
    ["Express", pgettext("delivery option", "Express")],
    ["Next-Day", pgettext("delivery option", "Next-Day")],
  ]);
  return defaults.get(name) ?? name;
}

// Returns "" if the shop has no address.
export function whereToCollect() {
  return settings.address && _("Collect your books at %(address)s.", { address: settings.address.split("\n").join(", ") });
}

export function bookPath(bookId) {
  return `/book/${encodeURIComponent(bookId)}`;
}

// Returns what distinguishes two items with the same title, such as "Paperback, Used - Good". It may be empty.
export function edition({ format, condition }) {
  return [format, condition].filter(Boolean).map(termText).join(", ");
}

// Returns the title and the edition, for the label of a button or a field.
export function nameOf(book) {
  return edition(book) ? `${book.title} (${edition(book)})` : book.title;
}

export function copies(count) {
  return ngettext("%(num)s book", "%(num)s books", count);
}

export function stockText(stock, { isShort }) {
  if (stock <= 0) {
    return _("Sold out");
  }
  return isShort
    ? ngettext("Only %(num)s left", "Only %(num)s left", stock)
    : ngettext("%(num)s in stock", "%(num)s in stock", stock);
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
  return text.replace(/[\s.-]/g, "");
}

// Groups a number as its card prints it: 4-6-5 for American Express, and otherwise in fours. A mistyped character stays,
// so that verification can report it.
export function groupedCardNumber(text) {
  const number = withoutSeparators(text);
  const groups = /^3[47]/.test(number) ? [number.slice(0, 4), number.slice(4, 10), number.slice(10)] : number.split(/(.{4})/u);
  return groups.filter(Boolean).join(" ");
}
