// Combines an order's stored history (the trace) with the lab's recording into the rows and arrows of one diagram.
//
// A row has a `text`, a `mark`, a `host` (a service or a whole cluster) and a `lane` (the process that acts). Only events
// have a `stored` clock and a `clock` to show: faults and repeated messages tick none.
// `place` is a position in the recording, which is in causal order.

import { connect } from "./order_arrows.js";
import { faultRows } from "./order_faults.js";
import { isMessage, messageRows, reports } from "./order_messages.js";
import { EXECUTOR, HOSTS, VERIFICATION, attemptNamer, attemptOf, epochText, eventText, hostOf, isSameAttempt } from "./order_words.js";
import { seconds } from "./page.js";
import { epochOf, relation } from "./vector_clocks.js";

const WAIT_MS_MIN = 500;
// Nothing says which executor processed a refund.
const REFUND = ["refund requested", "refunded", "restocked"];

/** `recorded` is empty for an order that was placed while the lab was closed. */
export function orderDiagram(trace, recorded) {
  const events = inCausalOrder(withRecordedPrepares(trace.events, recorded));
  const attempts = attemptsOf(trace, events);
  const nameOf = attemptNamer(attempts);
  place(events, recorded);
  for (const event of events) {
    Object.assign(event, { mark: "event", text: eventText(event) + (event.attempt ? `, ${nameOf(event.attempt)}` : "") });
  }
  for (const attempt of attempts) attempt.leader = events.find((event) => isPrepareOf(event, attempt))?.node;

  const messages = messageRows(recorded, events, trace.queue.ended);
  const sorted = [...events, ...abandonedRows(recorded, events), ...messages, ...faultRows(recorded)].sort((a, b) => a.place - b.place);
  const rows = withWaits(withGaps(sorted, nameOf));
  const leaderOf = (epoch) => leaderLane(epoch, recorded);
  for (const row of rows.filter((each) => each.host)) row.lane = laneOf(row, leaderOf);
  for (const row of rows.filter((each) => each.lostTo)) row.lostTo = lastLane(row.lostTo, rows, row);
  const arrows = connect(rows, (event) => lastExecutor(event, recorded) ?? (REFUND.includes(event.event) ? EXECUTOR : leaderOf(epochOf(event.stored))));
  const lanes = new Set([...rows.flatMap((row) => [row.lane, row.lostTo]), ...arrows.map((arrow) => arrow.via)].filter(Boolean));
  const rank = (lane) => (HOSTS.includes(hostOf(lane)) ? HOSTS.indexOf(hostOf(lane)) : HOSTS.length);
  return { lanes: [...lanes].sort((a, b) => rank(a) - rank(b)), rows, arrows, attempts, nameOf };
}

/** Only the recording says which node of a cluster acted. Without it, the cluster's log stands for its nodes. */
function laneOf({ node = "", host, attempt }, leaderOf) {
  if (/\d$/.test(node)) return node;
  return host === EXECUTOR && attempt ? leaderOf(attempt.epoch) : host;
}

/** Executors keep their attempts in memory, so each leader needs its own lane even if its name is unknown. */
function leaderLane(epoch, recorded) {
  const leads = (each) => hostOf(each.node) === EXECUTOR && (isMessage(each, "sent", "Prepare") ? each.fields.epoch : each.term) === epoch;
  return recorded.find(leads)?.node ?? `${EXECUTOR}_${epochText(epoch).replace(" ", "_")}`;
}

/** Returns the lane in which the host acted last before this row, or else the first in which it appears. */
function lastLane(host, rows, row) {
  const acted = rows.slice(0, rows.indexOf(row)).findLast((each) => each.host === host && !each.isOutage && each.mark !== "recovery");
  return (acted ?? rows.find((each) => each.host === host))?.lane ?? host;
}

/** Returns the executor whose message led to this event of a participant or of the queue, if it was recorded. */
function lastExecutor({ witness, attempt }, recorded) {
  const isSent = (each) => each.kind === "sent" && hostOf(each.node) === EXECUTOR && isSameAttempt(attempt, attemptOf(each));
  return recorded.findLast((each) => each.number < witness?.number && (attempt ? isSent(each) : isMessage(each, "received", "Acknowledgement")))?.node;
}

/** An event has more causes than any of its causes has. Among concurrent events, those of an earlier term come first. */
function inCausalOrder(events) {
  const causes = new Map(events.map((event) => [event, events.filter((other) => relation(other.stored, event.stored) === "before").length]));
  return [...events].sort((a, b) => causes.get(a) - causes.get(b) || (a.attempt?.epoch ?? 0) - (b.attempt?.epoch ?? 0));
}

const isPrepareOf = (event, attempt) => event.event === "prepare" && isSameAttempt(event.attempt, attempt);

/** A leader stores its "prepare" event with its decision. If it dies first, only its Prepare message has the clock. */
function withRecordedPrepares(stored, recorded) {
  const events = stored.map((event) => ({ ...event, stored: event.storedClock ?? event.clock }));
  for (const sent of recorded.filter((event) => isMessage(event, "sent", "Prepare") && event.fields.clock)) {
    const attempt = attemptOf(sent);
    if (!events.some((event) => isPrepareOf(event, attempt))) events.push({ host: EXECUTOR, event: "prepare", attempt, stored: sent.fields.clock });
  }
  return events;
}

