// Translates text as utils/i18n/translation.py does. The server puts the scripts' messages into every page.

import { read, write } from "./storage.js";

const STORAGE_KEY = "bookstore.messages";

const embedded = document.getElementById("messages");
// unavailable.html is a static file, so it uses the messages of the last page that this browser has shown.
const catalogue = embedded ? JSON.parse(embedded.textContent) : (read(STORAGE_KEY) ?? { language: "en", messages: {} });
if (embedded) {
  write(STORAGE_KEY, catalogue);
}
const plurals = new Intl.PluralRules(catalogue.language);

// The language of the page's text. Amounts and dates follow `settings.locale`, which may name another one.
export const { language } = catalogue;

export function _(message, values) {
  return filled(catalogue.messages[message] || message, values);
}

export function pgettext(context, message, values) {
  return filled(catalogue.messages[`${context}\x04${message}`] || message, values);
}

// The placeholder `num` is the count.
export function ngettext(singular, plural, count, values) {
  const form = plurals.select(count) === "one" ? 0 : 1;
  return filled(catalogue.messages[singular]?.[form] || [singular, plural][form], { num: count, ...values });
}

function filled(text, values) {
  return text.replace(/%%|%\((\w+)\)[sd]/g, (match, name) => (name ? values[name] : "%"));
}
