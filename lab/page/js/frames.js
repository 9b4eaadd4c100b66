// A frame is the state of the bookstore after a prefix of the recorded events. This module does not touch the DOM.

import { standingsAfter } from "./participants.js";

const CONTENTS_KEPT = 200;
const ELECTIONS_KEPT = 3;
const ORDERS_KEPT = 30;
const FATAL_FAULTS = ["kill", "down", "die-at"];
const CONDITIONS = { pause: "paused", "pause-at": "paused", cut: "partitioned", deafen: "one-way", slow: "slow", disk: "slow", bug: "buggy" };
// The events leave out fields that have these values.
const DEFAULTS = { leader: "", voted_for: "", commit_index: 0, last_index: 0, terms: [], match_index: {}, timeout_ms: 0, timer_ms: 0, is_vote_restored: false };
const NEW_NODE = { ...DEFAULTS, role: "", term: 0, condition: "up", since_ms: 0, isRunning: true, isKilled: false, fault: "", armed: "", elections: [], contents: [] };

/**
 * `nodes[name]` has the fields of the process's latest state event, and:
 * - `condition`: "up", "down", "paused", "partitioned", "one-way", "slow", "buggy", "disk full" or "silent", since `since_ms`;
 * - `fault` and `armed`: the kind of its active fault, and of the fault that waits at a crash point;
 * - `isKilled`: true from a fatal fault until the fault ends or a new process starts;
 * - `elections`: its latest candidacies, as { term, votes, isWon };
 * - `acknowledged`: the highest index that it has confirmed to this term's leader;
 * - `contents`: the latest entries that it has created as a leader or that the lab has loaded, as [index, term, summary];
 * - `announced`: with Bully, the peers to which a further Coordinator of this leader is only a repetition;
 * - `hasProbed`: true from a refused probe of its leader until its election timer restarts;
 * - `truncated`: the entries that it deleted last, as { first_index, last_index, at_ms, number }.
 */
export const emptyFrame = () => ({ number: 0, at_ms: 0, nodes: {}, orders: [], standings: [] });

/** Returns the frame after `event`. Frames are immutable, and share whatever the event leaves unchanged. */
export function apply(frame, event) {
  const before = frame.nodes[event.node] ?? NEW_NODE;
  const node = CHANGES[event.kind](before, event);
  return {
    number: event.number,
    // The file's order is causal, but a process may be preempted between reading the clock and writing.
    at_ms: Math.max(frame.at_ms, event.at_ms),
    nodes: node === before ? frame.nodes : { ...frame.nodes, [event.node]: withCondition(node, event.at_ms) },
    orders: event.kind === "happened" ? ordersAfter(frame.orders, event) : frame.orders,
    standings: standingsAfter(frame, event),
  };
}

const CHANGES = {
  state(before, { kind, node: name, ...state }) {
    // A fault is recorded just before its signal is sent, so a killed node may still record one last state.
    const node = { ...before, ...DEFAULTS, ...state, isRunning: !before.isKilled };
    node.hasProbed &&= node.role === "follower" && node.term === before.term && node.timer_ms <= before.timer_ms;
    if (node.announced && (node.role !== "leader" || !before.isRunning)) node.announced = [];
    if (node.term !== before.term) node.acknowledged = before.role ? 0 : node.last_index;
    if (node.role === "candidate" && node.voted_for === name && node.elections.at(-1)?.term !== node.term) {
      node.elections = [...node.elections, { term: node.term, votes: { [name]: "granted" }, isWon: false }].slice(-ELECTIONS_KEPT);
    }
    return node.role === "leader" && before.role !== "leader" ? withElection(node, node.term, () => ({ isWon: true })) : node;
  },

  sent(node, { message, fields, peer, at_ms }) {
    if (message === "Coordinator") return node.announced?.includes(peer) ? node : { ...node, announced: [...node.announced ?? [], peer] };
    if (message === "Probe") return { ...node, hasProbed: true, timer_ms: fields.timer_ms, at_ms };
    const isProgress = message === "AppendEntriesResponse" && fields.match_index > node.acknowledged;
    return isProgress ? { ...node, acknowledged: fields.match_index } : node;
  },

  // Only the responses that reach the candidate count. A vote that arrives after the win does not change the result.
  received(node, { message, fields, peer }) {
    if (node.announced && (message === "Election" || message === "Coordinator")) return { ...node, announced: node.announced.filter((each) => each !== peer) };
    if (message !== "RequestVoteResponse") return node;
    return withElection(node, fields.term, ({ votes, isWon }) => (
      { votes: { [peer]: !fields.granted ? "refused" : isWon ? "late" : "granted", ...votes } }));
  },

  happened(node, { what, fields = {}, at_ms, number }) {
    switch (what) {
      case "fault armed": return { ...node, armed: fields.fault };
      case "fault began": {
        const isKilled = FATAL_FAULTS.includes(fields.fault);
        return { ...node, armed: "", fault: fields.fault, isKilled, isRunning: node.isRunning && !isKilled };
      }
      case "fault ended": case "fault failed": return { ...node, armed: "", fault: "", isKilled: false };
      case "exited": return { ...node, isRunning: false };
      // A cluster node's last state is that of its previous life, so it stays down until it records a new one.
      case "started": return { ...node, isKilled: false, isRunning: node.isRunning || !node.role };
      case "silent": case "heard again": return { ...node, isSilent: what === "silent" };
      case "disk full": case "disk has space": return { ...node, isDiskFull: what === "disk full" };
      case "log truncated": return { ...node, truncated: { ...fields, at_ms, number } };
      case "entries created": return { ...node, contents: [...node.contents, ...fields.contents].slice(-CONTENTS_KEPT) };
      case "entries loaded": {
        const others = node.contents.filter(([index, term]) => !fields.contents.some((each) => each[0] === index && each[1] === term));
        return { ...node, contents: [...others, ...fields.contents].sort((a, b) => a[0] - b[0]).slice(-CONTENTS_KEPT) };
      }
      default: return node;
    }
  },
};

