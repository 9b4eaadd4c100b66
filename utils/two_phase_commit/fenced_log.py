"""A decision log with fencing: only the node that holds the current epoch can record decisions.

Under Bully, two nodes may both believe that they are the leader. A new leader therefore first raises the epoch by
compare-and-set, and every write checks the writer's epoch atomically. After a raise, no decision from an older epoch
can be recorded, so the new leader can read all earlier decisions.
"""

from collections.abc import Sequence

import msgspec

from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog


class Epoch(msgspec.Struct, frozen=True):
    """A fencing token. `incarnation` is unique per election win, so a node never mistakes an old epoch for its own."""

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
        """Raises the epoch past both `expected_number` and `above`, if the epoch still has `expected_number`.

        Returns the current epoch. The caller holds that epoch if it carries the caller's incarnation.
        """
        if self.epoch.number == expected_number:
            self.epoch = Epoch(max(self.epoch.number, above) + 1, node_id, incarnation)
        return self.epoch

    def record(self, epoch: Epoch, commands: Sequence[Command]) -> tuple[OrderDecision | None, ...] | Epoch:
        """Returns each command's decision. If `epoch` is stale, records nothing and returns the current epoch."""
        if epoch != self.epoch:
            return self.epoch
        return tuple(self.decisions.record(command) for command in commands)
