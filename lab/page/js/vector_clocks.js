// Compares vector clocks. A clock maps each host to a count, and a missing host counts as zero.

const isAtMost = (a, b) => Object.entries(a).every(([host, count]) => count <= (b[host] ?? 0));

/** Returns how the event with clock `a` relates to the one with clock `b`: same, before, after or concurrent. */
export function relation(a, b) {
  if (isAtMost(a, b)) return isAtMost(b, a) ? "same" : "before";
  return isAtMost(b, a) ? "after" : "concurrent";
}

export const merged = (a = {}, b = {}) => ({ ...a, ...Object.fromEntries(Object.entries(b).filter(([name, count]) => count > (a[name] ?? 0))) });

// In stored clocks and in messages, the executors share one entry, in which each leader counts from its term times this
// number (order_executor/order_clock.py).
const COUNTS_PER_EPOCH = 2 ** 20;

/** Returns the term of the latest executor that a stored clock has heard of. */
export const epochOf = (stored) => Math.floor((stored.order_executor ?? 0) / COUNTS_PER_EPOCH);

/** Returns the clock of a leader's message, with the leader's own count in place of the executors' shared entry. */
export const withOwnCount = (stored, leader) =>
  Object.fromEntries(Object.entries(stored).map(([host, count]) => (host === "order_executor" ? [leader, count % COUNTS_PER_EPOCH] : [host, count])));
