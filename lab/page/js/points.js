// The crash points at which a process can die or pause, and the messages that it can lose. The labels match
// lab/faults/in_process.py and lab/faults/in_protocols.py.

const CALLS = {
  order_executor: {
    "queue-dequeue": "it takes an order from the queue",
    "database-prepare": "it asks the database for its vote",
    "payment-prepare": "it asks payment for its vote",
    "log-record": "it records the decision",
    "database-decide": "it sends the decision to the database",
    "payment-decide": "it sends the decision to payment",
    "queue-complete": "it reports the order's outcome to the queue",
  },
  order_queue: { "queue-dequeue": "it hands out an order", "queue-complete": "it records an order's outcome" },
  "db-node": { "database-prepare": "it votes", "database-decide": "it sells the copies" },
  "payment-service": { "payment-prepare": "it votes", "payment-decide": "it charges the customer" },
};

/** Returns a process's crash points as [label, description] pairs. Only cluster nodes and payment have crash points. */
export function pointsOf(process) {
  const cluster = Object.keys(CALLS).find((name) => process.startsWith(name));
  const victim = cluster === "order_executor" ? "executor" : "service";
  return Object.entries(CALLS[cluster] ?? {}).flatMap(([call, words]) =>
    // The queue is polled even when it is empty, so "before" would trigger without an order.
    (call === "queue-dequeue" ? ["after"] : ["before", "after"])
      .map((moment) => [`${call}-${moment}-${victim}`, `${moment} ${words}`]));
}

const RAFT = ["AppendEntries", "Heartbeat", "AppendEntriesResponse", "PreVote", "PreVoteResponse", "RequestVote", "RequestVoteResponse"];
const OF_COMMIT = { order_executor: ["Vote", "Acknowledgement"], "db-node": ["Prepare", "Decide"], "payment-service": ["Prepare", "Decide"] };

/** Returns the kinds of message that a process can lose. */
export const messagesOf = (process, runsRaft) => [...runsRaft ? RAFT : [], ...Object.entries(OF_COMMIT).find(([name]) => process.startsWith(name))?.[1] ?? []];
