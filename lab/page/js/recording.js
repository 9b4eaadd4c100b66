// Records the last two minutes of events, for pausing, rewinding and slow-motion replay.

import { byId } from "./page.js";

const KEPT_MS = 120_000;
const REPLAYED_MS = 10_000;
const SLOWNESS = 8;

export class Recording {
  #show;
  // The state of all parts before the first entry of `#changes`.
  #before = {};
  #changes = [];
  // The time at which the view was paused, or 0 while the view is live.
  #pausedAt = 0;
  // The time that the paused view shows.
  #moment = 0;
  #replays = 0;

  constructor(show) {
    this.#show = show;
  }

  get state() {
    if (this.#replays) return `Slow motion, ${SLOWNESS} times slower.`;
    if (!this.#pausedAt) return "Live.";
    const secondsBack = Math.round((this.#pausedAt - this.#moment) / 1000);
    return secondsBack ? `Paused, ${secondsBack} s back. The bookstore keeps running.` : "Paused. The bookstore keeps running.";
  }

  add(parts) {
    const now = Date.now();
    const last = this.#changes.at(-1);
    // While paused, keep two minutes on each side of the pause, and merge all later changes into one.
    if (this.#pausedAt && last?.at > this.#pausedAt + KEPT_MS) last.parts = { ...last.parts, ...parts };
    else this.#changes.push({ at: now, parts });
    const oldest = (this.#pausedAt || now) - KEPT_MS;
    while (this.#changes[0].at < oldest) Object.assign(this.#before, this.#changes.shift().parts);
    if (!this.#pausedAt && !this.#replays) this.#show(parts);
  }

  pause(isPaused) {
    this.#pausedAt = this.#moment = isPaused ? Date.now() : 0;
    this.#replays = 0;
    byId("pause").ariaPressed = String(isPaused);
    byId("moment").value = 0;
    if (!isPaused) this.#show(this.#at(Infinity));
  }

  /** Pauses the view and rewinds it by `seconds`, at most to the start of the recording. */
  goBack(seconds) {
    if (!this.#pausedAt) this.pause(true);
    this.#moment = Math.max(this.#pausedAt - seconds * 1000, (this.#changes[0]?.at ?? 0) + 1);
    byId("moment").value = -seconds;
    this.#show(this.#at(this.#moment));
  }

  /** Replays in slow motion from the rewound moment (by default, ten seconds ago), then returns to the live view. */
  async replay() {
    const from = this.#moment < this.#pausedAt ? this.#moment : Date.now() - REPLAYED_MS;
    const changes = this.#changes.filter((change) => change.at >= from);
    this.pause(false);
    this.#replays = from;
    this.#show(this.#at(from));
    let at = from;
    for (const change of changes) {
      await new Promise((resolve) => setTimeout(resolve, (change.at - at) * SLOWNESS));
      if (this.#replays !== from) return;
      this.#show(change.parts);
      at = change.at;
    }
    this.pause(false);
  }

  #at(time) {
    let parts = { ...this.#before };
    for (const change of this.#changes) {
      // A part that did not exist at `time` is shown with its first value.
      parts = change.at < time ? { ...parts, ...change.parts } : { ...change.parts, ...parts };
    }
    return parts;
  }
}
