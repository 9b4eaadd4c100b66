"""Detects that larger orders keep overtaking a small one."""

from typing import Final

from order_queue import queue_commands as commands
from order_queue.replica import QueueReplica

# An order starves once the log has grown past it by this many entries for each order that the queue can hold.
_STARVING_POSITIONS_PER_ORDER: Final = 3
_STARVING_POSITIONS_MIN: Final = 30_000
STARVING: Final = (
    "The order queue refuses new orders, because its oldest order has waited too long. "
    "It accepts them again once the executors have reached that order."
)


class Starvation:
    """Refuses new orders while larger ones have overtaken the oldest waiting order for too long, so the queue drains.

    The watermark passes only claimed orders, so this also bounds the memory of the executors and the participants.

    Only the entries that this leader has seen while the order was waiting count. An order may be much older without
    starving: it may be stuck and unclaimed for a moment, as after a failover, or a recovery may have skipped positions.
    """

    def __init__(self, replica: QueueReplica) -> None:
        self._replica = replica
        self._period = self._current_period()
        # At the log index `_checked_at`, no order below the position `_reached` had been waiting.
        self._reached = 0
        self._checked_at = 0

    def refusal(self) -> commands.Full | None:
        replica = self._replica
        now = replica.last_applied + 1
        if self._period != self._current_period():
            self._period, self._reached, self._checked_at = self._current_period(), now, now
        oldest_waiting = replica.machine.queue.completed(now, replica.claims.held).below
        if oldest_waiting >= self._reached:
            self._reached, self._checked_at = oldest_waiting, now
            waiting_since = oldest_waiting
        else:
            waiting_since = self._checked_at
        positions_max = max(_STARVING_POSITIONS_MIN, _STARVING_POSITIONS_PER_ORDER * replica.bounds.pending_max)
        if replica.last_applied - waiting_since <= positions_max:
            return None
        return commands.Full("log entries since the oldest waiting order", positions_max)

    def _current_period(self) -> tuple[int, int]:
        return self._replica.node.status.term, self._replica.machine.skipped
