// Connects the rows of an order's diagram (see order_rows.js) with arrows, and gives each event its vector clock.
//
// The stored clocks have one entry per cluster, so they order the events of two leaders that never heard of each other.
// They only say which arrows to draw. The clocks that are shown have one entry per lane, and follow from the arrows.

import { EXECUTOR, QUEUE, VERIFIERS } from "./order_words.js";
import { epochOf, merged, relation } from "./vector_clocks.js";

/**
 * Sets the `clock` of each event, and returns the arrows. An arrow goes `from` one row `to` a later one. It either has
 * `isLog`, because a cluster's log carries the news, or is a message. If a lane passes the message on without an event,
 * that lane is `via`, and the arrow touches it just above the row `bend`. `executorOf(event)` names that lane.
 */
export function connect(rows, executorOf) {
  const arrows = rows.flatMap(recordedArrows).filter(({ from, to }) => rows.indexOf(from) < rows.indexOf(to));
  stamp(rows, arrows);
  for (const [place, to] of rows.entries()) {
    const above = rows.slice(0, place);
    // The latest cause comes first, because its arrow may make those of earlier causes unnecessary.
    for (const cause of above.filter((row) => isCause(row, to)).reverse()) {
      if (relation(cause.clock, to.clock) === "before") continue;
      // If a participant had to respond again, its last response is the one that counted.
      const response = above.findLast((row) => row.repeats === cause) ?? cause;
      // If the relay's receipt of that response has a row, its arrow is not drawn a second time.
      const from = above.find((row) => row.follows === response && row.lane === relay(response, to, executorOf)) ?? response;
      const via = relay(from, to, executorOf);
      // The relay passed the message on before it did or heard anything that the recipient does not know.
      const isNews = (row) => row.lane === via && (row.follows ?? row).stored && !isCause(row.follows ?? row, to);
      arrows.push({ from, to, via, bend: via && (above.slice(above.indexOf(from)).find(isNews) ?? to), isLog: from.host === to.host });
      stamp(rows, arrows);
    }
  }
  return arrows.sort((a, b) => rows.indexOf(a.from) - rows.indexOf(b.from));
}

function recordedArrows(row) {
  const logged = row.finds ?? row.repeats;
  return [
    row.causes && { from: row, to: row.causes },
    row.follows && { from: row.follows, to: row },
    logged && logged.lane !== row.lane && { from: logged, to: row, isLog: true },
  ].filter(Boolean);
}

/** A leader's count is above those of all its predecessors, although it inherits only their decision. */
function isCause(cause, effect) {
  if (!cause.stored || !effect.stored || relation(cause.stored, effect.stored) !== "before") return false;
  return cause.event !== "prepare" || epochOf(cause.stored) === epochOf(effect.stored);
}

/** The verification services reach the queue only through the orchestrator, and the participants only talk to an executor. */
function relay(from, to, executorOf) {
  if (VERIFIERS.includes(from.host)) return to.host === QUEUE ? "orchestrator" : undefined;
  const isDirect = from.event === "received" || from.host === to.host || [from.host, to.host].includes(EXECUTOR);
  return isDirect ? undefined : executorOf(to);
}

/** Runs the vector clock algorithm down the diagram: an arrow merges, and an event ticks. */
function stamp(rows, arrows) {
  const lanes = {};
  // The clock that leaves each row, and each arrow's bend.
  const clocks = new Map();
  for (const row of rows) {
    const bent = arrows.filter(({ bend }) => bend === row);
    for (const { from, via } of bent) lanes[via] = merged(lanes[via], clocks.get(from));
    for (const arrow of bent) clocks.set(arrow, lanes[arrow.via]);
    const heard = arrows.filter(({ to }) => to === row).map((arrow) => clocks.get(arrow.via ? arrow : arrow.from));
    const clock = heard.reduce(merged, { ...lanes[row.lane] });
    if (row.stored) row.clock = Object.assign(clock, { [row.lane]: (clock[row.lane] ?? 0) + 1 });
    lanes[row.lane] = clock;
    clocks.set(row, clock);
  }
}
