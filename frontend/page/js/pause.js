// Tells the customer that the shop has paused online orders. The style sheet hides the checkout while the notice shows.

import { _ } from "./i18n.js";
import { $, write } from "./messages.js";
import { settings } from "./settings.js";

export function showPause() {
  const notice = settings.pauseNotice ?? "";
  write($("pause"), notice);
  write($("pause-hint"), notice && _("You cannot order at the moment. Your basket is kept in this browser, but its books are not reserved."));
  write($("bar-action"), notice || settings.live ? _("View basket") : _("Check out"));
}
