// Starts the scripts of the lists and of a book's page. On any other page it does nothing.

import { startBookPage } from "./book_page.js";
import { Cards } from "./cards.js";
import { Catalogue } from "./catalogue.js";
import "./covers.js";
import { searchWhileTyping } from "./search.js";

export function startBrowsing(basket, books) {
  const [list, book] = ["catalogue", "book"].map((id) => document.getElementById(id));
  if (list) {
    searchWhileTyping(new Catalogue(new Cards(list, basket, books), books));
  } else if (book) {
    startBookPage(new Cards(book, basket, books), basket);
  }
}
