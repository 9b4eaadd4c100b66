// Formats and parses text, without touching the DOM.

const EUROS = new Intl.NumberFormat("en-IE", { style: "currency", currency: "EUR" });

export function money(cents) {
  return EUROS.format(cents / 100);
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
