// Shows each process as a button that opens a dialog for injecting faults.

import { announce, byId, count, make, post, setText } from "./page.js";
import { pointsOf } from "./points.js";

const FAULTS = {
  kill: ["Kill it", "It is restarted immediately."],
  down: ["Keep it down", "It is killed, and restarted after this time."],
  pause: ["Pause it", "It keeps its memory and connections, and does nothing."],
  cut: ["Partition it", "All packets to it and from it are dropped."],
  deafen: ["One-way partition", "It can send, but all packets to it are dropped."],
  slow: ["Slow network", "Every fourth packet is lost and has to be retransmitted."],
  disk: ["Slow disk", "It is restarted, and each fsync takes 0.2 s longer."],
};
const FAULTS_AT_POINT = {
  "die-at": ["Let it die there", "It is restarted and made leader. It dies when an order reaches this point."],
  "pause-at": ["Freeze it there", "The same, but it is only paused, and resumes when the fault ends."],
};
const WORDS = {
  kill: "killed", down: "kept down", pause: "paused", cut: "partitioned", deafen: "partitioned one way",
  slow: "slow network", disk: "slow disk", "die-at": "dies at a point", "pause-at": "freezes at a point",
};
const processes = {};
let faults = {};
let chosen = null;
// Why fault injection is disabled, or "" if it is enabled.
let limits = "";

export const processButton = (name) =>
  make("button", { type: "button", class: "node", id: name, click: () => choose(name) },
    make("span", { class: "disc", "aria-hidden": "true" }),
    // A long name breaks after an underscore.
    make("span", { class: "name" }, ...name.split(/(?<=_)/).flatMap((part) => [part, make("wbr")])),
    make("span", { class: "role" }),
    make("span", { class: "vote" }),
    make("span", { class: "fault" }));

export function showLimits(value) {
  limits = value;
  for (const part of document.querySelectorAll(".breaks")) part.hidden = Boolean(limits);
  for (const part of document.querySelectorAll(".limits")) setText(part, limits);
  // The experiments cannot be run, so show their explanations right away.
  if (limits) for (const answer of document.querySelectorAll(".answer")) answer.hidden = false;
}

/** Disables the faults that the bookstore's operating system cannot cause. `reasons` has one reason for each fault. */
export function showUnavailable(reasons) {
  for (const [kind, [, effect]] of Object.entries(FAULTS)) {
    const description = byId(`fault-${kind}`);
    description.previousElementSibling.disabled = kind in reasons;
    setText(description, kind in reasons ? `Unavailable: ${reasons[kind]}.` : effect);
  }
}

export function showProcesses(value) {
  for (const process of value) {
    processes[process.name] = process;
    if (!byId(process.name)) byId("services").append(processButton(process.name));
    const button = byId(process.name);
    if (button.closest("#services")) {
      button.dataset.role = process.healthy ? "healthy" : "silent";
      setText(button.querySelector(".disc"), process.healthy ? "✓" : "?");
      setText(button.querySelector(".role"), process.pid === null && !limits ? "not running" : process.healthy ? "healthy" : "not healthy");
    }
  }
  showChosen();
}

export function showFaults(value) {
  const now = Object.fromEntries(value.map((fault) => [fault.process, fault]));
  for (const name of Object.keys(now)) if (!faults[name]) announce(`${name} is ${WORDS[now[name].kind]}.`);
  for (const name of Object.keys(faults)) if (!now[name]) announce(`The fault of ${name} is over.`);
  faults = now;
  showTimes();
  showChosen();
}

/** Shows the remaining time of each fault. */
function showTimes() {
  for (const name of Object.keys(processes)) {
    const fault = faults[name];
    const left = fault ? Math.max(0, Math.ceil((fault.ends_at_ms - Date.now()) / 1000)) : 0;
    byId(name).classList.toggle("faulty", Boolean(fault));
    setText(byId(name).querySelector(".fault"), fault ? `${WORDS[fault.kind]} ${left} s` : "");
  }
}
setInterval(() => Object.keys(faults).length && showTimes(), 500);

function choose(name) {
  chosen = name;
  setText(byId("process-name"), name);
  const points = pointsOf(name);
  byId("point").replaceChildren(...points.map(([value, words]) => make("option", { value }, words)));
  for (const part of document.querySelectorAll(".inner")) part.hidden = !points.length;
  showChosen();
  byId("process").showModal();
}

function showChosen() {
  if (!chosen || limits) return;
  const { pid, restarts, problem } = processes[chosen];
  const fault = faults[chosen];
  const life = pid === null ? "It is not running." : `Process ${pid}, restarted ${count(restarts, "time")}.`;
  const state = fault ? `${life} Now ${WORDS[fault.kind]}: ${fault.effect || "beginning"}.` : life;
  setText(byId("process-state"), problem ? `${state} ${problem}` : state);
}

const faultRows = (kinds) => Object.entries(kinds).map(([kind, [name, effect]]) =>
  make("li", { class: kind === "disk" && "inner" },
    make("button", { type: "button", "aria-describedby": `fault-${kind}`, click: () => inject(kind) }, name),
    make("span", { id: `fault-${kind}` }, effect)));
byId("faults").append(...faultRows(FAULTS));
byId("faults-at-point").append(...faultRows(FAULTS_AT_POINT));

function inject(kind) {
  const point = kind in FAULTS_AT_POINT ? byId("point").value : "";
  post("faults", { kind, process: chosen, duration_s: Number(byId("duration").value), point });
  byId("process").close();
}
