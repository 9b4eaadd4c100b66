// Lists the faults and changes of role, and shows the fields of one event.

import { describe, fieldsWithOrderNumber, fateOf, number } from "./events.js";
import { contentOf, termAt } from "./frames.js";
import { announce, byId, make, momentOf, setData, setRows, setText } from "./page.js";
import { recording } from "./recording.js";
import { withOwnCount } from "./vector_clocks.js";

// The list has this many milestones up to the shown event, and as many after it.
const LISTED = 40;
const STATE_FIELDS = ["role", "term", "voted_for", "leader", "commit_index", "last_index", "match_index", "timeout_ms"];
let latest = null;
let detailed = null;

export function drawEvents(frame) {
  const { milestones } = recording;
  const past = milestones.findLastIndex((entry) => entry.event.number <= frame.number) + 1;
  const listed = milestones.slice(Math.max(0, past - LISTED), past + LISTED).reverse();
  const list = byId("events");
  byId("no-events").hidden = listed.length > 0;
  setRows(list, listed, (entry) => entry.event.number, eventRow, (row, entry) => setData(row, { future: entry.event.number > frame.number, shown: entry.event.number === frame.number }));
  if (latest !== milestones[past - 1]) {
    latest = milestones[past - 1];
    const row = list.children[listed.indexOf(latest)] ?? list.lastChild;
    if (row) list.scrollTop = row.offsetTop - Math.max(0, list.clientHeight - row.offsetHeight) / 2;
    if (latest && recording.mode === "live") announce(describe(latest));
  }
  drawDetails(recording.mode === "live" ? null : stepAt(recording.place));
}

// A new layout moves the rows, so the list scrolls to the latest event again.
addEventListener("resize", () => {
  latest = null;
  if (recording.shown) drawEvents(recording.shown.frame);
});

/** Slow motion also passes events that it does not follow. The details stay on the last one that it does follow. */
function stepAt(place) {
  while (recording.mode === "slow" && place > 0 && !recording.isFollowed(recording.entries[place])) place -= 1;
  return recording.entries[place];
}

const eventRow = (entry) =>
  make("li", { class: entry.event.what?.startsWith("fault") ? "fault" : entry.event.role === "leader" && "won" },
    make("button", { type: "button", click: () => recording.showAt(entry.event.number) },
      make("time", {}, momentOf(entry.frame)), " ", make("span", {}, describe(entry))));

/** Shows an entry's sentence and fields, or the instructions if `entry` is null. */
export function drawDetails(entry) {
  if (entry === detailed) return;
  detailed = entry;
  byId("no-details").hidden = Boolean(entry);
  setText(byId("sentence"), entry ? describe(entry) : "");
  setText(byId("fate"), entry ? fateText(entry.departure ?? entry) : "");
  byId("fields").replaceChildren(...(entry ? [...contentsOf(entry), ...fieldsOf(entry)] : []).map(([name, value]) => make("div", {}, make("dt", {}, name), make("dd", {}, valueText(value)))));
  if (entry && recording.mode === "paused") announce(describe(entry));
}

function fateText(entry) {
  if (entry.event.kind !== "sent") return "";
  if (entry.event.message === "Probe") return "Refused.";
  if (entry.arrival && !entry.event.at_ms) return "Delivered.";
  if (entry.arrival) return `Delivered after ${number(Math.round(10 * (entry.arrival.event.at_ms - entry.event.at_ms)) / 10)} ms.`;
  return fateOf(entry, recording.newest.frame.at_ms) === "lost" ? "Lost: it has not arrived." : "Still travelling.";
}

/** Returns what the entries contain that a message carries, or that a node has just appended. */
function contentsOf({ event, before, frame }) {
  const node = frame.nodes[event.node];
  const isAppend = event.kind === "state" && before?.role && (before.last_index !== node.last_index || termAt(before, node.last_index) !== termAt(node, node.last_index));
  const entries = isAppend ? [[node.last_index, termAt(node, node.last_index)]] : event.fields?.entries ?? event.fields?.contents ?? [];
  return entries.map(([index, term]) => [`entry ${index}`, contentOf(frame, event.node, index, term)]).filter(([, content]) => content);
}

function fieldsOf({ event, frame }) {
  if (["entries created", "standing"].includes(event.what)) return [];
  if (event.engine === "bully") return [["role", event.role], ["epoch", event.term], ["leader", event.leader ?? ""]];
  if (event.kind === "state") return STATE_FIELDS.map((name) => [name, frame.nodes[event.node][name]]);
  const sender = event.kind === "sent" ? event.node : event.peer ?? "order_executor";
  return Object.entries(fieldsWithOrderNumber({ event, frame })).map(([name, value]) => [name, name === "clock" ? withOwnCount(value, sender) : value]);
}

function valueText(value) {
  if (typeof value !== "object") return value === "" ? "none" : String(value);
  const items = Array.isArray(value)
    ? value.map((item) => (Array.isArray(item) ? `${item[0]} (term ${item[1]})` : item))
    : Object.entries(value).map(([name, figure]) => `${name} ${figure}`);
  return items.join(", ") || "none";
}
