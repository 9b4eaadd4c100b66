// Shows each process as a button with its condition. The button opens a dialog for injecting faults.

import { clusterOf, emptyFrame, engineOf } from "./frames.js";
import { byId, clockTime, count, make, post, setData, setText } from "./page.js";
import { isOpen, phaseOf, standingsOf } from "./participants.js";
import { messagesOf, pointsOf } from "./points.js";
import { recording } from "./recording.js";
import { saved } from "./saved.js";

const FAULTS = {
  kill: ["Kill it", "It is restarted immediately."],
  down: ["Keep it down", "It is killed, and restarted after this time."],
  pause: ["Pause it", "It keeps its memory and connections, and does nothing."],
  cut: ["Partition it", "All packets to it and from it are dropped."],
  deafen: ["One-way partition", "It can send, but all packets to it are dropped."],
  slow: ["Slow network", "A random quarter of the packets is lost and has to be retransmitted."],
  disk: ["Slow disk", "It is restarted, and each fsync takes 0.2 s longer."],
  bug: ["Give it a bug", "It is restarted, and raises an exception whenever it prepares the next order."],
};
const FAULTS_AT_POINT = {
  "die-at": ["Let it die there", "It is restarted and made leader. It dies when an order reaches this point."],
  "pause-at": ["Freeze it there", "The same, but it is only paused, and resumes when the fault ends."],
  cut: ["Partition it there", "The same, but it is partitioned and goes on. A leader may append an entry that nobody else gets."],
};
const FAULTS_OF_ELECTIONS = {
  timeout: ["Time out now", "Its election timer runs out, and it starts a pre-vote."],
  campaign: ["Start an election", "The leader sends it TimeoutNow, so it skips the pre-vote."],
};
const FAULTS_OF_MESSAGES = { drop: ["Drop the next one", "The first drop or timeout restarts the process with fault hooks."] };
const LISTS = { faults: FAULTS, "faults-of-elections": FAULTS_OF_ELECTIONS, "faults-of-messages": FAULTS_OF_MESSAGES, "faults-at-point": FAULTS_AT_POINT };
const WORDS = {
  kill: "killed", down: "kept down", pause: "paused", cut: "partitioned", deafen: "partitioned one way",
  slow: "slow network", disk: "slow disk", bug: "buggy", "die-at": "dies at a point", "pause-at": "freezes at a point",
  timeout: "timing out", campaign: "starting an election", drop: "losing a message",
};
const processes = {};
let faults = {};
let chosen = null;

/** `disc` are the contents of the circle, and `labels` go below the name. */
export const processButton = (name, disc, ...labels) =>
  make("button", { type: "button", class: "node", id: name, disabled: Boolean(saved) && "", click: () => choose(name) },
    make("span", { class: "disc", "aria-hidden": "true" }, ...disc),
    make("span", { class: "labels" }, make("span", { class: "name" }, name), ...labels));

/** Describes a node's fault at the frame's time, or returns "" if it has none. */
export function faultText(node, frame) {
  if (node.condition === "up") return node.armed === "drop" ? "will lose a message" : node.armed ? "crash point set" : "";
  const words = node.condition === "slow" ? WORDS[node.fault] : node.condition.replace("one-way", "one-way partition");
  if (!frame.at_ms) return words;
  return `${words} for ${Math.floor((frame.at_ms - node.since_ms) / 1000)} s`;
}

export function showProcesses(value) {
  for (const process of value) {
    processes[process.name] = process;
    if (!byId(process.name)) byId("services").append(processButton(process.name, [], make("span", { class: "role" })));
  }
  // Payment takes part in each commit, so it goes next to the database, which is the last cluster.
  const payment = byId("payment-service");
  if (payment?.nextSibling) byId("services").append(payment);
  drawServices(recording.shown?.frame ?? emptyFrame());
  showChosen();
}

/** Draws the processes that belong to no cluster. Their health is not recorded, so only the live view shows it. */
export function drawServices(frame) {
  for (const button of byId("services").children) {
    const node = frame.nodes[button.id];
    const fault = node ? faultText(node, frame) : "";
    const isUnhealthy = !fault && recording.mode === "live" && !processes[button.id].healthy;
    setData(button, { condition: isUnhealthy ? "silent" : node?.condition ?? "up" });
    const open = button.id === "payment-service" && standingsOf("payment", frame).find(isOpen);
    setText(button.querySelector(".role"), fault || (isUnhealthy ? "not healthy" : open ? phaseOf(open, frame) : "running"));
  }
}

export function showFaults(value) {
  faults = Object.fromEntries(value.map((fault) => [fault.process, fault]));
  showChosen();
}

function choose(name) {
  chosen = name;
  setText(byId("process-name"), name);
  const present = recording.newest?.frame;
  const engine = byId(name).closest(".ring") && engineOf(present, clusterOf(name));
  // Only a leader reaches a crash point, and the lab cannot choose Bully's leader.
  const points = engine === "bully" && present.nodes[name]?.role !== "leader" ? [] : pointsOf(name);
  const messages = messagesOf(name, engine === "raft");
  byId("point").replaceChildren(...points.map(([value, words]) => make("option", { value }, words)));
  byId("message").replaceChildren(...messages.map((message) => make("option", {}, message)));
  byId("inner").hidden = !points.length;
  // With Bully or etcd, a node has no log on its own disk.
  byId("faults-disk").parentElement.hidden = !points.length || ["bully", "etcd"].includes(engine);
  byId("faults-bug").parentElement.hidden = name !== "payment-service";
  // The hooks that lose packets are Python code.
  for (const kind of ["cut", "deafen", "slow"]) byId(`faults-${kind}`).parentElement.hidden = name === "postgres";
  byId("faults-of-elections").hidden = engine !== "raft";
  byId("faults-of-messages").hidden = byId("message").parentElement.hidden = !messages.length;
  showChosen();
  byId("process").showModal();
}

function showChosen() {
  if (!processes[chosen]) return;
  const { pid, restarts, problem } = processes[chosen];
  const fault = faults[chosen];
  const life = pid === null ? "It is not running." : `Process ${pid}, restarted ${count(restarts, "time")}.`;
  const end = fault?.ends_at_ms ? ` The fault ends by ${clockTime(fault.ends_at_ms).slice(0, 8)}.` : "";
  const state = fault ? `${life} Now ${WORDS[fault.kind]}: ${fault.effect || "beginning"}.${end}` : life;
  setText(byId("process-state"), problem ? `${state} ${problem}` : state);
}

for (const [list, kinds] of Object.entries(LISTS)) {
  byId(list).append(...Object.entries(kinds).map(([kind, [name, effect]]) =>
    make("li", {},
      make("button", { type: "button", "aria-describedby": `${list}-${kind}`, click: () => inject(kind, kinds === FAULTS_AT_POINT) }, name),
      make("span", { id: `${list}-${kind}` }, effect))));
}

function inject(kind, isAtPoint) {
  const message = kind === "drop" ? byId("message").value : "";
  post("faults", { kind, message, process: chosen, duration_s: Number(byId("duration").value), point: isAtPoint ? byId("point").value : "" });
  byId("process").close();
}
