// Says how important a recorded event is, and puts it into words. This module does not touch the DOM.

import { orderName, orderNumberOf, splitBetween, termWord } from "./frames.js";
import { pointsOf } from "./points.js";

/** Levels of detail. Each includes the ones before it. SILENT events, such as a timer's restart, are never a step. */
export const [MILESTONE, PROTOCOL, REPLICATION, HEARTBEAT, SILENT] = [0, 1, 2, 3, 4];

// A message that has not arrived after this time counts as lost, until it does arrive.
export const LATE_MS = 500;

const PARTICIPANTS = { database: "db_node", payment: "payment-service" };
const ORDER_EVENTS = ["received", "verified", "evicted", "accepted", "completed", "decided", "resolved", "raised", "standing", "response", "outcome", "promises checked"];
const BOOKKEEPING = ["entries created", "entries loaded", "in doubt loaded"];
const ROLES = { leader: "becomes leader", candidate: "becomes a candidate", "pre-candidate": "starts a pre-vote", follower: "becomes a follower" };
const BULLY_ROLES = {
  candidate: "starts an election", waiting: "waits for an announcement", leader: "makes itself the leader", fenced: "steps down, because another node has raised the epoch", resigned: "resigns",
};
const FAULTS = {
  kill: "is killed", down: "is killed and kept down", pause: "is paused", cut: "is partitioned", deafen: "is partitioned one way",
  slow: "has a slow network", disk: "has a slow disk", bug: "has a bug for the next order", "die-at": "dies", "pause-at": "is paused",
};
// These faults are over as soon as they have begun.
const MOMENTARY = {
  timeout: () => "has its election timer run out by force", campaign: () => "is asked to start an election", drop: (message) => `loses an incoming ${message}`,
};
const ENDS = {
  pause: "resumes", "pause-at": "resumes", cut: "is no longer partitioned", deafen: "is no longer partitioned",
  slow: "has a normal network again", disk: "has a normal disk again", bug: "has no bug any more",
};
const HAPPENINGS = {
  "fault armed": ({ point, message }, node) => (message ? `will lose the next incoming ${message}` : `has a crash point set${where(node, point)}`),
  "fault began": ({ fault, point, message }, node) => MOMENTARY[fault]?.(message) ?? `${FAULTS[fault]}${where(node, point)}`,
  "fault ended": ({ fault }) => ENDS[fault] ?? (fault in MOMENTARY ? "has no fault any more" : "is no longer kept down"),
  "fault failed": ({ why }) => `did not get its fault: ${why}`,
  exited: ({ preparing }) => (preparing ? "exits, to restart with fault hooks" : "has exited"),
  started: () => "has restarted",
  silent: () => "has stopped recording events",
  "heard again": () => "records events again",
  "disk full": () => "has a full disk",
  "disk has space": () => "has disk space again",
  "events lost": () => "has missed some events",
  "log truncated": (fields) => `deletes its conflicting ${entries(fields.first_index, fields.last_index)}`,
  "snapshot installed": ({ index }) => `installs a snapshot up to index ${number(index)}`,
  received: (fields) => `receives ${order(fields)}`,
  verified: (fields) => `completes step ${fields.event} of ${order(fields)}`,
  evicted: (fields) => `${Object.keys(fields.final_clock).length ? `receives the final clock, ${fields.is_ahead ? "is" : "is not"} ahead of it, and ` : ""}deletes ${order(fields)}`,
  "epoch raised": ({ epoch }) => `has raised the epoch in the database to ${epoch}`,
  accepted: (fields) => `accepts ${order(fields)}`,
  completed: (fields) => `records ${order(fields)} as ${fields.approved ? "approved" : "rejected"}`,
  decided: (fields) => `has durably decided to ${decision(fields)} ${order(fields)}`,
  "decision found": (fields) => `finds the decision to ${decision(fields)} ${order(fields)} in its log`,
  "decision refused": (fields) => `cannot record a decision for ${order(fields)}`,
  raised: (fields) => `raises an exception for ${order(fields)}`,
  resolved: (fields) => `applies the decision to ${decision(fields)} ${order(fields)}`,
  "entries created": ({ contents }) => `creates ${entries(contents[0][0], contents.at(-1)[0])}`,
  "entries loaded": () => "tells the lab what its log contains",
  "in doubt loaded": ({ participant }) => `has asked ${participant} for its orders in doubt`,
  standing: (fields) => `is now ${fields.phase} for ${order(fields)}`,
  response: ({ status }) => `get a response with status ${status}`,
  outcome: ({ state }) => `learn that an order is ${state}`,
  "promises checked": ({ broken }) => `checks the promises: ${broken.length ? `${broken.length} broken` : "all are kept"}`,
};
// A new page gets each process's latest events. The end of a fault that the page has not seen is no news.
const HAS_CAUSE = {
  "fault ended": (node) => node.fault, started: (node) => !node.isRunning, "heard again": (node) => node.isSilent, "disk has space": (node) => node.isDiskFull,
};

