// Turns the recorded faults and leader changes into rows of an order's diagram (see order_rows.js).

import { HOSTS, hostOf } from "./order_words.js";
import { pointsOf } from "./points.js";

const CRASH = { mark: "crash", begins: "crashes" };
const PAUSE = { mark: "pause", begins: "is paused", ends: "resumes" };
const FAULTS = {
  kill: CRASH,
  down: CRASH,
  "die-at": CRASH,
  pause: PAUSE,
  "pause-at": PAUSE,
  cut: { mark: "fault", begins: "is partitioned", ends: "is no longer partitioned" },
  deafen: { mark: "fault", begins: "is behind a one-way partition", ends: "is no longer partitioned" },
  slow: { mark: "fault", begins: "has a slow network", ends: "has a normal network again" },
  disk: { mark: "fault", begins: "has a slow disk", ends: "has a normal disk again" },
  bug: { mark: "fault", begins: "has a bug", ends: "has no bug any more" },
};
// The lab did not cause these conditions. An example is a container that was paused with Docker.
const CONDITIONS = {
  silent: { mark: "pause", begins: "has stopped responding", ends: "responds again", endedBy: "heard again" },
  "disk full": { mark: "fault", begins: "has a full disk", ends: "has disk space again", endedBy: "disk has space" },
};

/** A row that begins a fault has `isOutage`, and `end` is the row that ends the fault, if there is one. */
export function faultRows(recorded) {
  const rows = [];
  const outages = new Map();
  for (const event of recorded) {
    const { node, what, fields = {} } = event;
    const host = hostOf(node);
    if (!HOSTS.includes(host)) continue;
    const add = (mark, words) => rows[rows.push({ place: event.number, atMs: event.at_ms, host, node, mark, text: `${node} ${words}` }) - 1];
    const end = (words, mark = "recovery") => {
      const row = add(mark, words);
      if (outages.has(node)) outages.get(node).end = row;
      outages.delete(node);
      return row;
    };
    // A crash also ends a pause or a partition.
    const begin = (fault, words) => outages.set(node, Object.assign(end(words, fault.mark), { isOutage: true, fault }));
    const outage = outages.get(node);
    const isDown = outage?.fault === CRASH;

    if (what === "fault began" && fields.fault in FAULTS) {
      const fault = FAULTS[fields.fault];
      const point = pointsOf(node).find(([label]) => label === fields.point)?.[1];
      const words = point ? `${fault.begins} ${point}` : fault.begins;
      if (!isDown) begin(fault, words);
    } else if (what === "exited" && !isDown) begin(CRASH, fields.preparing ? "is stopped, to install a fault" : "exits");
    else if (what === "started") end("restarts");
    else if (what in CONDITIONS && !isDown) begin(CONDITIONS[what], CONDITIONS[what].begins);
    else if (outage && !isDown && what === (outage.fault.endedBy ?? "fault ended")) end(outage.fault.ends);
    else if (what === "epoch raised") add("leader", `leads, and raises the epoch to ${fields.epoch}`);
    else if (event.kind === "state") add("leader", `becomes the leader in term ${event.term}`);
  }
  return rows;
}
