// Combines an order's stored history (the trace) with the lab's recording into the rows and arrows of one diagram.
//
// A row has a `host`, a `text` and a `mark`. Only events have a `clock`: faults and repeated messages tick none.
// `place` is a position in the recording, which is in causal order.

import { faultRows } from "./order_faults.js";
import { isMessage, messageRows, reports } from "./order_messages.js";
import { EXECUTOR, HOSTS, QUEUE, VERIFICATION, VERIFIERS, attemptNamer, attemptOf, eventText, hostOf, isSameAttempt } from "./order_words.js";
import { seconds } from "./page.js";
import { causalPairs, inCausalOrder, relation } from "./vector_clocks.js";

const WAIT_MS_MIN = 500;

/** `recorded` is empty for an order that was placed while the lab was closed. */
export function orderDiagram(trace, recorded) {
  // Among concurrent events, those of an earlier term come first.
  const byTerm = withRecordedPrepares(trace.events, recorded).sort((a, b) => (a.attempt?.epoch ?? 0) - (b.attempt?.epoch ?? 0));
  const events = inCausalOrder(byTerm);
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
  const hosts = [...new Set([...HOSTS, ...sorted.flatMap((row) => [row.host, row.lostTo ?? row.host])])].filter((host) => rows.some((row) => row.host === host || row.lostTo === host));
  return { hosts, rows, arrows: arrowsOf(events, messages, rows), attempts, nameOf };
}

const isPrepareOf = (event, attempt) => event.event === "prepare" && isSameAttempt(event.attempt, attempt);

/** A leader stores its "prepare" event with its decision. If it dies first, only its Prepare message has the clock. */
function withRecordedPrepares(stored, recorded) {
  const events = stored.map((event) => ({ ...event, clock: event.storedClock ?? event.clock }));
  for (const sent of recorded.filter((event) => isMessage(event, "sent", "Prepare") && event.fields.clock)) {
    const attempt = attemptOf(sent);
    if (!events.some((event) => isPrepareOf(event, attempt))) events.push({ host: EXECUTOR, event: "prepare", attempt, clock: sent.fields.clock });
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
  const places = (event, side) => events.filter((other) => other.place !== undefined && relation(other.clock, event.clock) === side).map((other) => other.place);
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
    return [{ host: EXECUTOR, mark: "gap", text: `The Prepare of the ${nameOf(row.attempt)} was not stored` }, row];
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
    const done = VERIFICATION.indexOf(rows.slice(0, index).findLast((each) => each.event)?.event);
    const next = done < 0 ? undefined : rows.slice(index).find((each) => each.event && each.event === VERIFICATION[done + 1]);
    return [{ mark: "wait", text: next ? `The order waits ${seconds(waitedMs)} for ${next.event}` : `${seconds(waitedMs)} pass` }, row];
  });
}

/** An arrow goes `from` one row `to` another, and `via` the host that passes the clock on without an event. */
function arrowsOf(events, messages, rows) {
  const arrows = messages.flatMap((row) => [...(row.causes ? [{ from: row, to: row.causes }] : []), ...(row.follows ? [{ from: row.follows, to: row, via: row.via }] : [])]);
  const explained = new Set(arrows.map((arrow) => arrow.to));
  for (const [cause, to] of causalPairs(events)) {
    if (explained.has(to)) continue;
    // If a participant had to respond again, its last response is the one that counted.
    const from = rows.slice(0, rows.indexOf(to)).findLast((row) => row.repeats === cause) ?? cause;
    arrows.push({ from, to, via: relay(from.host, to.host) });
  }
  return arrows;
}

/** The verification services reach the queue only through the orchestrator, and the participants only talk to an executor. */
function relay(from, to) {
  if (VERIFIERS.includes(from)) return to === QUEUE ? "orchestrator" : undefined;
  return from === "orchestrator" || from === EXECUTOR || to === EXECUTOR ? undefined : EXECUTOR;
}