export const number = (value) => value.toLocaleString("en");
const entries = (first, last) => (first === last ? `entry ${number(first)}` : `entries ${number(first)}–${number(last)}`);
const terms = (first, last) => (first === last ? `term ${first}` : `terms ${first}–${last}`);
const order = (fields) => `order ${orderName(fields.order_id, fields.order_number)}`;
const where = (node, point) => (point ? ` ${new Map(pointsOf(node)).get(point) ?? point}` : "");
const decision = (fields) => (fields.commit ? "commit" : "abort");

/** `before` and `after` are the event's node in the frames around it. A received message has the level of its sending. */
export function levelOf(event, before, after) {
  if (BOOKKEEPING.includes(event.what) || (event.what === "fault ended" && event.fields?.fault in MOMENTARY)) return SILENT;
  if (event.what in HAS_CAUSE && !(before && HAS_CAUSE[event.what](before))) return SILENT;
  if (event.message === "Probe") return MILESTONE;
  if (event.kind === "happened") return ORDER_EVENTS.includes(event.what) ? PROTOCOL : MILESTONE;
  if (event.kind === "state") {
    if (!before?.role || !after.isRunning) return SILENT;
    if (after.engine === "bully") return before.role !== after.role || before.leader !== after.leader || !before.isRunning ? MILESTONE : before.term !== after.term ? PROTOCOL : SILENT;
    if (before.role !== after.role || !before.isRunning || after.term > before.term + 1) return MILESTONE;
    if (before.term !== after.term || before.voted_for !== after.voted_for) return PROTOCOL;
    return stateChanges(before, after).length ? REPLICATION : SILENT;
  }
  if (event.message === "AppendEntries") return event.fields.entries?.length ? REPLICATION : HEARTBEAT;
  if (event.message === "Ping" || event.message === "Pong") return event.fields.leads === false ? PROTOCOL : HEARTBEAT;
  if (event.message === "Coordinator") return before?.announced === after?.announced ? HEARTBEAT : PROTOCOL;
  // A read changes no state, like the heartbeats that confirm it.
  if (event.message.startsWith("ReadIndex")) return HEARTBEAT;
  if (event.message !== "AppendEntriesResponse") return PROTOCOL;
  return event.fields.success && before?.acknowledged === after?.acknowledged ? HEARTBEAT : REPLICATION;
}

function stateChanges(before, after) {
  if (!before.isRunning) return [`recovers as a ${after.role} in term ${after.term}${after.voted_for ? `, and reads voted_for ${after.voted_for} from its disk` : ""}`];
  const isNewTerm = before.term !== after.term;
  const hasVoted = after.voted_for && (isNewTerm || before.voted_for !== after.voted_for);
  const firstNew = before.truncated?.number > before.number ? before.truncated.first_index : before.last_index + 1;
  return [
    before.role !== after.role ? `${ROLES[after.role]} in term ${after.term}` : isNewTerm && `moves to term ${after.term}`,
    after.term > before.term + 1 && `skips ${terms(before.term + 1, after.term - 1)}`,
    hasVoted && after.role === "follower" && `votes for ${after.voted_for}`,
    after.last_index >= firstNew && `appends ${entries(firstNew, after.last_index)}`,
    after.commit_index > before.commit_index && `advances its commit index to ${number(after.commit_index)}`,
  ].filter(Boolean);
}

