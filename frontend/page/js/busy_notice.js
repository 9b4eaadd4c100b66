// Tells the customer that the shop is too busy to take the order, and counts down to the next attempt.

import { _, ngettext } from "./i18n.js";
import { $, button, element } from "./messages.js";

// An order must not be placed long after its customer has walked away.
const PATIENCE_MS = 10 * 60_000;
const TICK_MS = 250;

export class BusyNotice {
  #giveUpAt = Date.now() + PATIENCE_MS;
  #isUnchanged;
  #countdown = element("p");
  #stop = button(_("Stop waiting"), () => (this.#stop.disabled = true));

  // `isUnchanged` returns whether the form and the basket still show the order that is waiting.
  constructor(isUnchanged) {
    this.#isUnchanged = isUnchanged;
    // A screen reader announces the notice once, and not every second.
    this.#countdown.setAttribute("aria-hidden", "true");
  }

  // Resolves with true after `seconds`, or with false as soon as the order should not be sent again.
  async wait(seconds) {
    const retryAt = Date.now() + seconds * 1_000;
    while (this.#isWanted()) {
      const leftS = Math.ceil((retryAt - Date.now()) / 1_000);
      if (leftS <= 0) {
        // A request in flight cannot be stopped.
        this.#show(_("Placing your order…"), { canStop: false });
        return true;
      }
      this.#show(ngettext("Next attempt in %(num)d second.", "Next attempt in %(num)d seconds.", leftS), { canStop: true });
      await new Promise((resolve) => setTimeout(resolve, TICK_MS));
    }
    return false;
  }

  #isWanted() {
    return !this.#stop.disabled && Date.now() < this.#giveUpAt && this.#isUnchanged();
  }

  #show(text, { canStop }) {
    this.#countdown.textContent = text;
    this.#stop.style.visibility = canStop ? "" : "hidden";
    if (this.#countdown.isConnected) {
      return;
    }
    const heading = element("strong", "", _("The shop is very busy"));
    const advice = element("p", "", _("Your order has not been placed yet. Keep this page open, and we will try again for you."));
    const box = element("div", "alert waiting", heading, advice, this.#countdown, this.#stop);
    box.dataset.cy = "alert-busy";
    $("progress").replaceChildren(box);
    box.scrollIntoView({ block: "nearest" });
  }
}
