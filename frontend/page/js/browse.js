// Starts the scripts of the lists and of a book's page.

import { BookPage } from "./book_page.js";
import { Catalogue } from "./catalogue.js";
import { linkToSearch, Search } from "./search.js";

export function startBrowsing(basket, books) {
  if (document.getElementById("catalogue")) {
    new Catalogue(new Search(), basket, books);
  } else {
    linkToSearch();
  }
  if (document.getElementById("book")) {
    new BookPage(basket, books);
  }
}
