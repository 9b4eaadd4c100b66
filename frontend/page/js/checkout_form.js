// The checkout form's fields, which depend on the shop's settings and on each other.

import { addresses, addressFields, destination, setValue, showAddresses } from "./addresses.js";
import { chosen, offer, radios } from "./choices.js";
import { addDemoFields, demoPayment, showDemoPayment } from "./demo.js";
import { summarise } from "./folds.js";
import { _, ngettext, pgettext } from "./i18n.js";
import { $, element } from "./messages.js";
import { isDefaultShop, settings, withSettings } from "./settings.js";
import { post } from "./shop.js";
import { read, write } from "./storage.js";
import { deliveryLabel } from "./text.js";
import { timeout } from "./timeout.js";

// The draft is in sessionStorage, so it ends with the tab. It lets the customer return from the payment page.
const DRAFT_KEY = "bookstore.draft";
const DRAFTED = [$("name"), $("contact"), ...addressFields];
// A customer should not wait long for a check that the checkout repeats.
const CHECK_TIMEOUT_MS = 5_000;
const METHODS = {
  card: pgettext("payment method", "Card"),
  bankTransfer: _("Bank transfer"),
  stripe: pgettext("payment method", "Card"),
  prepayment: _("Bank transfer in advance"),
  onCollection: _("Pay on collection"),
};

// Dispatches "change" when the delivery option or the destination may have changed.
export class CheckoutForm extends EventTarget {
  // The delivery option that the customer chose, if any. It is selected whenever it serves the country.
  #preferred = "";

