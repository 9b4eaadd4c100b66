// The buttons that place simulated orders, and the latest orders of all customers.

import { orderName } from "./frames.js";
import { byId, count, make, post, seconds, setData, setRows, setText } from "./page.js";
import { showOrderHistory } from "./order_history.js";
import { recording } from "./recording.js";

let isStreaming = false;
// What the lab's own customers were told.
let purchases = [];
// The queue's latest completed orders, which include those from before the recording.
let completed = [];

export function showCustomers(customers) {
  isStreaming = customers.isStreaming;
  byId("stream").setAttribute("aria-pressed", String(isStreaming));
  const figures = {
    approved: customers.approved.toLocaleString("en"),
    rejected: customers.rejected.toLocaleString("en"),
    waiting: customers.waiting.toLocaleString("en"),
    "longest gap": seconds(customers.longestGapMs),
  };
  setRows(byId("counts"), Object.entries(figures), ([name]) => name, ([name]) => make("div", {}, make("dt", {}, name), make("dd")),
    (row, [, figure]) => setText(row.lastChild, figure));
  purchases = customers.latest;
  redrawIfLive();
}

export function showCompleted(orders) {
  completed = orders;
  redrawIfLive();
}

function redrawIfLive() {
  if (recording.mode === "live") drawOrders(recording.shown?.frame ?? { orders: [] });
}

/** Lists the recorded orders, which include those from the shop's page, and then the earlier ones. */
export function drawOrders(frame) {
  const told = purchases.filter((purchase) => recording.mode === "live" || (purchase.ended_ms && purchase.ended_ms <= frame.at_ms));
  // A replay must not show an order before its recorded arrival.
  const recorded = new Set([...frame.orders, ...recording.newest?.frame.orders ?? []].map(({ id }) => id));
  const earlier = completed.filter(({ id }) => !recorded.has(id)).map((order) => ({ ...order, began_ms: 0 }));
  const orders = [...frame.orders, ...earlier].map((order) => ({ ...order, purchase: told.find((purchase) => purchase.order_id === order.id) }));
  // An order that the orchestrator refuses reaches no service, so only its customer knows of it.
  const refused = told
    .filter((purchase) => ["rejected", "lost"].includes(purchase.state) && !orders.some((order) => order.purchase === purchase))
    .map((purchase) => ({ id: purchase.order_id, orderNumber: purchase.order_number, began_ms: purchase.began_ms, purchase }));
  const rows = refused.length ? [...orders, ...refused].sort((a, b) => b.began_ms - a.began_ms) : orders;
  byId("no-orders").hidden = rows.length > 0;
  setRows(byId("latest"), rows, (order) => order.id || order.purchase.key, orderRow, updateOrder);
}

const orderRow = ({ id }) =>
  make("li", {},
    make("button", { type: "button", class: "link", disabled: !id && "", click: () => showOrderHistory(id) }),
    make("span", { class: "books" }),
    make("span", { class: "state" }));

function updateOrder(row, { purchase, ...order }) {
  // Both names need a second line. Only an order that failed verification gets both, because its customer sees the id.
  const name = orderName(order.id, order.orderNumber);
  setText(row.firstChild, (order.books && order.orderNumber) || name || "no id");
  row.firstChild.title = name;
  const books = order.books || purchase?.copies;
  setText(row.children[1], purchase?.title.includes("last copy") ? "the last copy" : books ? count(books, "book") : "");
  const state = purchase?.ended_ms || purchase?.state === "lost" ? purchase.state : order.outcome;
  const took = order.ended_ms && order.began_ms ? ` in ${seconds(order.ended_ms - order.began_ms)}` : "";
  const progress = order.isAccepted ? "in the queue" : order.verified ? `verified up to ${order.verified}` : "received";
  setText(row.lastChild, state ? `${state}${purchase?.reason ? `: ${purchase.reason.replace(/\. .*/s, ".")}` : took}` : progress);
  setData(row.lastChild, { state: state ?? "waiting" });
}

byId("order").addEventListener("click", () => post("customers/order"));
byId("contest").addEventListener("click", () => post("customers/contest"));
byId("stream").addEventListener("click", () => post(`customers/${isStreaming ? "stop" : "stream"}`));