const withElection = (node, term, change) =>
  ({ ...node, elections: node.elections.map((election) => (election.term === term ? { ...election, ...change(election) } : election)) });

function withCondition(node, at_ms) {
  // A silent node has a fault that the lab did not cause, such as a paused container.
  const unforced = node.isSilent ? "silent" : node.isDiskFull ? "disk full" : "up";
  const condition = node.isRunning ? CONDITIONS[node.fault] ?? unforced : "down";
  return condition === node.condition ? node : { ...node, condition, since_ms: at_ms };
}

function ordersAfter(orders, { what, fields, at_ms }) {
  const change =
    what === "received" ? { clocks: {}, verified: "" }
    : what === "verified" ? { verified: fields.event, clocks: { ...orders.find(({ id }) => id === fields.order_id)?.clocks, [fields.event]: fields.clock } }
    : what === "accepted" ? { isAccepted: true, orderNumber: fields.order_number, books: fields.books }
    : what === "completed" ? { outcome: fields.approved ? "approved" : "rejected", orderNumber: fields.order_number, ended_ms: at_ms }
    : null;
  if (!change) return orders;
  const id = fields.order_id;
  if (orders.some((order) => order.id === id)) return orders.map((order) => (order.id === id ? { ...order, ...change } : order));
  return [{ id, began_ms: what === "completed" ? 0 : at_ms, ...change }, ...orders].slice(0, ORDERS_KEPT);
}

/** Takes an id or its start. An order has no number until the queue has stored it. */
export const orderNumberOf = (frame, id) => frame.orders.find((order) => order.id.startsWith(id))?.orderNumber;

/** Returns "000-037 (f1059860)". Customers know the number, and messages and logs have the id. */
export const orderName = (id, orderNumber) => (orderNumber ? `${orderNumber} (${id.slice(0, 8)})` : id.slice(0, 8));

/** Returns the term of a node's log entry, 0 if the entry is older than the recorded terms, or null if there is none. */
export function termAt(node, index) {
  if (index < 1 || index > node.last_index) return null;
  return node.terms.findLast(([first]) => first <= index)?.[1] ?? 0;
}

/** Returns the summary of an entry in this node's cluster, if it was created or loaded during the recording. */
export function contentOf(frame, name, index, term) {
  for (const [other, { contents }] of Object.entries(frame.nodes)) {
    const found = contents.length && clusterOf(other) === clusterOf(name) && contents.findLast((each) => each[0] === index && each[1] === term);
    if (found) return found[2].replace(/order ([0-9a-f]{8})/g, (_, id) => `order ${orderName(id, orderNumberOf(frame, id))}`);
  }
  return undefined;
}

/** Returns "bully" or "etcd" if the cluster's nodes have reported that engine. Otherwise it is taken for Raft. */
export const engineOf = (frame, cluster) => Object.entries(frame?.nodes ?? {}).find(([name, node]) => node.engine && clusterOf(name) === cluster)?.[1].engine ?? "raft";

/** Bully has no terms. Its nodes report the highest epoch that they know instead. */
export const termWord = (engine) => (engine === "bully" ? "epoch" : "term");

/** Returns "db_node" for "db-node2", as utils/cluster/topology.py does. */
export const clusterOf = (name) => name.replace(/_?\d+$/, "").replace("db-node", "db_node");

/** Returns the candidates of a term in this node's cluster, if there were several and none is known to have won. */
export function splitBetween(frame, name, term) {
  const candidacies = Object.entries(frame.nodes)
    .filter(([other]) => clusterOf(other) === clusterOf(name))
    .flatMap(([other, { elections }]) => elections.filter((election) => election.term === term).map(({ isWon }) => ({ other, isWon })));
  return candidacies.length > 1 && !candidacies.some(({ isWon }) => isWon) ? candidacies.map(({ other }) => other).sort() : [];
}
