// Links the shop's legal texts from the checkout.

import { link } from "./messages.js";
import { settings } from "./settings.js";

const TEXTS = { terms: "Terms and conditions", returns: "Returns", privacy: "Privacy" };

export function showShopDetails() {
  const written = Object.keys(TEXTS).filter((key) => settings.texts[key]);
  document.querySelector(".text-links")?.replaceChildren(...written.map((key) => link(TEXTS[key], `/info/${key}`)));
}
