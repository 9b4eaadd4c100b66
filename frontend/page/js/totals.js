// Shows the delivery prices and the totals, which the server computes (POST /quote).

import { destination } from "./addresses.js";
import { basket } from "./basket.js";
import { freeDeliveryText, showInBar } from "./basket_summary.js";
import { books } from "./books.js";
import { radios } from "./choices.js";
import { summarise } from "./folds.js";
import { _, pgettext } from "./i18n.js";
import { $, element, write } from "./messages.js";
import { checkCurrency, isDefaultShop, settings } from "./settings.js";
import { getQuote } from "./shop.js";
import { countryName, deliveryLabel, money, whereToCollect } from "./text.js";

// Dispatches "change" when the displayed total may have changed.
export class Totals extends EventTarget {
  #form;
  // Everything that the requested quote depends on, as JSON.
  #inputs = "";
  #request = null;
  #quote = null;
  #error = null;
  #adjustmentRows = [];

  constructor(form) {
    super();
    this.#form = form;
    for (const source of [basket, form]) {
      source.addEventListener("change", () => this.#refresh());
    }
    // The shop has responded, so a failed request is worth retrying.
    books.addEventListener("change", () => this.#refresh({ retry: true }));
    books.addEventListener("unavailable", () => this.#show());
    this.#refresh();
  }

  // The total that the page shows, or undefined if it shows none.
  get totalCents() {
    return this.#option?.totalCents;
  }

  // Whether an order must wait, because the total is loading or a failed request for it will be retried. The shop
  // without settings takes an order even if its prices cannot be loaded, as the course's own page does.
  get isAwaited() {
    if (!this.#hasPrices) {
      return !(isDefaultShop() && books.isUnavailable);
    }
    return !this.#quote && (this.#error ? !this.#error.isFinal : Boolean(this.#request));
  }

  // Returns the reasons why the page shows no total, in the form of the server's reasons.
  get obstacles() {
    if (this.#quote) {
      // The form selects an option that serves the country, if there is one.
      const message = this.#form.hasCountry ? _("We do not deliver to this country.") : _("Tell us the country to deliver to.");
      return [{ message, field: destination().dataset.pointer }];
    }
    if (this.#error?.isFinal) {
      return [{ message: this.#error.message, field: "" }];
    }
    const gone = basket.lines.findIndex((line) => books.ofLine(line) === null);
    return gone < 0 ? [] : [{ message: _("This book is no longer available."), field: `/items/${gone}` }];
  }

  get #hasPrices() {
    return basket.lines.every((line) => books.ofLine(line) !== undefined);
  }

  get #option() {
    return this.#quote?.options.find((option) => option.name === this.#form.shippingMethod);
  }

  #refresh({ retry = false } = {}) {
    const itemsCents = books.basketCents;
    const sold = this.#hasPrices ? basket.items.filter(({ bookId }) => books.get(bookId)) : [];
    const body = { items: sold, country: this.#form.country };
    const inputs = JSON.stringify([body, itemsCents, isDefaultShop(), settings.delivery, settings.tax, settings.homeCountry]);
    const isNew = inputs !== this.#inputs;
    if (isNew) {
      this.#inputs = inputs;
      this.#request?.abort();
      this.#request = this.#error = null;
      this.#quote = isDefaultShop() ? flatQuote(itemsCents) : null;
    }
    if (!this.#quote && sold.length && (isNew || (retry && !this.#request))) {
      this.#load(body);
    }
    this.#show();
  }

  async #load(body) {
    const request = (this.#request = new AbortController());
    let [quote, error] = [null, null];
    try {
      const response = await getQuote(body, request.signal);
      await checkCurrency(response.currency);
      quote = response;
    } catch (failure) {
      error = failure;
    }
    // A response for an earlier basket or country must never replace a later one.
    if (!request.signal.aborted) {
      [this.#request, this.#quote, this.#error] = [null, quote, error];
      this.#show();
    }
  }

  #show() {
    if (this.#quote) {
      this.#form.limitDelivery(this.#quote.options);
    }
    const amount = (cents) => (cents === undefined ? "–" : money(cents));
    const fee = (cents) => (cents === 0 ? pgettext("price", "free") : amount(cents));
    for (const radio of radios("shipping-method")) {
      const offered = this.#quote?.options.find((option) => option.name === radio.value);
      const missing = this.#quote && this.#form.country ? _("not available") : "";
      write(radio.parentElement.querySelector(".price"), offered ? fee(offered.shippingCents) : missing);
    }
    this.#form.showDeliveryTimes(this.#quote?.options);
    const { adjustments = [], shippingCents, totalCents, taxCents, taxPercent } = this.#option ?? {};
    write($("total-books"), amount(this.#quote?.itemsCents));
    this.#adjustmentRows.forEach((row) => row.remove());
    this.#adjustmentRows = adjustments.map(({ label, cents }) => element("div", "", element("dt", "", label), element("dd", "", money(cents))));
    $("total-books").parentElement.after(...this.#adjustmentRows);
    for (const name of document.querySelectorAll(".delivery-name")) {
      write(name, this.#form.isCollected ? pgettext("delivery option", "Collection") : _("Delivery"));
    }
    write($("total-shipping"), fee(shippingCents));
    write($("total"), amount(totalCents));
    const percent = Number(taxPercent).toLocaleString(settings.locale);
    // The general sentence holds the place of the amount, so that the order button does not jump when the total arrives.
    const awaitedTax = !this.#option && Number(settings.tax.percent) ? _("Prices include tax.") : "";
    const tax = taxCents ? _("Includes %(amount)s tax (%(percent)s%%).", { amount: money(taxCents), percent }) : awaitedTax;
    const hasFailed = this.#hasPrices ? this.#error : books.isUnavailable;
    write($("total-note"), hasFailed ? _("The total is not available at the moment.") : tax);
    write($("delivery-hint"), this.#hint());
    write($("basket-subtotal"), amount(this.#quote?.itemsCents));
    write($("basket-delivery"), fee(shippingCents));
    write($("basket-delivery-option"), [deliveryLabel(this.#form.shippingMethod), this.#option?.time].filter(Boolean).join(" · "));
    this.#showFreeDelivery();
    showInBar(totalCents);
    summarise();
    this.dispatchEvent(new Event("change"));
  }

  #showFreeDelivery() {
    // Keep the previous distance until the new one arrives, so that the form below does not jump.
    if (this.isAwaited && !this.#error) {
      return;
    }
    const { freeFromCents, shippingCents } = this.#option ?? {};
    const itemsCents = this.#quote?.itemsCents;
    const box = $("free-delivery");
    box.hidden = !freeFromCents || (!shippingCents && itemsCents < freeFromCents);
    if (!box.hidden) {
      write(box.querySelector("p"), freeDeliveryText(freeFromCents - itemsCents));
      box.querySelector("progress").value = itemsCents / freeFromCents;
    }
  }

  #hint() {
    if (this.#form.isCollected) {
      return whereToCollect();
    }
    if (this.#form.hasCountry || settings.delivery.every((option) => !option.countries.length)) {
      return "";
    }
    const home = this.#option && settings.homeCountry;
    return home ? _("Prices are for delivery to %(country)s. Other countries may differ.", { country: countryName(home) }) : _("Prices depend on the country.");
  }
}

// The shop without settings adds one fixed price to the books, so its total needs no request.
function flatQuote(itemsCents) {
  const options = settings.delivery.map(({ name, priceCents }) => ({
    name,
    shippingCents: priceCents,
    totalCents: itemsCents === undefined ? undefined : itemsCents + priceCents,
  }));
  return { itemsCents, options };
}
