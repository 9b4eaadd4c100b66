// The points of an order at which a process can die or pause. Their names are those of lab/faults/in_process.py.

const CALLS = {
  order_executor: {
    "queue-dequeue": "it takes an order from the queue",
    "database-prepare": "it asks the database for its vote",
    "payment-prepare": "it asks payment for its vote",
    "log-record": "it records the decision",
    "database-decide": "it tells the database the decision",
    "payment-decide": "it tells payment the decision",
    "queue-complete": "it tells the queue how the order has ended",
  },
  order_queue: { "queue-dequeue": "it hands out an order", "queue-complete": "it notes how an order has ended" },
  "db-node": { "database-prepare": "it votes", "database-decide": "it sells the copies" },
  "payment-service": { "payment-prepare": "it votes", "payment-decide": "it charges the customer" },
};

/** Pairs of a name and what it means. A process that no order waits for has none. */
export function pointsOf(process) {
  const cluster = Object.keys(CALLS).find((name) => process.startsWith(name));
  const victim = cluster === "order_executor" ? "executor" : "service";
  return Object.entries(CALLS[cluster] ?? {}).flatMap(([call, words]) =>
    // The queue is also asked when there is no order.
    (call === "queue-dequeue" ? ["after"] : ["before", "after"])
      .map((moment) => [`${call}-${moment}-${victim}`, `${moment} ${words}`]));
}
