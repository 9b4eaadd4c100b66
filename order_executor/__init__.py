"""The executors: they elect a leader, which takes orders from the queue and coordinates their two-phase commit.

The leader records each decision in a replicated log before any participant hears it. Its successor can therefore
deliver that decision, and no participant has to wait for a crashed coordinator.

Read in this order:

1. ports.py: what an executor needs from the queue and from an election.
2. executor.py: starts and stops the leader's work as the leadership changes.
3. leader_epoch.py: that work, and steps.py: its calls. The protocol itself is in utils/two_phase_commit.
4. consensus_election.py and bully/: the two kinds of election.
5. node.py: how one process is assembled.

set_aside.py keeps a failing order from delaying the others. waits.py says what an order waits for, and stuck_orders.py
lets the owner end that wait.
eligibility.py and gated_election.py keep a node from working with a wrong setup, or with a log that has lost data.
Through extension.py, the shop adds the leader's background work: refunds and bills.
"""
