// Tells the customer that the shop has paused online orders. The style sheet hides the checkout while the notice shows.

import { $ } from "./messages.js";
import { settings } from "./settings.js";

export function showPause() {
  const notice = settings.pauseNotice ?? "";
  $("pause").textContent = notice;
  $("pause-hint").textContent = notice && "You cannot order at the moment. Your basket is kept in this browser, but its books are not reserved.";
  $("pause-hint").hidden = !notice;
  $("bar-action").textContent = notice ? "View basket" : "Check out";
}
