// Turns recorded two-phase commit messages into rows of an order's diagram (see order_rows.js).
//
// The stored history says nothing about a message that was lost or repeated, because such a message changes no clock.
// Only those messages get rows. The others are the arrows between the stored events.

import { EXECUTOR, attemptOf, hostOf, isSameAttempt } from "./order_words.js";

const RESPONSES = { Prepare: "Vote", Decide: "Acknowledgement" };
const EFFECTS = { Prepare: ["prepared", "declined", "busy"], Decide: ["committed", "aborted"] };
const VOTES_WITH_EVENTS = ["commit", "abort", "busy"];

export const isMessage = (event, kind, message) => event.kind === kind && event.message === message;
const isSameExchange = (a, b) => a.fields.participant === b.fields.participant && isSameAttempt(attemptOf(a), attemptOf(b));
const rowAt = (event, text, more) => ({ place: event.number, atMs: event.at_ms, host: hostOf(event.node), node: event.node, mark: "message", text, ...more });

/** Returns whether a recorded event shows that a participant's stored event has happened. */
export function reports(recorded, { host, event, attempt }) {
  if (recorded.fields?.participant !== host || !isSameAttempt(attempt, attemptOf(recorded))) return false;
  if (EFFECTS.Prepare.includes(event)) return isMessage(recorded, "sent", "Vote");
  return isMessage(recorded, "sent", "Acknowledgement") || (isMessage(recorded, "received", "Resolution") && recorded.fields.resolution === event);
}

/**
 * `events` are the rows with clocks. A returned row may have:
 * `causes`, the row at which its message arrives; `follows`, the row at which its message was sent;
 * `lostTo`, the host at which its message did not arrive; and `repeats`, the event that it reports again.
 */
export function messageRows(recorded, events, isCompleted) {
  const receipts = new Map(recorded.filter((event) => event.kind === "received").map((event) => [event.sent, event]));
  const lost = isCompleted ? "does not arrive" : "has not arrived";
  const effectOf = (message, request) =>
    events.find((event) => event.host === message.fields.participant && EFFECTS[request].includes(event.event) && isSameAttempt(event.attempt, attemptOf(message)));
  const decided = events.find((event) => event.event.endsWith(" decided"));
  const rows = [];

  // A participant that is down for a minute misses dozens of retries. They share one row.
  const addOrCount = (event, text, more) => {
    const last = rows.findLast((row) => row.participant === event.fields.participant);
    if (last?.once === text) last.text = `${text} (${++last.times} times)`;
    else rows.push(rowAt(event, text, { participant: event.fields.participant, once: text, times: 1, ...more }));
  };

  function request(sent) {
    const { message, node, fields: { participant } } = sent;
    const receipt = receipts.get(sent.number);
    const isRepeat = recorded.some((other) => other.number < sent.number && isMessage(other, "sent", message) && isSameExchange(other, sent));
    const isInherited = message === "Decide" && recorded.some((other) => other.what === "decision found" && other.node === node && other.number < sent.number);
    const text = `${node} ${isRepeat ? "repeats" : "sends"} ${message} to ${participant}`;
    if (!receipt) return addOrCount(sent, `${text}; it ${lost}`, { lostTo: participant });
    if (!isRepeat && !isInherited) return;
    const effect = effectOf(sent, message);
    const row = rowAt(sent, text, { participant });
    rows.push(row);
    if (effect && effect.place > receipt.number) row.causes = effect;
    else {
      row.causes = rowAt(receipt, `${receipt.node} receives it${effect ? `, and has already ${effect.event === "busy" ? "been busy" : effect.event}` : ""}`, { participant, repeats: effect });
      rows.push(row.causes);
    }
  }

  function response(sent, toRequest) {
    const { message, node, fields: { participant } } = sent;
    const receipt = receipts.get(sent.number);
    const effect = effectOf(sent, toRequest);
    if (!receipt) addOrCount(sent, `The ${message} from ${node} ${lost}`, { lostTo: EXECUTOR });
    // The votes of the decided attempt already have their arrows to the decision.
    else if (message === "Vote" && !isSameAttempt(decided?.attempt, attemptOf(sent))) {
      const isRefusal = !VOTES_WITH_EVENTS.includes(sent.fields.vote);
      const what = isRefusal ? `a refusal from ${participant}` : `the vote of ${participant}`;
      rows.push(rowAt(receipt, `${receipt.node} receives ${what}`, { participant, follows: isRefusal ? undefined : effect }));
    }
  }

  for (const event of recorded) {
    const toRequest = Object.keys(RESPONSES).find((name) => isMessage(event, "sent", RESPONSES[name]));
    if (toRequest) response(event, toRequest);
    else if (event.kind === "sent" && event.message in RESPONSES) request(event);
    else if (isMessage(event, "received", "Resolution")) addOrCount(event, `${event.node} is in doubt, asks, and is told: ${event.fields.resolution}`);
    else if (event.what === "decision found") rows.push(rowAt(event, `${event.node} finds the decision in its log`));
    else if (event.what === "decision refused") rows.push(rowAt(event, `${event.node} cannot record a decision: term ${event.fields.epoch} is over`));
  }
  return rows;
}
