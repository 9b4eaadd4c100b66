// Shows the basket's lines.

import { basket, keyOf, QUANTITY_MAX } from "./basket.js";
import { books } from "./books.js";
import { showCover } from "./covers.js";
import { _ } from "./i18n.js";
import { $, element, write } from "./messages.js";
import { bookPath, edition, money, nameOf, stockText } from "./text.js";

const LABELS = {
  ".quantity": (title) => _("Copies of %(title)s", { title }),
  ".less": (title) => _("One copy fewer of %(title)s", { title }),
  ".more-copies": (title) => _("One more copy of %(title)s", { title }),
  ".remove": (title) => _("Remove %(title)s", { title }),
};

const list = $("basket");
let rowsMade = 0;

// Reuses the existing rows, so that a focused row keeps the focus.
export function showBasket() {
  const rows = new Map(Array.from(list.children, (row) => [row.dataset.key, row]));
  basket.lines.forEach((line, position) => {
    const row = rows.get(keyOf(line)) ?? newRow(line);
    rows.delete(keyOf(line));
    updateRow(row, line, position);
    if (list.children[position] !== row) {
      list.insertBefore(row, list.children[position] ?? null);
    }
  });
  for (const row of rows.values()) {
    const hadFocus = row.contains(document.activeElement);
    row.remove();
    if (hadFocus) {
      (list.querySelector(".remove") ?? $("checkout")).focus();
    }
  }
  $("basket-empty").hidden = basket.lines.length > 0;
  $("content").dataset.basket = basket.lines.length ? "filled" : "empty";
}

function newRow(line) {
  const row = $("line-template").content.firstElementChild.cloneNode(true);
  row.dataset.key = keyOf(line);
  const error = row.querySelector(".field-error");
  const input = row.querySelector(".quantity");
  input.id = `copies-${rowsMade++}`;
  error.id = `${input.id}-error`;
  input.addEventListener("change", () => {
    // If the field does not contain a number, the previous quantity is restored.
    if (/^\s*\d+\s*$/.test(input.value)) {
      setQuantity(line, Number(input.value));
    }
    input.value = basket.quantityOf(line);
  });
  const onClick = (selector, action) => row.querySelector(selector).addEventListener("click", action);
  onClick(".less", () => basket.set(line, Math.max(1, basket.quantityOf(line) - 1)));
  onClick(".more-copies", () => basket.add(line));
  onClick(".remove", () => setQuantity(line, 0));
  return row;
}

function setQuantity(line, quantity) {
  if (!quantity) {
    const text = _("“%(title)s” was removed from your basket.", { title: (books.ofLine(line) ?? line).title });
    // A new element makes a screen reader announce the same title again.
    $("removed").replaceChildren(element("span", "", text));
  }
  basket.set(line, quantity);
}

function updateRow(row, line, position) {
  const { quantity } = line;
  const book = books.ofLine(line);
  const title = row.querySelector(".line-title");
  write(title, (book ?? line).title);
  if (book) {
    title.href = bookPath(book.bookId);
  } else {
    title.removeAttribute("href");
  }
  const cover = row.querySelector(".small-cover");
  if (cover && book) {
    showCover(cover, book);
  }
  write(row.querySelector(".edition"), edition(book ?? line));
  for (const [selector, label] of Object.entries(LABELS)) {
    row.querySelector(selector).setAttribute("aria-label", label(nameOf(book ?? line)));
  }
  const input = row.querySelector(".quantity");
  if (document.activeElement !== input) {
    input.value = quantity;
  }
  row.querySelector(".less").disabled = quantity <= 1;
  row.querySelector(".more-copies").disabled = quantity >= QUANTITY_MAX;
  row.querySelector(".line-price").textContent = book ? money(book.priceCents * quantity) : "";
  const problem = book ? book.stock < quantity && stockText(book.stock, { isShort: true }) : book === null && _("No longer available");
  const note = row.querySelector(".line-note");
  note.textContent = problem || (book ? _("%(price)s each", { price: money(book.priceCents) }) : "");
  note.classList.toggle("warning", Boolean(problem));
  // form_errors.js uses this JSON pointer to show a server error at the right field.
  input.dataset.pointer = `/items/${position}`;
}
