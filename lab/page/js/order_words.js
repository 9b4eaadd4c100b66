// The hosts of an order, and the words for its events and commit attempts.

import { engineOf, termWord } from "./frames.js";
import { recording } from "./recording.js";
// lab/verification_steps.py generates this module.
import { STEPS, VERIFICATION } from "./verification_steps.js";

export const EXECUTOR = "order_executor";
export const QUEUE = "order_queue";
export const VERIFIERS = ["transaction_verification", "fraud_detection", "suggestions"];
/** In the order of the lanes, and of the entries of a displayed clock. */
export const HOSTS = ["orchestrator", ...VERIFIERS, QUEUE, EXECUTOR, "database", "payment"];

const PREFIXES = { order_queue_: QUEUE, order_executor_: EXECUTOR, "db-node": "database", "payment-service": "payment", orchestrator: "orchestrator" };

/** Returns the host of a process. In the stored history, a cluster counts as one host. */
export const hostOf = (node) => Object.entries(PREFIXES).find(([prefix]) => node.startsWith(prefix))?.[1] ?? node;

/** The words for each verification step, and a verification's events in causal order. */
export { STEPS, VERIFICATION };

const EVENTS = {
  received: "receives the checkout",
  enqueued: "commits the order to the queue",
  "rejection recorded": "records that verification rejected the order",
  prepare: "asks for votes",
  prepared: "votes yes",
  declined: "votes no",
  busy: "is busy and cannot vote",
  "commit decided": "decides to commit",
  "reject decided": "decides to reject",
  committed: "commits",
  aborted: "aborts",
  completed: "records the result",
  "refund requested": "records a request for a refund",
  refunded: "records the refund",
  restocked: "puts the copies back in stock",
};

/** Describes an event of the trace. `node` is the process in which it was recorded, if any. */
export function eventText({ event, host, node }) {
  return event in STEPS ? `${event}: ${STEPS[event]}` : `${node ?? host} ${EVENTS[event] ?? event}`;
}

/** Returns "term 5", or "epoch 5" if the executors use Bully. */
export const epochText = (epoch) => `${termWord(engineOf(recording.newest?.frame, EXECUTOR))} ${epoch}`;

const ORDINALS = ["first", "second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth", "tenth"];

/**
 * Returns a function that names an attempt, such as "second attempt (term 5)".
 * Each leader numbers its attempts from 1, so the attempts of earlier terms are added.
 */
export function attemptNamer(attempts) {
  const perEpoch = new Map();
  for (const { epoch, number } of attempts) perEpoch.set(epoch, Math.max(number, perEpoch.get(epoch) ?? 0));
  return ({ epoch, number }) => {
    const place = [...perEpoch].reduce((sum, [other, count]) => sum + (other < epoch ? count : 0), number);
    return `${place <= ORDINALS.length ? `${ORDINALS[place - 1]} attempt` : `attempt ${place}`} (${epochText(epoch)})`;
  };
}

/** Returns the attempt to which a recorded event belongs, in the form that the trace uses. */
export const attemptOf = ({ fields }) => ({ epoch: fields.epoch, number: fields.attempt });
export const isSameAttempt = (a, b) => a?.epoch === b.epoch && a?.number === b.number;
