// The billing address and the optional delivery address. The ids of the delivery address's fields start with "ship-".

import { _, language } from "./i18n.js";
import { $, element, write } from "./messages.js";
import { settings } from "./settings.js";
import { countryName } from "./text.js";

const PARTS = ["street", "street2", "city", "state", "zip", "country"];

const shippingFields = $("shipping-template").content.firstElementChild.cloneNode(true);
const [billingCountry, shippingCountry] = [$("country"), shippingFields.querySelector("#ship-country")].map((field) => field.parentElement);
const billingRegion = billingCountry.parentElement;

// Shows the delivery address if the customer wants one, and limits the destination to the countries that are served.
export function showAddresses() {
  const isElsewhere = $("ship-elsewhere").checked;
  const country = destination().value;
  const isToggled = isElsewhere !== shippingFields.isConnected;
  if (isToggled) {
    $("shipping-address").replaceChildren(...(isElsewhere ? [shippingFields] : []));
  }
  askFirst(isElsewhere ? shippingCountry : billingCountry);
  // A customer who sends a gift may live anywhere.
  offerCountries($("country"), isElsewhere ? [] : servedCountries());
  if (isElsewhere) {
    offerCountries($("ship-country"), servedCountries());
    // The customer has already said where the parcel goes.
    if (isToggled && settings.live) {
      $("ship-country").value = country;
    }
    write($("ship-country-name"), countryIn($("ship-country")));
  }
}

// A live shop asks for the destination's country above the delivery options, which depend on it.
function askFirst(countryField) {
  if ($("destination")?.contains(countryField) === false) {
    billingRegion.append(billingCountry);
    $("destination").replaceChildren(countryField);
  }
}

// Returns the field with the country that the parcel goes to.
export function destination() {
  return $("ship-country") ?? $("country");
}

// Returns the addresses of a checkout request.
export function addresses() {
  const read = (prefix, parts) => Object.fromEntries(parts.map((part) => [part, $(prefix + part).value.trim()]).filter(([part, value]) => value || part !== "street2"));
  const shipping = shippingFields.isConnected ? { shippingAddress: read("ship-", ["name", ...PARTS]) } : {};
  return { billingAddress: read("", PARTS), ...shipping };
}

// Returns the codes, the shop's own country first. The list is empty if an option serves every country.
function servedCountries() {
  const sent = settings.delivery.filter((option) => !option.collect);
  const codes = sent.every((option) => option.countries.length) ? sent.flatMap((option) => option.countries) : [];
  const isHome = (code) => code === settings.homeCountry;
  return [...new Set(codes)].sort((one, other) => isHome(other) - isHome(one) || countryName(one).localeCompare(countryName(other), language));
}

function countryIn(field) {
  return field.matches("select") && field.value ? countryName(field.value) : field.value.trim();
}

// Replaces the field with a list of these countries, or with a text field if there are none. Keeps the country.
function offerCountries(field, codes) {
  if ((field.dataset.codes ?? "") === codes.join()) {
    return;
  }
  const country = countryIn(field);
  const other = element(codes.length ? "select" : "input");
  for (const { name, value } of field.attributes) {
    other.setAttribute(name, value);
  }
  other.autocomplete = field.getAttribute("autocomplete").replace(/\S+$/, codes.length ? "country" : "country-name");
  other.dataset.codes = codes.join();
  if (codes.length) {
    other.append(new Option(_("Choose…"), ""), ...codes.map((code) => new Option(countryName(code), code)));
    other.value = codes.find((code) => [code, countryName(code)].some((text) => text.toLowerCase() === country.toLowerCase())) ?? "";
  } else {
    other.value = country;
  }
  field.replaceWith(other);
}
