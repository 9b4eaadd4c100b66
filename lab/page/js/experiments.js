// The eight experiments, each with a title, a question and an explanation.

import { announce, byId, make, post, setText } from "./page.js";
import { showOrderHistory } from "./order_history.js";

const EXPERIMENTS = {
  "queue-leader": ["Kill the queue's leader while orders flow", "Is an accepted order lost?",
    "No. An order is accepted only when two of three disks have it, so one of the other two nodes has it, too. Only a node with everything that was accepted can win the election."],
  "before-decision": ["Let the executor die between the votes and the decision", "Is the customer charged?",
    "Not by this attempt. Both have voted yes and hold copies and money, but nobody may act without a decision. The next leader makes a new attempt, and there is one charge."],
  "after-decision": ["Let the executor die just after the decision", "Who knows a decision that was never sent?",
    "The other executors. The decision is in their logs before it is sent, so the next leader finds it there and sends it to the participants."],
  "late-leader": ["Pause the executor in the middle of an order and resume it later", "Can two leaders both charge?",
    "No. Every attempt carries its leader's term. It is a fencing token: payment and the database reject requests from an earlier term than they have seen."],
  payment: ["Let payment die while it captures", "Does a lost response charge twice?",
    "No. Payment writes the result to its journal first, so a retried request gets the same confirmation code."],
  "last-copy": ["Offer the last copy to two customers while the database's primary dies", "Can a book be sold twice?",
    "No. A reservation is an entry in the database's log. The second one finds the copy taken, whoever is primary."],
  majority: ["Stop two of three queue nodes, then start one", "Why refuse an order instead of guessing?",
    "One node alone cannot know whether the other two continue without it. It would accept orders that nobody else has. So it refuses, and accepted orders wait."],
  "slow-verification": ["Pause fraud detection for three seconds", "How do services agree on an order without a common clock?",
    "With vector clocks. A service knows what happened before an event from the clock that comes with it. So C waits for D, however long that takes."],
};
const STATES = { running: "Running…", done: "Done.", failed: "Not finished." };
let shown = null;

byId("experiments").append(...Object.entries(EXPERIMENTS).map(([name, [what, question, answer]]) =>
  make("li", {},
    make("details", { id: `experiment-${name}` },
      make("summary", {}, what),
      make("p", {}, make("strong", {}, question)),
      make("div", { class: "buttons breaks" }, make("button", { type: "button", class: "strong", click: () => post(`experiments/${name}`) }, "Run it")),
      make("ol", { class: "steps" }),
      make("p", { class: "answer", hidden: "" }, answer)))));

export function showExperiment(experiment) {
  const part = byId(`experiment-${experiment.name}`);
  if (!part) return;
  if (shown !== experiment.started_ms) part.open = true;
  shown = experiment.started_ms;
  const link = make("button", { type: "button", class: "link", click: () => showOrderHistory(experiment.order_id) }, "Look at the order");
  part.querySelector(".steps").replaceChildren(
    ...experiment.steps.map((step) => make("li", {}, step)),
    ...(experiment.order_id ? [make("li", {}, link)] : []));
  part.querySelector(".answer").hidden = experiment.state === "running";
  setText(byId("experiment-state"), STATES[experiment.state]);
  setText(byId("step"), experiment.steps.at(-1) ?? "");
  if (experiment.steps.length) announce(experiment.steps.at(-1));
}
