// The dialog with an order's event history: its commit attempts, and its events as a space-time diagram and as a list.

import { orderName } from "./frames.js";
import { orderDiagram } from "./order_rows.js";
import { STEPS } from "./order_words.js";
import { byId, make, setText } from "./page.js";
import { saved } from "./saved.js";
import { spaceTimeDiagram } from "./space_time.js";

const VOTES = { commit: "✓ yes", abort: "✕ no", busy: "busy, retry" };
const MISSING_VOTES = { "under way": "not yet", unknown: "unknown" };
const REFRESH_MS = 1000;
let view = null;

export function showOrderHistory(orderId) {
  view = { orderId, shown: "", selection: {} };
  setText(byId("order-history-heading"), `Order ${orderName(orderId)}`);
  byId("order-history-body").replaceChildren(make("p", {}, "Loading the event history…"));
  byId("order-history").showModal();
  refresh(view);
}

async function get(path) {
  try {
    const response = await fetch(path);
    return response.ok ? await response.json() : null;
  } catch {
    return null;
  }
}

/** Returns the order's stored `trace` and its `recorded` events. Either is missing if it is unavailable. */
export async function loadOrder(orderId) {
  if (saved) return saved.orders[orderId] ?? {};
  // The recording is fetched second, so that it covers the events of the trace.
  const trace = await get(`orders/${orderId}`);
  return { trace, recorded: trace && (await get(`orders/${orderId}/recorded`))?.events };
}

/** Polls while the dialog is open. Even a completed order gets new rows, for example when a stale leader resumes. */
async function refresh(own) {
  const isOpen = () => view === own && byId("order-history").open;
  if (!isOpen()) return;
  const { trace, recorded } = await loadOrder(own.orderId);
  if (!isOpen()) return;
  // The lab keeps only the latest orders' recordings, so the open dialog keeps its own.
  if (recorded?.length) own.recorded = recorded;
  const data = JSON.stringify([trace, own.recorded]);
  if (trace && data !== own.shown) {
    own.shown = data;
    setText(byId("order-history-heading"), `Order ${orderName(own.orderId, trace.orderNumber)}`);
    replaceBody(render(trace, own.recorded ?? [], own.selection));
  } else if (!own.shown) replaceBody([make("p", {}, saved ? "This order's event history was not saved." : "The event history is temporarily unavailable. Retrying…")]);
  if (!saved) setTimeout(() => refresh(own), REFRESH_MS);
}

/** Keeps the reader's place: the focus, the horizontal scroll position, and whether the list is open. */
function replaceBody(children) {
  const [focused, left, isListOpen] = [document.activeElement.id, byId("order-scroll")?.scrollLeft, byId("order-list")?.open];
  byId("order-history-body").replaceChildren(...children);
  if (left) byId("order-scroll").scrollLeft = left;
  if (isListOpen) byId("order-list").open = true;
  if (focused) byId(focused)?.focus({ preventScroll: true });
}

function render(trace, recorded, selection) {
  const diagram = orderDiagram(trace, recorded);
  // The trace calls an attempt "attempt EPOCH.NUMBER".
  const reworded = (text) => text.replace(/attempt (\d+)\.(\d+)/, (_, epoch, number) => `the ${diagram.nameOf({ epoch: Number(epoch), number: Number(number) })}`);
  const sentences = [
    ...trace.reasons.map((reason) => reason.message),
    ...trace.pending.map((step) => `Still to happen: ${reworded(step)}.`),
    ...trace.missing.map((part) => `${part.part} did not respond.`),
  ];
  const hints = [
    "Time runs down. A clock has one entry for each lane, from left to right, and counts only the events shown. An arrow is a message. It touches a lane in between only at a small dot, where that process passes the clock on without an event. A dashed arrow goes through a cluster's log. Raft's own messages are left out.",
    `Verification: ${Object.entries(STEPS).map(([letter, words]) => `${letter}: ${words}.`).join(" ")}`,
    ...(recorded.length ? [] : ["The lab has no recording of this order, so the diagram cannot show faults, repeated messages, or which node of a cluster acted."]),
    // The recording names the executors, although no service stores them.
    ...trace.unrecorded.filter((what) => !(what.startsWith("which executor") && diagram.attempts.some((attempt) => attempt.leader))).map((what) => `No service has stored ${reworded(what)}.`),
  ];
  return [
    make("p", {}, make("strong", {}, trace.status), trace.confirmationCode ? `, confirmed as ${trace.confirmationCode}` : ""),
    ...sentences.map((sentence) => make("p", {}, sentence)),
    ...(diagram.attempts.length ? [attemptsTable(diagram)] : []),
    ...spaceTimeDiagram(diagram, selection),
    ...hints.map((hint) => make("p", { class: "hint" }, hint)),
    make("details", { id: "order-list" },
      make("summary", { id: "order-list-summary" }, "The same as a list, with vector clocks"),
      make("ol", {}, ...diagram.rows.map(listItem))),
    make("p", { class: "live-only" }, make("a", { id: "order-shiviz", href: `orders/${trace.orderId}?format=shiviz`, download: `${trace.orderId}.log` }, "Save the stored events for ShiViz")),
  ];
}

function listItem({ lane, event, text, clock }) {
  if (!clock) return make("li", {}, text);
  return make("li", {}, `${lane}: ${event} (${text}) `, make("code", {}, Object.entries(clock).map((entry) => entry.join(" ")).join(", ")));
}

function attemptsTable({ attempts, nameOf }) {
  const voters = [...new Set(attempts.flatMap((attempt) => Object.keys(attempt.votes)))].sort();
  const row = (attempt) =>
    make("tr", {},
      make("th", { scope: "row" }, nameOf(attempt), attempt.leader ? `, led by ${attempt.leader}` : ""),
      ...voters.map((name) => make("td", {}, VOTES[attempt.votes[name]] ?? MISSING_VOTES[attempt.state] ?? "no vote")),
      make("td", {}, attempt.state));
  return make("table", { class: "order-attempts" },
    make("thead", {}, make("tr", {}, ...["Two-phase commit", ...voters.map((name) => `Vote of ${name}`), "Outcome"].map((text) => make("th", { scope: "col" }, text)))),
    make("tbody", {}, ...attempts.map(row)));
}
