// Draws how far the latest orders have come: the verification steps with their clocks, and each participant's state.

import { orderNumberOf } from "./frames.js";
import { STEPS, VERIFICATION, VERIFIERS, epochText, hostOf } from "./order_words.js";
import { byId, count, make, setData, setRows, setText } from "./page.js";
import { isOpen, phaseOf, standingsOf } from "./participants.js";
import { faultText } from "./processes.js";

const STANDINGS_SHOWN = 3;
const copies = (books) => count(books, "copy", "copies");
const HOLDINGS = {
  database: ({ phase, isHolding, books }) => (phase === "committed" ? `sold ${copies(books)}` : isHolding && `holds ${copies(books)}`),
  payment: ({ phase, isHolding, authorise }) => authorise && (phase === "committed" ? "has charged" : isHolding && "holds the money"),
};

export function drawProgress(frame) {
  drawVerification(frame.orders.find((order) => order.clocks));
  for (const participant of Object.keys(HOLDINGS)) drawParticipant(participant, frame);
}

function drawVerification(order) {
  setText(byId("verification").querySelector("small"), order ? `order ${order.orderNumber ?? order.id.slice(0, 8)}` : "no order recorded");
  setRows(byId("verification").querySelector("ol"), VERIFICATION.slice(1), (step) => step,
    (step) => make("li", { title: STEPS[step] }, make("strong", {}, step), " ", make("code")),
    (row, step) => {
      const clock = order?.clocks[step];
      setData(row, { done: Boolean(clock), latest: step === order?.verified });
      setText(row.lastChild, clock ? clockText(clock) : "–");
    });
}

function clockText(clock) {
  const byHost = Object.fromEntries(Object.entries(clock).map(([node, figure]) => [hostOf(node), figure]));
  return `[${["orchestrator", ...VERIFIERS].map((host) => byHost[host] ?? 0).join(" ")}]`;
}

function drawParticipant(participant, frame) {
  const standings = standingsOf(participant, frame);
  // The projector view shows payment's process nowhere else.
  const node = participant === "payment" && frame.nodes["payment-service"];
  const fault = node && faultText(node, frame);
  const unlisted = standings.slice(STANDINGS_SHOWN).filter(isOpen).length;
  setText(byId(participant).querySelector("small"), fault || (unlisted ? count(unlisted, "more open order") : standings.length ? "participant" : "no order recorded"));
  setRows(byId(participant).querySelector("ul"), standings.slice(0, STANDINGS_SHOWN), (standing) => standing.order_id,
    () => make("li", {}, make("code"), " ", make("strong"), " ", make("span"), " ", make("span", { class: "hint" })),
    (row, standing) => {
      const [name, phase, holding, attempt] = row.children;
      setText(name, orderNumberOf(frame, standing.order_id) ?? standing.order_number ?? standing.order_id.slice(0, 8));
      setData(row, { phase: phaseOf(standing, frame) });
      setText(phase, row.dataset.phase);
      setText(holding, HOLDINGS[participant](standing) || "holds nothing");
      attempt.title = `Attempt ${standing.attempt} of ${epochText(standing.epoch)}`;
      setText(attempt, standing.attempt ? `${standing.epoch}.${standing.attempt}` : "");
    });
}
