// Saves the page's recording as one HTML file. saved.js describes what the file contains.

import { LATE_MS } from "./events.js";
import { shownRun } from "./experiments.js";
import { loadOrder } from "./order_history.js";
import { byId, make, showProblem } from "./page.js";
import { recording } from "./recording.js";

const PLACEHOLDER = /(id="saved">)null/;
// Whoever knows an order's id can ask the shop about the order. The file keeps only the start that the page shows.
const ORDER_ID = /\b([0-9a-f]{8})[0-9a-f]{24}\b/g;

export async function save() {
  const experiment = shownRun();
  const entries = experiment ? entriesOf(experiment) : [...recording.entries];
  if (!entries.length) return showProblem("Nothing has been recorded yet.");
  const template = await fetch("player").then((response) => response.ok && response.text(), () => null);
  if (!template) return showProblem("The recording cannot be saved, because the lab is not responding.");
  const ids = [...new Set([experiment?.order_id, ...entries.at(-1).frame.orders.map((order) => order.id)])].filter(Boolean);
  const orders = await Promise.all(ids.map(async (id) => [id, await loadOrder(id)]));
  const loaded = orders.filter(([, { trace }]) => trace);
  showProblem(loaded.length < ids.length ? "The saved file lacks the diagrams of some orders, because the shop did not provide them." : "");
  const names = (parent) => [...parent.querySelectorAll(".node")].map((node) => node.id);
  const json = JSON.stringify({
    clusters: Object.fromEntries([...byId("clusters").children].map((panel) => [panel.id, names(panel)])),
    processes: names(byId("services")),
    stretches: stretchesOf(entries),
    experiment,
    orders: Object.fromEntries(loaded.map(([id, { trace, recorded }]) => [id, { trace: withoutCustomerData(trace), recorded }])),
  });
  const html = template.replace(PLACEHOLDER, (match, tagEnd) => tagEnd + json.replace(ORDER_ID, "$1").replaceAll("<", "\\u003c"));
  const href = URL.createObjectURL(new Blob([html], { type: "text/html" }));
  make("a", { href, download: `lab-${experiment?.name ?? "recording"}.html` }).click();
  URL.revokeObjectURL(href);
}

/** Includes a margin on both sides, in which the messages of the first and the last step leave and arrive. */
function entriesOf({ first_event, steps }) {
  const [first, last] = [first_event, steps.at(-1).events.at(-1)].map((number) => recording.entries[recording.placeOf(number)].frame.at_ms);
  return recording.entries.filter(({ frame }) => frame.at_ms >= first - 2 * LATE_MS && frame.at_ms <= last + 2 * LATE_MS);
}

function stretchesOf(entries) {
  const stretches = [];
  entries.forEach(({ event, previous }, place) => {
    if (previous !== entries[place - 1]?.frame) stretches.push({ frame: previous, events: [] });
    stretches.at(-1).events.push(event);
  });
  return stretches;
}

/** Lists what may be saved. A trace also has the confirmation code, a refund, and reasons that can quote the order. */
const withoutCustomerData = ({ orderId, orderNumber, status, queue, attempts, pending, unrecorded, events, missing }) =>
  ({ orderId, orderNumber, status, queue: { ended: queue.ended }, attempts, pending, unrecorded, events, missing: missing.map(({ part }) => ({ part })), reasons: [] });
