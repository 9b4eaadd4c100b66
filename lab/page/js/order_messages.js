// Turns recorded two-phase commit messages into rows of an order's diagram (see order_rows.js).
//
// The stored history says nothing about a message that was lost or repeated, because such a message changes no clock.
// Only those messages get rows. The others are the arrows between the stored events.

import { EXECUTOR, attemptOf, epochText, hostOf, isSameAttempt } from "./order_words.js";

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
 * `causes`, the row at which its message arrives; `follows`, the row at which its message was first sent;
 * `lostTo`, the host at which its message did not arrive; `repeats`, the event that it reports again; and `finds`, the
 * event that it reads from the log.
 */
export function messageRows(recorded, events, isCompleted) {
  const receiptsOf = (sent) => recorded.filter((event) => event.sent === sent.number);
  // A follower receives a request too, but only redirects it.
  const isAnswered = (receipt) =>
    recorded.some((event) => event.number > receipt.number && event.node === receipt.node && isMessage(event, "sent", RESPONSES[receipt.message]) && isSameExchange(event, receipt));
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
    const isRepeat = recorded.some((other) => other.number < sent.number && isMessage(other, "sent", message) && isSameExchange(other, sent));
    const isInherited = message === "Decide" && recorded.some((other) => other.what === "decision found" && other.node === node && other.number < sent.number);
    const text = `${node} ${isRepeat ? "repeats" : "sends"} ${message} to ${participant}`;
    if (!receiptsOf(sent).length) return addOrCount(sent, `${text}; it ${lost}`, { lostTo: participant });
    const row = isRepeat || isInherited ? rowAt(sent, text, { participant }) : undefined;
    if (row) rows.push(row);
    const effect = effectOf(sent, message);
    // The channel repeats a call whose connection breaks, so one recorded request can arrive several times.
    for (const receipt of receiptsOf(sent).filter(isAnswered)) {
      if (effect?.place < receipt.number) {
        const origin = row ?? (message === "Decide" ? decided : events.find((event) => event.event === "prepare" && isSameAttempt(event.attempt, attemptOf(sent))));
        const already = effect.event === "busy" ? "was busy before" : `has already ${effect.event}`;
        rows.push(rowAt(receipt, `${receipt.node} receives ${message} again, and ${already}`, { participant, follows: origin, repeats: effect }));
      } else if (row && effect) row.causes = effect;
      else if (row) rows.push(rowAt(receipt, `${receipt.node} receives ${message}`, { participant, follows: row }));
    }
  }

  function response(sent, toRequest) {
    const { message, node, fields: { participant } } = sent;
    const [receipt] = receiptsOf(sent);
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
    else if (event.what === "raised") rows.push(rowAt(event, `${event.node} raises an exception instead of voting`));
    else if (event.what === "decision found") rows.push(rowAt(event, `${event.node} finds the decision in its log`, { finds: decided }));
    else if (event.what === "decision refused") rows.push(rowAt(event, `${event.node} cannot record a decision: ${epochText(event.fields.epoch)} is over`));
  }
  return rows;
}
