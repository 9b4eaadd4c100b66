// Compares vector clocks. A clock maps each host to a count, and a missing host counts as zero.

const isAtMost = (a, b) => Object.entries(a).every(([host, count]) => count <= (b[host] ?? 0));

/** Returns how the event with clock `a` relates to the one with clock `b`: same, before, after or concurrent. */
export function relation(a, b) {
  if (isAtMost(a, b)) return isAtMost(b, a) ? "same" : "before";
  return isAtMost(b, a) ? "after" : "concurrent";
}

/** Sorts events causally, and renumbers their clocks to count only these events, like orchestrator/status/shiviz.py. */
export function inCausalOrder(events) {
  const renumbered = events.map((event) => {
    const clock = {};
    for (const { host, clock: own } of events) {
      if (own[host] <= (event.clock[host] ?? 0)) clock[host] = (clock[host] ?? 0) + 1;
    }
    return { ...event, clock };
  });
  const sum = ({ clock }) => Object.values(clock).reduce((total, count) => total + count, 0);
  return renumbered.sort((a, b) => sum(a) - sum(b));
}

/** Returns the [cause, effect] pairs between hosts that no other pair implies. `events` are in causal order. */
export function causalPairs(events) {
  const last = {};
  const pairs = [];
  for (const event of events) {
    const known = last[event.host]?.clock ?? {};
    const news = events.filter(({ host, clock }) => host !== event.host && clock[host] === event.clock[host] && clock[host] > (known[host] ?? 0));
    for (const each of news) {
      if (!news.some((other) => relation(each.clock, other.clock) === "before")) pairs.push([each, event]);
    }
    last[event.host] = event;
  }
  return pairs;
}
