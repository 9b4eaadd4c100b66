// Shows the shop's name, its contact details and its legal texts. All of them are inserted as text, never as HTML.

import { $, button, element, link } from "./messages.js";
import { isDefaultShop, settings } from "./settings.js";

const TEXTS = { terms: "Terms and conditions", returns: "Returns", privacy: "Privacy" };

export function showShopDetails() {
  const { name, address, email, phone, texts } = settings;
  const isDefault = isDefaultShop();
  for (const place of document.querySelectorAll("[data-shop-name]")) {
    place.textContent = name;
  }
  $("tagline").textContent = isDefault ? "Good books, sent with care." : "";
  $("shop-address").textContent = address;
  const contacts = [email && link(email, `mailto:${email}`), phone && link(phone, `tel:${phone.replace(/\(0\)|[^\d+]/g, "")}`)];
  $("shop-contact").replaceChildren(...contacts.filter(Boolean));
  const written = Object.keys(TEXTS).filter((key) => texts[key]);
  for (const place of document.querySelectorAll(".text-links")) {
    place.replaceChildren(...written.map(textButton));
  }
  $("footer").hidden = isDefault && !address && !email && !phone && !written.length;
}

// Opens the text in a dialog, so that the form keeps its contents.
function textButton(key) {
  const opener = button(TEXTS[key], () => {
    $("text-heading").textContent = TEXTS[key];
    $("text-body").replaceChildren(...settings.texts[key].split(/\n\s*\n/).map((paragraph) => element("p", "", paragraph)));
    $("text-dialog").showModal();
    $("text-body").scrollTop = 0;
  });
  opener.className = "link-button";
  return opener;
}

$("text-close").addEventListener("click", () => $("text-dialog").close());
