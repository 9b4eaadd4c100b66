// Shows the basket outside the checkout: the masthead's link, the bar on a phone, and the confirmation after "Add".

import { basket } from "./basket.js";
import { books } from "./books.js";
import { _ } from "./i18n.js";
import { $, element, write } from "./messages.js";
import { settings, settingsLoaded } from "./settings.js";
import { copies, money } from "./text.js";

const ADDED_MS = 4_000;

const bar = document.querySelector(".checkout-bar");

export function showBasketSummary() {
  const checkout = $("checkout");
  let isCheckoutInView = false;
  const show = () => {
    write($("basket-count"), String(basket.copies));
    bar.hidden = !settings || !basket.copies || isCheckoutInView;
    const cents = settings && books.basketCents;
    // Next to a checkout, totals.js shows the total with delivery instead.
    if (!checkout) {
      showInBar(cents);
    }
    for (const note of document.querySelectorAll("[data-free-from-cents]")) {
      write(note, cents === undefined ? "" : freeDeliveryText(note.dataset.freeFromCents - cents));
    }
  };
  basket.addEventListener("change", show);
  books.addEventListener("change", show);
  // The settings decide what a new basket starts with.
  settingsLoaded.then(show);
  show();

  if (checkout) {
    bar.href = document.querySelector(".basket-link").href = "#checkout";
    new IntersectionObserver((entries) => {
      isCheckoutInView = entries.at(-1).isIntersecting;
      show();
    }).observe(checkout);
  } else {
    confirmAdditions();
  }
}

export function showInBar(cents) {
  write($("bar-summary"), copies(basket.copies) + (cents === undefined ? "" : ` · ${money(cents)}`));
}

export function freeDeliveryText(missingCents) {
  return missingCents > 0 ? _("Add %(amount)s more for free delivery.", { amount: money(missingCents) }) : _("Your basket qualifies for free delivery.");
}

function confirmAdditions() {
  let timer;
  basket.addEventListener("add", ({ detail: book }) => {
    // A new element makes a screen reader announce a second copy, too.
    $("added").replaceChildren(element("span", "", _("“%(title)s” was added to your basket.", { title: book.title })));
    clearTimeout(timer);
    timer = setTimeout(() => $("added").replaceChildren(), ADDED_MS);
  });
}
