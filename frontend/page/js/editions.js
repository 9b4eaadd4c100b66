// Translates the usual English names of a book's format and condition, as utils/i18n/editions.py does.

import { pgettext } from "./i18n.js";

const TERMS = [
  ["Paperback", pgettext("book format", "Paperback")],
  ["Softcover", pgettext("book format", "Softcover")],
  ["Mass market paperback", pgettext("book format", "Mass market paperback")],
  ["Hardcover", pgettext("book format", "Hardcover")],
  ["Hardback", pgettext("book format", "Hardback")],
  ["Board book", pgettext("book format", "Board book")],
  ["Audiobook", pgettext("book format", "Audiobook")],
  ["E-book", pgettext("book format", "E-book")],
  ["New", pgettext("book condition", "New")],
  ["Like new", pgettext("book condition", "Like new")],
  ["As new", pgettext("book condition", "As new")],
  ["Fine", pgettext("book condition", "Fine")],
  ["Near fine", pgettext("book condition", "Near fine")],
  ["Very good", pgettext("book condition", "Very good")],
  ["Good", pgettext("book condition", "Good")],
  ["Acceptable", pgettext("book condition", "Acceptable")],
  ["Fair", pgettext("book condition", "Fair")],
  ["Poor", pgettext("book condition", "Poor")],
  ["Used", pgettext("book condition", "Used")],
  ["Used - Like New", pgettext("book condition", "Used - Like New")],
  ["Used - Very Good", pgettext("book condition", "Used - Very Good")],
  ["Used - Good", pgettext("book condition", "Used - Good")],
  ["Used - Acceptable", pgettext("book condition", "Used - Acceptable")],
];

const keyOf = (text) => text.toLowerCase().replace(/[^\p{L}\p{N}]/gu, "");

// Any other text stays as the bookseller wrote it.
export function termText(text) {
  return TERMS.find(([term, translated]) => translated !== term && keyOf(term) === keyOf(text))?.[1] ?? text;
}
