// The buttons that place simulated orders, and the outcomes of those orders.

import { byId, count, make, post, seconds, setRows, setText } from "./page.js";
import { showOrderHistory } from "./order_history.js";

const STATES = { asking: "submitting", waiting: "waiting", approved: "approved", rejected: "rejected", lost: "lost!" };
let isStreaming = false;

export function showCustomers(customers) {
  isStreaming = customers.isStreaming;
  byId("stream").ariaPressed = String(isStreaming);
  const figures = {
    approved: customers.approved.toLocaleString("en"),
    rejected: customers.rejected.toLocaleString("en"),
    waiting: customers.waiting.toLocaleString("en"),
    "longest gap": seconds(customers.longestGapMs),
  };
  setRows(byId("counts"), Object.entries(figures), ([name]) => name, ([name]) => make("div", {}, make("dt", {}, name), make("dd")),
    (row, [, figure]) => setText(row.lastChild, figure));
  byId("no-orders").hidden = customers.latest.length > 0;
  setRows(byId("latest"), customers.latest, (order) => order.key, orderRow, updateOrder);
}

const orderRow = () =>
  make("li", {}, make("button", { type: "button", class: "link" }), make("span", { class: "state" }));

function updateOrder(row, order) {
  const [button, state] = row.children;
  setText(button, `${count(order.copies, "book")}${order.title.includes("last copy") ? ", the last copy" : ""}`);
  button.disabled = !order.order_id;
  button.onclick = () => showOrderHistory(order.order_id);
  const took = order.ended_ms ? ` in ${seconds(order.ended_ms - order.began_ms)}` : "";
  setText(state, `${STATES[order.state]}${took}${order.reason ? `: ${order.reason}` : ""}`);
  state.dataset.state = order.state;
}

byId("order").addEventListener("click", () => post("customers/order"));
byId("contest").addEventListener("click", () => post("customers/contest"));
byId("stream").addEventListener("click", () => post(`customers/${isStreaming ? "stop" : "stream"}`));
