// Decides when slow motion shows each event. This module does not touch the DOM.
//
// A message takes about a millisecond, and an election timer several hundred. No single speed shows both. So the
// recording's clock runs at a fixed fraction of real time, and slows down further while a followed message travels.

// A followed message is on the screen for as long as this much of the recording otherwise takes.
export const TRAVEL_MS = 70;
// A longer pause between two events is a gap in the recording, or a bookstore in which nothing happens.
const PAUSE_MS_MAX = 1000;

/** Returns a Map from each entry to the time at which it is shown, in milliseconds from the first. The order is kept. */
export function schedule(entries, slowness, isFollowed) {
  const times = new Map();
  let time = 0;
  let clock = entries[0].frame.at_ms;
  for (const entry of entries) {
    time += Math.min(entry.frame.at_ms - clock, PAUSE_MS_MAX) * slowness;
    clock = entry.frame.at_ms;
    if (times.has(entry.departure) && isFollowed(entry)) time = Math.max(time, times.get(entry.departure) + TRAVEL_MS * slowness);
    times.set(entry, time);
  }
  return times;
}

/** Keeps the pace of the schedule's last `endMs`, and squeezes everything before into at most `startMs`. */
export function hurry(times, startMs, endMs) {
  const turn = [...times.values()].at(-1) - endMs;
  if (turn <= startMs) return times;
  return new Map([...times].map(([entry, time]) => [entry, time < turn ? (time / turn) * startMs : time - turn + startMs]));
}