/** Returns the trace's attempts, and those that got no vote and are therefore only in the recording. */
function attemptsOf(trace, events) {
  const attempts = trace.attempts.map((attempt) => ({ ...attempt }));
  for (const { attempt } of events) {
    if (attempt && !attempts.some((other) => isSameAttempt(other, attempt))) attempts.push({ ...attempt, votes: {}, state: trace.queue.ended ? "given up" : "undecided" });
  }
  return attempts.sort((a, b) => a.epoch - b.epoch || a.number - b.number);
}

const stepOf = ({ what, fields }) => (what === "verified" ? fields.event : what === "received" ? what : undefined);

/** If verification fails for lack of a service, the customer retries. Only the last run is stored, with its clocks. */
function abandonedRows(recorded, events) {
  return recorded
    .filter((each) => stepOf(each) && !events.some((event) => event.witness === each))
    .map((each) => {
      const row = { place: each.number, atMs: each.at_ms, host: hostOf(each.node), event: stepOf(each), mark: "message" };
      return { ...row, text: `${eventText(row)} (abandoned run)` };
    });
}

/** Returns the recorded event that first shows that `event` has happened. */
function witnessOf(event, recorded) {
  const { event: name, attempt } = event;
  if (VERIFICATION.includes(name)) {
    const end = recorded.find((each) => each.what === "accepted")?.number ?? Infinity;
    return recorded.findLast((each) => stepOf(each) === name && each.number < end);
  }
  if (name === "enqueued") return recorded.find((each) => each.what === "accepted");
  if (name === "completed" || name === "rejection recorded") return recorded.find((each) => each.what === "completed");
  if (!attempt) return undefined;
  const prepare = recorded.find((each) => isMessage(each, "sent", "Prepare") && isSameAttempt(attempt, attemptOf(each)));
  if (name === "prepare") return prepare;
  // Only the attempt's own leader decides. A later leader may get the same decision as the response to its proposal.
  if (name.endsWith(" decided")) return recorded.find((each) => each.what === "decided" && each.node === prepare?.node);
  return recorded.find((each) => reports(each, event));
}

/** Gives each event its `place`, and its `node` and time if it was recorded. `events` are in causal order. */
function place(events, recorded) {
  for (const event of events) {
    const witness = witnessOf(event, recorded);
    if (witness) Object.assign(event, { witness, place: witness.number, atMs: witness.at_ms, node: witness.node });
  }
  const places = (event, side) => events.filter((other) => other.place !== undefined && relation(other.stored, event.stored) === side).map((other) => other.place);
  // A process may record an event after its effects, so no event is placed below one that it happened before.
  for (const event of events) if (event.place !== undefined) event.place = Math.min(event.place, ...places(event, "after"));
  // An event that was not recorded follows its causes directly. Without recorded causes, it precedes its effects directly.
  for (const event of events.filter((each) => each.place === undefined)) {
    const [causes, effects] = [places(event, "before"), places(event, "after")];
    event.place = causes.length ? Math.max(...causes) : effects.length ? Math.min(...effects) : 0;
  }
}

/** Adds a row where an attempt has votes but no "prepare" event, so that nobody else seems to have asked for them. */
function withGaps(rows, nameOf) {
  const seen = rows.filter((row) => row.event === "prepare").map((row) => row.attempt);
  return rows.flatMap((row) => {
    if (!row.attempt || row.host === EXECUTOR || seen.some((attempt) => isSameAttempt(attempt, row.attempt))) return [row];
    seen.push(row.attempt);
    return [{ host: EXECUTOR, attempt: row.attempt, mark: "gap", text: `The Prepare of the ${nameOf(row.attempt)} was not stored` }, row];
  });
}

/** Adds a row wherever the order stands still, because the rows are not drawn to scale. */
function withWaits(rows) {
  let sinceMs;
  return rows.flatMap((row, index) => {
    // Time counts from the order's first recorded event, and not from a fault that began earlier.
    if (row.atMs === undefined || (sinceMs === undefined && !row.event)) return [row];
    const waitedMs = row.atMs - (sinceMs ?? row.atMs);
    sinceMs = Math.max(row.atMs, sinceMs ?? 0);
    if (waitedMs < WAIT_MS_MIN) return [row];
    const next = awaitedStep(rows.slice(0, index), rows.slice(index));
    return [{ mark: "wait", text: next ? `The order waits ${seconds(waitedMs)} for ${next.event}` : `${seconds(waitedMs)} pass` }, row];
  });
}

/** Returns the first row below that has a step which the current verification run lacks, if the order is being verified. */
function awaitedStep(above, below) {
  const events = above.map((row) => row.event).filter(Boolean);
  if (!VERIFICATION.includes(events.at(-1))) return undefined;
  const done = events.slice(Math.max(0, events.lastIndexOf("received")));
  return below.find((row) => VERIFICATION.includes(row.event) && row.event !== "received" && !done.includes(row.event));
}
