// An order's event history: its commit attempts with votes and decisions, and its events with vector clocks.

import { byId, make, setText } from "./page.js";
import { spaceTimeDiagram } from "./space_time.js";

const VOTES = { commit: "✓ yes", abort: "✕ no", busy: "busy, retry" };
const REFRESH_MS = 1000;
let chosen = null;

export function showOrderHistory(orderId) {
  chosen = orderId;
  setText(byId("order-history-heading"), `Order ${orderId.slice(0, 8)}`);
  byId("order-history-body").replaceChildren(make("p", {}, "Loading the event history…"));
  byId("order-history").showModal();
  refresh(orderId, "");
}

byId("order-history").addEventListener("close", () => (chosen = null));

/** Polls until the order has completed. */
async function refresh(orderId, shown) {
  const response = await fetch(`orders/${orderId}`).catch(() => null);
  const text = response ? await response.text() : "";
  if (chosen !== orderId) return;
  if (response?.ok && text !== shown) byId("order-history-body").replaceChildren(...render(JSON.parse(text)));
  if (!response?.ok && !shown) byId("order-history-body").replaceChildren(make("p", {}, "The event history is temporarily unavailable. Retrying…"));
  if (!response?.ok || !JSON.parse(text).queue.ended) setTimeout(() => refresh(orderId, response?.ok ? text : shown), REFRESH_MS);
}

function render(trace) {
  const names = [...new Set(trace.attempts.flatMap((attempt) => Object.keys(attempt.votes)))].sort();
  const rest = [
    ...trace.reasons.map((reason) => reason.message),
    ...trace.pending.map((step) => `Still to happen: ${step}.`),
    ...trace.missing.map((part) => `${part.part} did not respond.`),
  ];
  return [
    make("p", {}, make("strong", {}, trace.status), trace.confirmationCode ? `, confirmed as ${trace.confirmationCode}` : ""),
    ...rest.map((sentence) => make("p", {}, sentence)),
    ...(trace.attempts.length ? [attemptsTable(trace, names)] : []),
    make("h3", {}, "Event history"),
    make("p", { class: "hint" }, "Time runs down. A line is a message: the event at its top happened before the event at its bottom."),
    make("div", { class: "scroll", role: "region", tabindex: 0, "aria-label": "Space-time diagram" }, spaceTimeDiagram(trace.events)),
    ...trace.unrecorded.map((what) => make("p", { class: "hint" }, `Not recorded: ${what}.`)),
    make("details", {},
      make("summary", {}, "The same as a list, with vector clocks"),
      make("ol", {}, ...trace.events.map((event) => make("li", {}, `${event.host}: ${event.event} `, make("code", {}, clockText(event.clock)))))),
    make("p", {}, make("a", { href: `orders/${trace.orderId}?format=shiviz`, download: `${trace.orderId}.log` }, "Save the log for ShiViz")),
  ];
}

const clockText = (clock) => Object.entries(clock).map(([host, number]) => `${host} ${number}`).join(", ");

const attemptsTable = (trace, names) =>
  make("table", { class: "attempts" },
    make("caption", {}, "Two-phase commit: the votes and the decision of each attempt"),
    make("thead", {}, make("tr", {}, ...["Attempt", ...names, "Decision"].map((text) => make("th", { scope: "col" }, text)))),
    make("tbody", {}, ...trace.attempts.map((attempt) =>
      make("tr", {},
        make("th", { scope: "row" }, `${attempt.number} in epoch ${attempt.epoch}`),
        ...names.map((name) => make("td", {}, VOTES[attempt.votes[name]] ?? "not yet")),
        make("td", {}, attempt.state)))));
