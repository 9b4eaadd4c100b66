// Draws a cluster's logs over a common window of log indices.

import { number } from "./events.js";
import { contentOf, termAt } from "./frames.js";
import { byId, make, setData, setText } from "./page.js";

const COLUMNS = 10;
// A split window shows this many entries around the point where the logs part, then a gap, then the newest entries.
const OLDER_COLUMNS = 5;
// A repaired log keeps the window on the repair for this time.
const REPAIR_SHOWN_MS = 4000;
const GAP = -1;

const cells = (tag, attributes) => Array.from({ length: COLUMNS }, () => make(tag, attributes));

export const logTable = (cluster, names) =>
  make("table", { class: "logs", id: `${cluster}-logs` },
    make("caption"),
    make("thead", {}, make("tr", {}, make("td"), ...cells("th", { scope: "col" }),
      make("th", { scope: "col", class: "commit" }, "commit index"), make("th", { scope: "col", class: "lag" }, "lag"))),
    make("tbody", {}, ...names.map((name) =>
      make("tr", { id: `${name}-log` }, make("th", { scope: "row" }, name.at(-1)), ...cells("td", {}), make("td", { class: "commit" }), make("td", { class: "lag" })))),
    make("tfoot", {}, make("tr", {}, make("td", { colspan: COLUMNS + 3 }))));

/** `nodes` maps the names of the nodes that have been seen to their states. */
export function drawLogs(cluster, names, nodes, frame) {
  const table = byId(`${cluster}-logs`);
  const logs = [...nodes.values()].filter((node) => node.last_index);
  // Bully and etcd have no log.
  table.hidden = !logs.length;
  if (!logs.length) return;
  // The most up-to-date log, as Raft's voters compare them (paper, section 5.4.1).
  const [best] = [...logs].sort((a, b) => termAt(b, b.last_index) - termAt(a, a.last_index) || b.last_index - a.last_index);
  const leader = logs.find((node) => node.role === "leader" && isActive(node) && logs.every((other) => other.term <= node.term));
  const indices = windowOf(logs, best, frame);
  const gap = indices.indexOf(GAP);
  const parts = gap < 0 ? [indices] : [indices.slice(0, gap), indices.slice(gap + 1)];
  setText(table.caption, `Log indices ${parts.map((part) => `${number(part[0])}–${number(part.at(-1))}`).join(" and ")}`);
  indices.forEach((index, place) =>
    setText(table.tHead.rows[0].cells[place + 1], index === GAP ? "…" : index < 100 ? String(index) : `’${String(index).slice(-2)}`));
  setText(table.tFoot.rows[0].cells[0], entryText(names[0], best.last_index, termAt(best, best.last_index), frame));
  for (const name of names) {
    const node = nodes.get(name);
    const row = byId(`${name}-log`);
    setData(row, { condition: node?.condition ?? "silent" });
    indices.forEach((index, place) => drawEntry(row.cells[place + 1], name, index, best, frame));
    setText(row.cells[COLUMNS + 1], node?.role ? number(node.commit_index) : "");
    // The lag counts the current leader's entries that a follower lacks.
    const lag = leader && node?.role && node.role !== "leader" ? leader.last_index + 1 - firstDifference(node, leader) : 0;
    setText(row.cells[COLUMNS + 2], lag > 0 ? number(lag) : "");
  }
}

const isActive = (node) => node.condition !== "down" && node.condition !== "silent";
const isRepaired = (node, frame) => frame.at_ms - node.truncated?.at_ms < REPAIR_SHOWN_MS;

const entryText = (name, index, term, frame) => `Entry ${number(index)} · ${contentOf(frame, name, index, term) ?? "content not recorded"}`;

function drawEntry(cell, name, index, best, frame) {
  const node = frame.nodes[name];
  const term = node ? termAt(node, index) : null;
  const wasReplaced = term && isRepaired(node, frame) && index >= node.truncated.first_index && index <= node.truncated.last_index;
  setText(cell, term === null ? "" : String(term || "·"));
  const title = term ? entryText(name, index, term, frame) : "";
  if (cell.title !== title) cell.title = title;
  setData(cell, {
    // The projector view has room for the first command's name, if it is broken into words.
    command: (term && contentOf(frame, name, index, term)?.split(/[:;]/)[0].replace(/([a-z])([A-Z])/g, "$1 $2")) || "",
    entry: term === null ? "" : index <= node.commit_index ? "committed" : conflicts(node, best, index) ? "conflicting" : "uncommitted",
    colour: term ? term % 6 : "",
    repaired: Boolean(wasReplaced),
  });
}

function conflicts(node, best, index) {
  const [own, other] = [termAt(node, index), termAt(best, index)];
  return Boolean(own && other) && own !== other;
}

/** Returns the indices to show. If the logs part before the newest entries, the window is split to show both places. */
function windowOf(logs, best, frame) {
  const range = (first, length) => Array.from({ length }, (_, place) => first + place);
  const newest = Math.max(COLUMNS, ...logs.map((node) => node.last_index));
  const parting = Math.min(...logs.map((node) => (isRepaired(node, frame) ? node.truncated.first_index : firstDifference(node, best))));
  const first = Math.max(1, parting - 2);
  if (first > newest - COLUMNS) return range(newest - COLUMNS + 1, COLUMNS);
  const newer = COLUMNS - OLDER_COLUMNS - 1;
  return [...range(first, OLDER_COLUMNS), GAP, ...range(newest - newer + 1, newer)];
}

/** Returns the first index at which the node lacks the best log's entry. Two logs can only part where a term begins. */
function firstDifference(node, best) {
  const beginnings = [...node.terms, ...best.terms].map(([first]) => first);
  return Math.min(node.last_index + 1, best.last_index + 1, ...beginnings.filter((index) => conflicts(node, best, index)));
}
