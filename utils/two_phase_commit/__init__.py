"""Two-phase commit with presumed abort, whose coordinator keeps its decisions in a replicated log.

Only the subpackage `io` performs I/O. docs/learn/two_phase_commit.md explains the protocol. Read in this order:

1. messages.py has what the coordinator and the participants send each other.
2. participant.py votes, and applies decisions.
3. coordinator.py takes one order through both phases, by returning the actions of actions.py.
4. decision_log.py makes an order's first decision final.
5. io/journal.py keeps a participant's records on a disk, and io/replica.py keeps them in a cluster.
"""
