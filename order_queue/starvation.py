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


def starvation(replica: QueueReplica) -> commands.Full | None:
    """Returns a refusal while larger orders have overtaken the oldest one for too long, so that the queue drains.

    The executors and the participants keep their records of all orders after the oldest pending one, so this also
    bounds their memory. A claimed order does not count, because refusing others would not complete it.
    """
    oldest = replica.machine.queue.oldest_pending()
    if oldest is None or oldest.order_id in replica.claims.held:
        return None
    positions_max = max(_STARVING_POSITIONS_MIN, _STARVING_POSITIONS_PER_ORDER * replica.bounds.pending_max)
    if replica.last_applied - oldest.position <= positions_max:
        return None
    return commands.Full("log entries since the oldest waiting order", positions_max)
