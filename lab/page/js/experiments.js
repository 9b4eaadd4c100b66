// The experiments column. It shows one step of a run at a time, with the recording paused at the step's last event.
//
// Only the steps say what happened in a run (lab/scenarios). The texts below are true of every run.

import { showOrderHistory } from "./order_history.js";
import { announce, byId, make, post, setText } from "./page.js";
import { suggestCluster } from "./projector.js";
import { recording } from "./recording.js";
import { saved } from "./saved.js";

// Each experiment has a title, a question, the theory that answers it, and the cluster for the projector view.
const EXPERIMENTS = {
  "queue-leader": ["Kill the queue's leader while it holds orders", "Is an accepted order lost?",
    "An order is accepted only when it is on the disks of a majority. A node grants its vote only to a candidate whose log is at least as up to date as its own. Any two majorities overlap, so every later leader has every accepted order.",
    "order_queue"],
  "before-decision": ["Crash the executor between the votes and the decision", "Who may decide now?",
    "A participant that has voted to commit may not decide on its own. An attempt without a recorded decision can never commit, so the next leader may safely replace it with a new attempt.",
    "order_executor"],
  "after-decision": ["Crash the executor just after the decision", "Who knows a decision that was never sent?",
    "A decision is committed in the executors' log before it is sent, so every later leader has it. With a single coordinator, the participants would be blocked until it recovered.",
    "order_executor"],
  "late-leader": ["Pause the executor during an order, and resume it later", "Can two leaders both charge?",
    "A leader may send Decide only after a majority has stored the decision, and a majority that knows a later term stores nothing from an earlier one. Each attempt also carries its term as a fencing token, in case a Prepare arrives late.",
    "order_executor"],
  payment: ["Crash payment just after it commits", "Does a lost acknowledgement charge twice?",
    "A coordinator cannot tell a lost request from a lost response, so it repeats Decide. A participant makes its result durable before it responds, and answers a repeated Decide from that record.",
    "order_executor"],
  "last-copy": ["Kill the database's primary while two want the last copy", "Can a book be sold twice?",
    "A reservation is an entry in the database's log, and the database votes only when that entry is committed. Every later primary therefore knows that the copy is taken.",
    "db_node"],
  majority: ["Kill a majority of the queue, then restart one node", "Why does the remaining node not accept orders?",
    "A minority cannot tell dead peers from a partition, behind which a majority may continue. So it commits nothing. The shop holds a request for up to 20 seconds in case a leader is elected, and then responds with an error that the customer may retry.",
    "order_queue"],
  "slow-verification": ["Pause fraud detection for a second", "How do services order events without a common clock?",
    "Each event waits for a message from the event before it, and that message carries a vector clock. The order of events therefore depends on messages, and not on how long a service takes. The final clock covers every event, so a service whose clock is ahead of it would reveal an event that the orchestrator has missed.",
    "order_queue"],
  "partitioned-leader": ["Partition the executors' leader during an order", "What becomes of a partitioned leader's entries?",
    "A leader can append without a majority, but it cannot commit. When logs conflict, the current leader's log wins, and a follower deletes its conflicting entries. Only entries that were never committed can conflict.",
    "order_executor"],
  "failing-order": ["Give payment a bug that a single order triggers", "Does one bad order stop the others?",
    "An exception for one order fails only that order's attempt. It is no vote, so the order is neither rejected nor committed. The order holds nothing between its attempts, and is retried with backoff until the code is fixed or the owner cancels it.",
    "order_executor"],
  bully: ["Kill the leader that Bully has elected, and let it return", "Who leads if nobody counts votes?",
    "With Bully, the highest node that responds leads, and no majority is needed. A partition can therefore leave two leaders. Each leader first raises an epoch in the database, which then refuses the decisions of earlier epochs.",
    "order_executor"],
};
const prefersStillness = matchMedia("(prefers-reduced-motion: reduce)");

// The experiment that the teacher has chosen, the latest run that the lab has reported, and the step that is shown.
let chosen = "";
let run = null;
let place = -1;

const button = (id, text, click, style = false) => make("button", { type: "button", id, class: style, click }, text);
const view = {
  heading: make("h2", {}, saved ? "A saved recording" : "Experiments"),
  list: make("ol", { id: "experiment-list", class: "live-only" }, ...Object.entries(EXPERIMENTS).map(([name, [title]]) =>
    make("li", {}, button(`experiment-${name}`, title, () => choose(name), "link")))),
  close: button("experiment-close", "‹ All experiments", () => choose(""), "link live-only"),
  title: make("h3", { tabindex: "-1" }),
  question: make("p", { class: "question" }),
  start: button("experiment-run", "Run it", () => post(`experiments/${chosen}`)),
  state: make("span", { id: "experiment-state", class: "hint" }),
  failure: make("p", { id: "experiment-failure", role: "alert" }),
  back: button("experiment-back", "Back", () => move(-1)),
  next: button("experiment-next", "Next", () => move(1), "strong"),
  count: make("span", { id: "experiment-count", class: "hint" }),
  step: make("p", { id: "experiment-step" }),
  unrecorded: make("p", { class: "hint" }, "This page did not record the run, so it cannot show the step."),
  order: button("experiment-order", "Show the order's diagram", () => showOrderHistory(run.order_id), "link"),
  theory: make("p", {}),
};
view.steps = make("div", {}, make("div", { class: "controls" }, view.back, view.count, view.next), view.step, view.unrecorded);
view.ending = make("div", { id: "experiment-theory" }, make("h4", {}, "In general"), view.theory);
view.chosen = make("div", { class: "chosen" }, view.close, view.title, view.question,
  make("div", { class: "controls live-only" }, view.start, view.state), view.failure, view.steps, view.order, view.ending);