function bullyChanges(before, after) {
  const role = after.role === "follower" ? `follows ${after.leader}` : BULLY_ROLES[after.role];
  if (!before.isRunning) return [`recovers, and ${role}`];
  return [(before.role !== after.role || before.leader !== after.leader) && role, before.term !== after.term && `now knows epoch ${after.term}`].filter(Boolean);
}

/** Returns a message's name with its gist, such as "RequestVoteResponse (granted)". */
export function titleOf({ message, fields }) {
  const gist =
    message === "AppendEntries" ? (fields.entries?.length ? entries(fields.entries[0][0], fields.entries.at(-1)[0]) : "heartbeat")
    : message === "AppendEntriesResponse" ? (fields.success ? "success" : "rejected")
    : message.endsWith("VoteResponse") ? (fields.granted ? "granted" : "refused")
    : message === "Decide" ? decision(fields)
    : message === "Probe" ? "refused"
    : message === "Coordinator" ? "announcement"
    : message === "Pong" ? !fields.leads && "refused: it does not lead"
    : fields.vote ?? fields.resolution;
  return gist ? `${message} (${gist})` : message;
}

/** Returns the recipient of a sent message. A client of a cluster may not know which node its request will reach. */
export function recipientOf({ event, arrival }) {
  const isToParticipant = ["Prepare", "Decide", "Resolution"].includes(event.message);
  return arrival?.event.node || event.peer || (isToParticipant ? PARTICIPANTS[event.fields.participant] : "order_executor");
}

/** Returns "delivered", "delayed", "lost" or "travelling" for a sent message, given the time of the newest event. */
export function fateOf({ event, arrival }, newestMs) {
  if (event.message === "Probe" || event.is_lost) return "lost";
  const isLate = (arrival?.event.at_ms ?? newestMs) - event.at_ms > LATE_MS;
  return arrival ? (isLate ? "delayed" : "delivered") : isLate ? "lost" : "travelling";
}

/** Returns an event's fields. Only the queue records an order's number, so other events get it from the frame. */
export function fieldsWithOrderNumber({ event: { fields = {} }, frame }) {
  const order_number = fields.order_id && orderNumberOf(frame, fields.order_id);
  return order_number ? { order_number, ...fields } : fields;
}

/** Returns a sentence for an entry of the recording. */
export function describe(entry) {
  const { event, before, frame } = entry;
  const { node } = event;
  const fields = fieldsWithOrderNumber(entry);
  if (event.message === "Probe") return `${node} probes its leader ${event.peer} and is refused, so its election timer jumps from ${fields.timer_before_ms} to ${fields.timer_ms} ms`;
  if (event.kind === "sent") return `${node} sends ${titleOf(event)} to ${recipientOf(entry)}`;
  if (event.kind === "received") return `${node} receives ${titleOf(event)}${event.peer ? ` from ${event.peer}` : ""}`;
  if (event.kind === "happened") return `${node} ${HAPPENINGS[event.what]?.(fields, node) ?? event.what}`;
  const after = frame.nodes[node];
  const changes = !before?.role ? [] : event.engine === "bully" ? bullyChanges(before, after) : [...failedElection(entry), ...stateChanges(before, after)];
  return `${node} ${changes.join(", ") || `is ${event.role} in ${termWord(event.engine)} ${event.term}`}`;
}

function failedElection({ event, before, frame }) {
  const givesUp = before.isRunning && before.role === "candidate" && (event.role === "pre-candidate" || event.term > before.term);
  if (!givesUp) return [];
  const rivals = splitBetween(frame, event.node, before.term).filter((name) => name !== event.node);
  return [`has no majority in term ${before.term}${rivals.length ? ` (a split vote with ${rivals.join(" and ")})` : ""}`];
}
