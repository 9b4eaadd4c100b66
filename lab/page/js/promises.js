// Shows the results of the promise checks, and the pending orders in priority order.

import { announce, byId, count, make, setRows, setText } from "./page.js";

const PROMISES = {
  lost: "No accepted order is lost",
  stock: "No book is sold twice",
  charges: "Nobody is charged twice, or for nothing",
};
const broken = new Set();

export function showPromise(promise, name) {
  const row = byId(`promise-${name}`);
  row.dataset.state = promise.broken ? "broken" : promise.unknown ? "unknown" : "kept";
  setText(row.querySelector(".mark"), promise.broken ? "✕ broken" : promise.unknown ? "… not checked" : "✓ kept");
  const detail = promise.broken ? `Look at ${promise.broken}. ${promise.figures}` : promise.unknown || promise.figures;
  setText(row.querySelector(".figures"), detail);
  if (promise.broken && !broken.has(name)) announce(`A promise is broken: ${PROMISES[name]}.`);
  if (promise.broken) broken.add(name);
}

byId("promises").append(...Object.entries(PROMISES).map(([name, text]) =>
  make("li", { id: `promise-${name}`, "data-state": "unknown" },
    make("strong", {}, text), make("span", { class: "mark" }, "… not checked"), make("span", { class: "figures" }))));

export function showQueue(queue) {
  const summary = queue ? `${count(queue.pending, "order")} waiting, ${queue.ended.toLocaleString("en")} completed since the shop was created` : "The queue has no reachable leader.";
  setText(byId("queue-summary"), summary);
  setRows(byId("queue"), queue?.orders ?? [], (order) => order.id, () => make("li"), (row, order) => {
    setText(row, `${count(order.books, "book")}, no. ${order.orderNumber}${order.claimed ? ", with an executor" : ""}`);
  });
}
