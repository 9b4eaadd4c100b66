// Reloads a page that could not be shown, as soon as the shop responds again.

import { _, language } from "./i18n.js";
import { timeout } from "./timeout.js";

const INTERVAL_MS = 2_000;
const TIMEOUT_MS = 15_000;

document.documentElement.lang = language;
document.title = document.querySelector("h1").textContent = _("The shop is temporarily unavailable");
document.querySelector("main p").textContent = _(
  "Your basket and your orders are safe. This page reloads when the shop is back. If you have just sent a form, please send it again then.",
);

async function probe() {
  const response = await fetch(location.href, { method: "HEAD", cache: "no-store", signal: timeout(TIMEOUT_MS) }).catch(() => null);
  if (response && response.status < 500 && response.status !== 429) {
    location.reload();
  } else {
    setTimeout(probe, INTERVAL_MS);
  }
}

setTimeout(probe, INTERVAL_MS);
