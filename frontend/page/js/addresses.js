// The billing address and the optional delivery address. The ids of the delivery address's fields start with "ship-".

import { _, language } from "./i18n.js";
import { $, write } from "./messages.js";
import { settings } from "./settings.js";
import { countryName } from "./text.js";

const PARTS = ["street", "street2", "city", "state", "zip", "country"];
const COUNTRIES = $("folds").dataset.countries.split(" ");

const shippingFields = $("shipping-template").content.firstElementChild.cloneNode(true);
const shippingInputs = [...shippingFields.querySelectorAll("input, select")];
const [billingCountry, shippingCountry] = [$("country"), shippingFields.querySelector("select")];
const billingRegion = billingCountry.closest(".region");

// The fields of both addresses. Those of the delivery address keep their values while they are not on the page.
export const addressFields = [...PARTS.map($), ...shippingInputs];

// Shows the delivery address if the customer wants one, and limits the destination to the countries that are served.
export function showAddresses() {
  const isElsewhere = $("ship-elsewhere").checked;
  if (isElsewhere !== shippingFields.isConnected) {
    $("shipping-address").replaceChildren(...(isElsewhere ? [shippingFields] : []));
    // A new delivery address starts in the country that the customer has chosen for the parcel.
    if (isElsewhere && settings.live && shippingInputs.every((field) => !field.value)) {
      setValue(shippingCountry, billingCountry.value);
    }
  }
  askFirst(destination().parentElement);
  offerCountries(destination(), servedCountries());
  if (isElsewhere) {
    // A customer who sends a gift may live anywhere.
    offerCountries(billingCountry, COUNTRIES);
    write($("ship-country-name"), shippingCountry.value && countryName(shippingCountry.value));
  }
}

// Fills in a field, which may be a list that does not have this country yet. Call `showAddresses` afterwards.
export function setValue(field, value) {
  if (field.matches("select")) {
    offerCountries(field, COUNTRIES);
    field.value = COUNTRIES.includes(value) ? value : "";
  } else {
    field.value = value;
  }
}

// A live shop asks for the destination's country above the delivery options, which depend on it.
function askFirst(countryField) {
  if ($("destination")?.contains(countryField) === false) {
    billingRegion.append(billingCountry.parentElement);
    $("destination").replaceChildren(countryField);
  }
}

// Returns the field with the country that the parcel goes to.
export function destination() {
  return shippingFields.isConnected ? shippingCountry : billingCountry;
}

// Returns the addresses of a checkout request.
export function addresses() {
  const read = (prefix, parts) => Object.fromEntries(parts.map((part) => [part, $(prefix + part).value.trim()]).filter(([part, value]) => value || part !== "street2"));
  const shipping = shippingFields.isConnected ? { shippingAddress: read("ship-", ["name", ...PARTS]) } : {};
  return { billingAddress: read("", PARTS), ...shipping };
}

function servedCountries() {
  const sent = settings.delivery.filter((option) => !option.collect);
  const isLimited = sent.length > 0 && sent.every((option) => option.countries.length);
  return isLimited ? sent.flatMap((option) => option.countries) : COUNTRIES;
}

// Lists these countries, the shop's own first. The selected country stays even if it is not among them, because only
// the customer may change an address.
function offerCountries(list, codes) {
  const selected = list.value;
  const wanted = new Set(["", selected, ...codes]);
  // Replacing the options would close an open list, and interrupt autofill.
  if (list.length === wanted.size && [...list.options].every(({ value }) => wanted.has(value))) {
    return;
  }
  const isHome = ({ value }) => value === settings.homeCountry;
  const { compare } = new Intl.Collator(language);
  const options = [...wanted].filter(Boolean).map((code) => new Option(countryName(code), code));
  options.sort((one, other) => isHome(other) - isHome(one) || compare(one.text, other.text));
  list.replaceChildren(new Option(_("Choose…"), ""), ...options);
  list.value = selected;
}