  constructor() {
    super();
    if (!settings.live) {
      addDemoFields();
    }
    withSettings(() => this.#showOffers());
    if (settings.live || performance.getEntriesByType("navigation")[0]?.type === "back_forward") {
      this.#restoreDraft();
    }
    $("checkout-form").addEventListener("input", ({ target }) => this.#onEdit(target));
    // Some form fillers announce a list's new value only with this event.
    $("checkout-form").addEventListener("change", ({ target }) => target.matches("select") && this.#onEdit(target));
    // On back navigation, the browser may restore field values after the scripts have run.
    addEventListener("pageshow", () => this.#update());
  }

  get shippingMethod() {
    return chosen("shipping-method");
  }

  get isCollected() {
    return settings.delivery.some((option) => option.collect && option.name === this.shippingMethod);
  }

  // The destination as a code. Until there is one, prices are for the shop's own country.
  get country() {
    return destination().value || (settings.homeCountry ?? "");
  }

  get hasCountry() {
    return Boolean(destination().value);
  }

  // Returns the form's part of a checkout request.
  get fields() {
    const paymentMethod = chosen("payment-method");
    return {
      user: { name: $("name").value.trim(), contact: $("contact").value.trim() },
      ...(this.isCollected ? {} : addresses()),
      paymentMethod,
      ...(settings.live ? {} : demoPayment(paymentMethod)),
      shippingMethod: this.shippingMethod,
      termsAndConditionsAccepted: $("terms").checked,
    };
  }

  // Resolves with every mistake in a checkout request, as reasons for `showError`. It never rejects: if the shop cannot
  // be asked, the checkout itself still finds the mistakes. Card and bank details are not sent.
  async check({ creditCard, bankAccount, ...body }) {
    try {
      return (await post("/v2/checkout/check", body, { signal: timeout(CHECK_TIMEOUT_MS) })).reasons;
    } catch {
      return body.termsAndConditionsAccepted ? [] : [{ message: _("Accept the terms and conditions to order."), field: "/termsAndConditionsAccepted" }];
    }
  }

  // Offers only the options of a quote, and selects the customer's choice or else the country's default. If nothing can
  // be sent, the country is missing or not served, and that is no reason to select collection.
  limitDelivery(quoted) {
    const canSend = quoted.some((option) => !option.collect);
    const isQuoted = (name) => quoted.some((option) => option.name === name);
    const fitting = !canSend || isQuoted(this.#preferred) ? this.#preferred : defaultDelivery(quoted, this.country);
    const before = this.shippingMethod;
    for (const radio of radios("shipping-method")) {
      radio.disabled = canSend && !isQuoted(radio.value);
      radio.checked ||= radio.value === fitting;
    }
    if (this.shippingMethod !== before) {
      this.#update();
    }
  }

  // Options for different countries may share a name. If their times differ, only a quote says which one applies.
  showDeliveryTimes(quoted = []) {
    for (const radio of radios("shipping-method")) {
      const isNamed = (option) => option.name === radio.value;
      const times = new Set((quoted.some(isNamed) ? quoted : settings.delivery).filter(isNamed).map((option) => option.time));
      radio.parentElement.querySelector(".time").textContent = (times.size === 1 && [...times][0]) || "";
    }
  }

  #onEdit(field) {
    if (field.name === "shipping-method") {
      this.#preferred = field.value;
    }
    this.#update();
    this.#saveDraft();
  }

  #showOffers() {
    const label = (name) => (isDefaultShop() && name === "Next-Day" ? pgettext("delivery option", "Next day") : deliveryLabel(name));
    const names = [...new Set(settings.delivery.map((option) => option.name))];
    offer($("shipping-methods"), "shipping-method", names.map((name) => [name, element("span", "", label(name)), element("span", "price"), element("small", "time")]));
    this.showDeliveryTimes();
    const hadChosenCard = chosen("payment-method") === "stripe";
    offer($("payment-methods"), "payment-method", settings.paymentMethods.map((method) => [method, isUnavailable(method) ? _("Card (temporarily unavailable)") : METHODS[method]]));
    // A card that is selected stays selected, so that nobody orders with a method that they have not seen.
    radios("payment-method").forEach((radio) => (radio.checked &&= hadChosenCard || !isUnavailable(radio.value)));
    $("payment-methods").classList.toggle("stacked", settings.live);
    $("contact-hint").textContent = settings.sendsEmail ? _("If you give an email address, we send your receipt there.") : "";
    this.#update();
  }

  #update() {
    showAddresses();
    $("address-fold").hidden = this.isCollected;
    // The country stays in view, because it decides which other options there are.
    $("destination")?.toggleAttribute("data-unneeded", this.isCollected);
    const methods = radios("payment-method");
    for (const radio of methods) {
      const isReplaceable = isUnavailable(radio.value) && !radio.checked && methods.length > 1;
      radio.disabled = isReplaceable || (radio.value === "onCollection" && !this.isCollected);
      radio.checked &&= !radio.disabled;
    }
    if (!chosen("payment-method")) {
      (methods.find((radio) => !radio.disabled) ?? {}).checked = true;
    }
    if (settings.live) {
      $("payment-hint").textContent = paymentHint(chosen("payment-method"));
    } else {
      showDemoPayment(chosen("payment-method"));
    }
    this.dispatchEvent(new Event("change"));
    summarise();
  }

  #saveDraft() {
    const values = Object.fromEntries(DRAFTED.map(({ id, value }) => [id, value]));
    const choices = { "shipping-method": this.#preferred, "payment-method": chosen("payment-method") };
    write(DRAFT_KEY, { live: settings.live, isElsewhere: $("ship-elsewhere").checked, values, choices }, "sessionStorage");
  }

  #restoreDraft() {
    const draft = read(DRAFT_KEY, "sessionStorage");
    // A draft from before the shop went live contains test data.
    if (draft?.live !== settings.live) {
      return;
    }
    $("ship-elsewhere").checked = draft.isElsewhere;
    showAddresses();
    for (const field of DRAFTED) {
      setValue(field, draft.values[field.id] ?? "");
    }
    for (const [name, value] of Object.entries(draft.choices)) {
      (radios(name).find((radio) => radio.value === value) ?? {}).checked = true;
    }
    this.#preferred = draft.choices["shipping-method"];
    this.#update();
  }
}

// The next customer at this tab must not find the previous one's address.
export function forgetDraft() {
  write(DRAFT_KEY, null, "sessionStorage");
}

// Returns the name of the shop's first option, or else of the cheapest that is sent. A worldwide option counts only if
// the country has none of its own.
function defaultDelivery(quoted, country) {
  const isOwn = ({ name }) => settings.delivery.some((option) => option.name === name && option.countries.includes(country));
  const candidates = quoted.some(isOwn) ? quoted.filter((option) => option.collect || isOwn(option)) : quoted;
  const [cheapest] = candidates.filter((option) => !option.collect).sort((one, other) => one.shippingCents - other.shippingCents);
  return (candidates.find(({ name }) => name === settings.delivery[0].name) ?? cheapest).name;
}

function isUnavailable(method) {
  return settings.unavailablePaymentMethods?.includes(method) ?? false;
}

function paymentHint(method) {
  if (isUnavailable(method)) {
    return settings.paymentMethods.length > 1
      ? _("Card payment is temporarily unavailable. Please choose another method.")
      : _("Card payment is temporarily unavailable. Please try again later.");
  }
  const days = settings.paymentDays[method];
  switch (method) {
    case "stripe":
      return _("After you order, you pay on Stripe’s secure page.");
    case "prepayment":
      return ngettext("After you order, we show you our bank details. Please pay within %(num)s day.", "After you order, we show you our bank details. Please pay within %(num)s days.", days);
    case "onCollection":
      return ngettext("Please collect and pay for your books within %(num)s day.", "Please collect and pay for your books within %(num)s days.", days);
    default:
      return _("Choose collection as the delivery option to pay in the shop.");
  }
}
