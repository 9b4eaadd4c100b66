// Translates the usual English names of a book's format and condition, as utils/text/editions.py does.

import { language, pgettext } from "./i18n.js";

const TERMS = new Map([
  ["paperback", pgettext("book format", "Paperback")],
  ["softcover", pgettext("book format", "Softcover")],
  ["massmarketpaperback", pgettext("book format", "Mass market paperback")],
  ["hardcover", pgettext("book format", "Hardcover")],
  ["hardback", pgettext("book format", "Hardback")],
  ["boardbook", pgettext("book format", "Board book")],
  ["audiobook", pgettext("book format", "Audiobook")],
  ["ebook", pgettext("book format", "E-book")],
  ["new", pgettext("book condition", "New")],
  ["likenew", pgettext("book condition", "Like new")],
  ["asnew", pgettext("book condition", "As new")],
  ["fine", pgettext("book condition", "Fine")],
  ["nearfine", pgettext("book condition", "Near fine")],
  ["verygood", pgettext("book condition", "Very good")],
  ["good", pgettext("book condition", "Good")],
  ["acceptable", pgettext("book condition", "Acceptable")],
  ["fair", pgettext("book condition", "Fair")],
  ["poor", pgettext("book condition", "Poor")],
  ["used", pgettext("book condition", "Used")],
  ["usedlikenew", pgettext("book condition", "Used - Like New")],
  ["usedverygood", pgettext("book condition", "Used - Very Good")],
  ["usedgood", pgettext("book condition", "Used - Good")],
  ["usedacceptable", pgettext("book condition", "Used - Acceptable")],
]);

// Any other text stays as the bookseller wrote it, and so does every text in English.
export function termText(text) {
  return (language !== "en" && TERMS.get(text.toLowerCase().replace(/[^\p{L}\p{N}]/gu, ""))) || text;
}
