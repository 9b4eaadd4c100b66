"""The order queue: a priority queue, replicated with Raft, that holds each accepted order until it has a result.

The orchestrator enqueues an order and waits for its outcome. The executors' leader claims it, runs two-phase commit,
and reports the result. A claim removes nothing, so an order survives the executor that took it.

Read in this order:

1. queue_commands.py: the commands in the log.
2. queue_core.py and order_heap.py: the pending orders, which every node derives from them.
3. claims.py: which orders an executor is working on. Only the leader knows this.
4. servicer.py: the RPCs. They propose through replica.py, and wait in wakeups.py.
5. machine.py: the whole replicated state, with the completed orders (completed/).
6. node.py: how one process is assembled.

capacity.py, memory.py and starvation.py say when the queue refuses orders.
status_servicer.py and lab_reports.py show its state to operators and the lab.
pending_servicer.py lets the owner see what a pending order waits for, and end it.
records/ writes completed orders to PostgreSQL. witnesses/ stops the queue if a store has lost data.
The shop adds everything that happens to an order after its completion, through extension.py.
"""