byId("experiments").append(view.heading, view.list, view.chosen);
if (saved && !saved.experiment) view.heading.after(make("p", { class: "hint" }, "Step through it with ← and →, or select one of the events or orders."));
render();
recording.onFrame(() => {
  // A new connection starts a new recording, in which the steps' numbers may mean other events.
  if (run && !recording.entries.length) {
    [run, place] = [null, -1];
    render();
  }
  // A step can arrive before its events do.
  showFirstStep();
});

export function showExperiment(progress) {
  const isNew = progress.started_ms !== run?.started_ms;
  // A page that opens after a run has ended does not have that run's events.
  if (!run && progress.state !== "running" && !isRecorded(progress.first_event)) return;
  run = progress;
  if (isNew) {
    chosen = run.name;
    if (!run.texts) suggestCluster(EXPERIMENTS[chosen][3]);
    recording.hold(run.first_event);
  }
  if (isNew || (place >= 0 && !run.steps.length)) {
    place = -1;
    recording.goLive();
  }
  showFirstStep();
  render();
}

/** Returns the run whose steps are shown, as far as it has been recorded, or null if there is none. */
export function shownRun() {
  if (place < 0 || !isRecorded(run.first_event)) return null;
  const steps = run.steps.filter((step) => isRecorded(step.events.at(-1)));
  const isWhole = run.state !== "running" && steps.length === run.steps.length;
  return isWhole ? run : steps.length ? { ...run, steps, state: "failed", failure: "This recording has only a part of the experiment." } : null;
}

function choose(name) {
  const previous = chosen;
  chosen = name;
  if (name) suggestCluster(EXPERIMENTS[name][3]);
  place = -1;
  if (previous === run?.name) recording.goLive();
  showFirstStep();
  render();
  (name ? view.title : byId(`experiment-${previous}`)).focus();
}

function showFirstStep() {
  if (place < 0 && chosen === run?.name) move(1);
}

function isRecorded(number) {
  return recording.entries[recording.placeOf(number)]?.event.number === number;
}

function move(direction) {
  const step = run.steps[place + direction];
  if (!step || !(step.events.at(-1) <= recording.newest?.event.number)) return;
  place += direction;
  render();
  announce(step.text);
  if (!view.unrecorded.hidden) return;
  if (place === 0) recording.showAt(step.events[0]);
  if (direction < 0 || prefersStillness.matches) recording.showAt(step.events.at(-1));
  else recording.playTo(step.events.at(-1));
}

function render() {
  view.list.hidden = Boolean(chosen);
  view.heading.classList.toggle("visually-hidden", Boolean(chosen));
  view.chosen.hidden = !chosen;
  if (!chosen) return;
  const [title, question, theory] = run?.texts ?? EXPERIMENTS[chosen];
  const { state = "", steps = [], failure = "", order_id = "" } = run?.name === chosen ? run : {};
  const isRunning = state === "running";
  const isAtEnd = !isRunning && place === steps.length - 1;
  setText(view.title, run?.texts ? title : `${Object.keys(EXPERIMENTS).indexOf(chosen) + 1}. ${title}`);
  setText(view.question, question);
  setText(view.theory, theory);
  setText(view.start, state ? "Run it again" : "Run it");
  view.start.className = state ? "" : "strong";
  setText(view.state, { running: steps.length ? "Running…" : "Preparing…", done: "Done.", failed: "Failed." }[state] ?? "");
  setText(view.failure, failure && isRunning ? `${failure} The experiment starts again.` : failure);
  view.failure.hidden = !failure;
  view.steps.hidden = !steps[place];
  view.order.hidden = !isAtEnd || !order_id;
  view.ending.hidden = !(isAtEnd && state === "done");
  if (!steps[place]) return;
  setText(view.step, steps[place].text);
  setText(view.count, `Step ${place + 1}${isRunning ? "" : ` of ${steps.length}`}`);
  view.unrecorded.hidden = isRecorded(run.first_event) && isRecorded(steps[place].events.at(-1));
  // Unlike `disabled`, this keeps the keyboard focus on the button.
  view.back.setAttribute("aria-disabled", place === 0);
  view.next.setAttribute("aria-disabled", place === steps.length - 1);
}
