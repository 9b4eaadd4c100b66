// Keeps the latest events with their frames, and decides which frame is shown. This module does not touch the DOM.

import { levelOf, MILESTONE, REPLICATION } from "./events.js";
import { apply, clusterOf, emptyFrame } from "./frames.js";
import { hurry, schedule } from "./slow_motion.js";

// An idle bookstore records this many events in about five minutes.
export const EVENTS_MAX = 80_000;
const DROPPED_AT_ONCE = 4_000;
// However long the teacher talks, this many events stay after the held event, and on each side of the shown one.
const KEPT_AFTER_HELD = 40_000;
const KEPT_AROUND_SHOWN = 12_000;
const LIVE_INTERVAL_MS = 100;
const SLOW_INTERVAL_MS = 30;
// `playTo` takes at most the sum of these.
const HURRIED_MS = 1_500;
const UNHURRIED_MS = 5_000;

export class Recording {
  /**
   * Each entry is { event, frame, previous, before, level }: `frame` follows the event, `previous` precedes it, and
   * `before` is the event's node in `previous`.
   * The entry of a sent message has its `arrival`, and that of a received one its `departure`, if they are known.
   */
  entries = [];
  /** The entries of faults, changes of role and the like. */
  milestones = [];
  /** "live", "paused" or "slow". */
  mode = "live";
  /** The entry that is shown. */
  shown = null;
  /** Steps and slow motion follow the events up to this level of detail, in this cluster ("" for all). */
  level = REPLICATION;
  cluster = "";
  slowness = 10;
  /** In slow motion, the result of `schedule`. */
  times = null;
  #isSaved = false;
  #held = null;
  #listeners = [];
  #timer = null;

  get newest() {
    return this.entries.at(-1);
  }

  /** `listener` is called with each frame that is drawn. */
  onFrame(listener) {
    this.#listeners.push(listener);
  }

  add(events) {
    for (const event of events) this.#append(event);
    while (this.entries.length > EVENTS_MAX) this.#drop();
    if (this.mode === "live") this.#timer ??= setTimeout(() => this.goLive(), LIVE_INTERVAL_MS);
  }

  /** Loads a saved recording (saved.js). It has no present, so going live pauses at its end. */
  load(stretches) {
    this.#isSaved = true;
    for (const { frame, events } of stretches) events.forEach((event, place) => this.#append(event, place ? undefined : frame));
    // A recording that begins with the page has not seen its nodes at first.
    const nodeCount = ({ frame }) => Object.values(frame.nodes).filter((node) => node.role).length;
    this.showAt(this.entries.find((entry) => nodeCount(entry) === nodeCount(this.newest)).event.number);
  }

  /** Starts a new recording. */
  clear() {
    this.entries = [];
    this.milestones = [];
    this.goLive();
  }

  /** Keeps the events from this number on from being dropped. `null` releases them. */
  hold(fromNumber) {
    this.#held = fromNumber;
  }

  /** Returns the position in `entries` of the last event up to this number, or 0 if there is none. */
  placeOf(number) {
    let [low, high] = [0, this.entries.length - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.entries[middle].event.number <= number) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  get place() {
    return this.placeOf(this.shown?.event.number);
  }

  isFollowed(entry, cluster = this.cluster) {
    if (entry.level > this.level) return false;
    const names = [entry.event.node, entry.event.peer, entry.arrival?.event.node];
    // In the model checker, everything concerns its one cluster.
    return !cluster || cluster === "leader" || names.some((name) => name && clusterOf(name) === cluster);
  }

  goLive() {
    this.#enter(this.#isSaved ? "paused" : "live");
    this.#show(this.newest);
  }

  /** Pauses at the event with this number. */
  showAt(number) {
    this.#enter("paused");
    this.#show(this.entries[this.placeOf(number)]);
  }

  /** Pauses at the next (direction 1) or previous (-1) followed event, if there is one. */
  step(direction) {
    let place = this.place + direction;
    while (this.entries[place] && !this.isFollowed(this.entries[place])) place += direction;
    this.showAt((this.entries[place] ?? this.shown)?.event.number);
  }

  /** Plays from the shown event to this one within a few seconds, then pauses. */
  playTo(number) {
    const entries = this.entries.slice(this.place, this.placeOf(number) + 1);
    if (entries.length < 2) return this.showAt(number);
    const cluster = clusterOf(entries.at(-1).event.node);
    const times = schedule(entries, this.slowness, (entry) => this.isFollowed(entry, cluster));
    this.#play(hurry(times, HURRIED_MS, UNHURRIED_MS), () => this.showAt(number));
  }

  /** Plays from the shown event to the end of the recording so far, then goes live. */
  replay() {
    const entries = this.entries.slice(this.place);
    if (entries.length) this.#play(schedule(entries, this.slowness, (entry) => this.isFollowed(entry)), () => this.goLive());
  }

  #play(times, finish) {
    this.#enter("slow");
    this.times = times;
    const entries = [...times.keys()];
    const began = performance.now();
    let place = 0;
    const tick = () => {
      const now = performance.now() - began;
      while (place + 1 < entries.length && times.get(entries[place + 1]) <= now) place += 1;
      const [entry, next] = [entries[place], entries[place + 1]];
      if (!next) return finish();
      this.#timer = setTimeout(tick, SLOW_INTERVAL_MS);
      // The recording's clock also runs between two events, so that the election timers run down smoothly.
      const share = (now - times.get(entry)) / (times.get(next) - times.get(entry));
      this.#show(entry, share * (next.frame.at_ms - entry.frame.at_ms));
    };
    tick();
  }

  #enter(mode) {
    clearTimeout(this.#timer);
    this.#timer = this.times = null;
    this.mode = this.entries.length ? mode : "live";
  }

  #show(entry, laterMs = 0) {
    this.shown = entry;
    const frame = entry ? { ...entry.frame, at_ms: entry.frame.at_ms + laterMs } : emptyFrame();
    // If a listener moves on to another entry, the remaining listeners must not draw this frame over that one.
    for (const listener of this.#listeners) if (this.shown === entry) listener(frame);
  }

  #append(event, previous = this.newest?.frame ?? emptyFrame()) {
    const frame = apply(previous, event);
    const before = previous.nodes[event.node];
    const entry = { event, frame, previous, before, level: levelOf(event, before, frame.nodes[event.node]), arrival: null, departure: null };
    const departure = event.sent && this.entries[this.placeOf(event.sent)];
    if (departure && departure.event.number === event.sent) {
      Object.assign(entry, { departure, level: departure.level });
      departure.arrival = entry;
    }
    this.entries.push(entry);
    if (entry.level === MILESTONE) this.milestones.push(entry);
  }

  /** Drops the oldest entries that nobody looks at. Each entry has its own frame, so a gap does no harm. */
  #drop() {
    const held = this.#held === null ? -Infinity : this.placeOf(this.#held);
    const shown = this.mode === "live" ? -Infinity : this.place;
    const isKept = (place) => (place >= held && place < held + KEPT_AFTER_HELD) || Math.abs(place - shown) < KEPT_AROUND_SHOWN;
    let dropped = 0;
    this.entries = this.entries.filter((_, place) => isKept(place) || ++dropped > DROPPED_AT_ONCE);
    this.milestones = this.entries.filter((entry) => entry.level === MILESTONE);
  }
}

export const recording = new Recording();
