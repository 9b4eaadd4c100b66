// Draws each cluster: its nodes in a ring with their roles, terms and election timers, its logs, and its elections.

import { engineOf, termWord } from "./frames.js";
import { drawLogs, logTable } from "./logs.js";
import { byId, draw, make, setData, setRows, setText } from "./page.js";
import { faultText, processButton } from "./processes.js";
import { recording } from "./recording.js";

const TITLES = {
  order_queue: ["Queue", "stores the orders"],
  order_executor: ["Executors", "coordinate commits"],
  db_node: ["Database", "holds the inventory"],
  // These two belong to the exercises.
  node: ["Raft", "in the simulator"],
  leader: ["Leaders", "in the model checker"],
};
const ENGINES = { bully: "elected by Bully", etcd: "elected through etcd" };
const ELECTIONS_SHOWN = 2;
// The live view shows a timer with this much left as full. Otherwise each heartbeat would make it flicker.
const LIVE_FULL = 0.5;
let clusters = {};

export function showClusters(value) {
  if (Object.keys(clusters).length) return;
  clusters = value;
  for (const [cluster, names] of Object.entries(clusters)) {
    const [title, purpose] = TITLES[cluster];
    byId("clusters").append(
      make("section", { class: "panel", id: cluster, "aria-labelledby": `${cluster}-heading` },
        make("h2", { id: `${cluster}-heading` }, title, make("small", {}, purpose)),
        make("div", { class: names.length > 3 ? "ring crowded" : "ring" }, ...names.map(nodeButton)),
        logTable(cluster, names),
        ...cluster === "order_executor" ? [byId("bully-legend")] : [],
        make("ol", { class: "elections", id: `${cluster}-elections`, "aria-label": "Latest elections" })));
    byId("follow").append(make("option", { value: cluster }, title));
  }
}

function nodeButton(name, place, names) {
  const timer = draw("svg", { viewBox: "0 0 40 40" }, draw("circle", { class: "timer", cx: 20, cy: 20, r: 18, pathLength: 100 }));
  const button = processButton(name, [timer, make("span", { class: "term" })], make("span", { class: "role" }), make("span", { class: "note" }));
  // The first node is at the top. `--x` runs from -1 to 1, and `--y` from 0 to 1.
  const angle = (2 * Math.PI * place) / names.length;
  const depth = 1 - Math.cos((2 * Math.PI * Math.floor(names.length / 2)) / names.length);
  button.style.setProperty("--x", (-Math.sin(angle)).toFixed(3));
  button.style.setProperty("--y", (depth ? (1 - Math.cos(angle)) / depth : 0.5).toFixed(3));
  return button;
}

export function drawClusters(frame) {
  for (const [cluster, names] of Object.entries(clusters)) {
    const nodes = new Map(names.filter((name) => frame.nodes[name]).map((name) => [name, frame.nodes[name]]));
    for (const name of names) drawNode(name, nodes.get(name), names.length, frame);
    const engine = engineOf(frame, cluster);
    setData(byId(cluster), { engine });
    setText(byId(`${cluster}-heading`).lastChild, ENGINES[engine] ?? TITLES[cluster][1]);
    drawLogs(cluster, names, nodes, frame);
    drawElections(cluster, names.length, nodes);
  }
  drawLegend();
}

/** A colour stands for a term, so the legend takes its colours from the logs that are shown. */
function drawLegend() {
  const entries = byId("clusters").querySelectorAll('.panel:not([hidden]) .logs:not([hidden]) [data-entry="committed"]');
  const colours = entries.length ? [...new Set([...entries].map((entry) => entry.dataset.colour))].sort() : [""];
  setData(byId("legend"), { colour: colours.at(-1) });
  setRows(byId("committed-keys"), colours, String, () => make("span", { class: "key", "data-entry": "committed" }),
    (key, colour) => setData(key, { colour }));
}

function drawNode(name, node, size, frame) {
  const button = byId(name);
  const condition = node?.role || node?.condition === "down" ? node.condition : "silent";
  const role = condition === "down" || condition === "silent" ? "" : node.role;
  const fault = node ? faultText(node, frame) : "";
  setData(button, { role, condition, probed: Boolean(node?.hasProbed), colour: role ? node.term % 6 : "" });
  setText(button.querySelector(".term"), role ? String(node.engine === "bully" ? name.at(-1) : node.term) : condition === "down" ? "✕" : "?");
  setData(button.querySelector(".term"), { label: !role ? "" : node.engine === "bully" ? "node" : "term" });
  setText(button.querySelector(".role"), role ? `${role}, ${termWord(node.engine)} ${node.term}` : node?.role ? `was ${node.role}` : "not seen yet");
  setText(button.querySelector(".note"), fault || (role ? voteText(name, node, size) : ""));
  const timer = button.querySelector(".timer");
  const dashes = `${role ? Math.round(100 * timerLeft(node, frame)) : 0} 100`;
  if (timer.getAttribute("stroke-dasharray") !== dashes) timer.setAttribute("stroke-dasharray", dashes);
}

/** Returns the share of the election timer that is left. A paused process's timer stands still. */
function timerLeft(node, frame) {
  if (!node.timeout_ms) return 0;
  const now = node.condition === "paused" ? node.since_ms : frame.at_ms;
  const left = Math.max(0, node.timer_ms - Math.max(0, now - node.at_ms)) / node.timeout_ms;
  return recording.mode === "live" && left > LIVE_FULL ? 1 : left;
}

function voteText(name, node, size) {
  if (node.engine === "bully") return { follower: `follows ${node.leader.at(-1)}`, candidate: "no Answer yet", waiting: "has an Answer" }[node.role] ?? "";
  const election = node.elections.at(-1);
  if (node.role === "candidate" && election?.term === node.term) return `${voters(election, "granted").length} of ${size} votes`;
  if (node.hasProbed) return "probe refused";
  if (!node.voted_for || node.role !== "follower") return "";
  return `${node.is_vote_restored ? "vote on disk:" : "voted for"} ${node.voted_for === name ? "itself" : node.voted_for.at(-1)}`;
}

const voters = ({ votes }, response) => Object.keys(votes).filter((name) => votes[name] === response).map((name) => name.at(-1)).sort();

function drawElections(cluster, size, nodes) {
  const elections = [...nodes]
    .flatMap(([name, node]) => node.elections.map((election) => ({ ...election, name, isOpen: node.role === "candidate" && node.term === election.term })))
    .sort((a, b) => b.term - a.term || b.isWon - a.isWon);
  setRows(byId(`${cluster}-elections`), elections.slice(0, ELECTIONS_SHOWN), ({ term, name }) => `${term} ${name}`,
    ({ term }) => make("li", {}, make("span", { class: "badge", "data-colour": term % 6 }, `term ${term}`), " ", make("span")),
    (row, election) => {
      const [granted, refused] = [voters(election, "granted"), voters(election, "refused")];
      const result = election.isWon ? "won with" : election.isOpen ? "has" : "failed with";
      const refusals = refused.length ? `; ${refused.join(", ")} refused` : "";
      setText(row.lastChild, `node ${election.name.at(-1)} ${result} ${granted.length} of ${size} votes (from ${granted.join(", ")}${refusals})`);
    });
}
