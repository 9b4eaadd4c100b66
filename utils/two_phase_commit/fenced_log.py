"""A decision log with fencing: only the node that holds the current epoch can record decisions.

With the Bully algorithm, two nodes may both believe that they are the leader. A new leader therefore first increases
the epoch with a compare-and-set, and every write checks the writer's epoch atomically. From then on, no decision from
an older epoch can be recorded, so the new leader is sure to see all earlier decisions.
"""

from collections.abc import Sequence

import msgspec

from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog


class Epoch(msgspec.Struct, frozen=True):
    """A fencing token.

    A node picks a new `incarnation` each time it wins an election, so it never mistakes an old epoch for the one it
    currently holds.
    """

    number: int
    node_id: str
    incarnation: str


NO_EPOCH = Epoch(0, "", "")


class FencedLog:
    """Part of the database's replicated state machine."""

    def __init__(self, epoch: Epoch = NO_EPOCH, decisions: bytes | None = None) -> None:
        """`decisions` is a DecisionLog snapshot to restore."""
        self.epoch = epoch
        self.decisions = DecisionLog()
        if decisions is not None:
            self.decisions.restore(decisions)

    def raise_epoch(self, expected_number: int, node_id: str, incarnation: str, *, above: int) -> Epoch:
        """Starts a new epoch if the current epoch's number is still `expected_number` (compare-and-set).

        The new number is greater than both `expected_number` and `above`. Always returns the current epoch, whether or
        not it changed. To find out whether the call succeeded, check that the returned epoch has your `incarnation`.
        """
        if self.epoch.number == expected_number:
            self.epoch = Epoch(max(self.epoch.number, above) + 1, node_id, incarnation)
        return self.epoch

    def record(self, epoch: Epoch, commands: Sequence[Command]) -> tuple[OrderDecision | None, ...] | Epoch:
        """Returns each command's decision. If `epoch` is stale, records nothing and returns the current epoch."""
        if epoch != self.epoch:
            return self.epoch
        return tuple(self.decisions.record(command) for command in commands)
