"""Lets concurrent orders travel in groups, as group commit does for a database's transactions.

Most of a lone order's CPU time goes into messages, fsyncs and wake-ups. Calls that start together share all of them,
through verification, the three Raft logs and two-phase commit. An order therefore waits before verification, and
before the queue, until its group has half of the checkouts in progress. Up to two orders never wait.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final, Literal

# Each group costs as much CPU time as several orders. With only one, the services would take turns.
GROUPS: Final = 2
# The wait has a limit, because the other checkouts may be stuck, for example while the queue elects a leader.
WAIT_S_MAX: Final = 0.3

Stage = Literal["verification", "queue"]


@dataclass
class _Group:
    loop: asyncio.AbstractEventLoop
    timer: asyncio.TimerHandle
    size: int = 0
    released: asyncio.Event = field(default_factory=asyncio.Event)


class OrderGroups:
    """The groups that are forming before verification and before the queue.

    Request threads call `in_progress`. Everything else runs on the clients' event loop.
    """

    def __init__(self) -> None:
        # Maps the id of each order in progress to the groups that it has joined.
        self._orders: dict[str, dict[Stage, _Group]] = {}
        self._forming: dict[Stage, _Group] = {}

    @contextmanager
    def in_progress(self, order_id: str) -> Iterator[None]:
        """Counts the order during the block. Blocks for one order must not overlap."""
        self._orders[order_id] = {}
        try:
            yield
        finally:
            del self._orders[order_id]
            for stage, group in self._forming.copy().items():
                if self._is_full(group):
                    group.loop.call_soon_threadsafe(self._release_if_full, stage)

    async def wait(self, order_id: str, stage: Stage) -> float:
        """Waits until the order's group leaves for this stage, and returns the seconds that it waited.

        An order joins one group for each stage, so its concurrent calls leave together, and a retry does not wait. Nor
        does an order that is not in progress.
        """
        if (joined := self._orders.get(order_id)) is None:
            return 0.0
        loop = asyncio.get_running_loop()
        began_at = loop.time()
        if stage not in joined:
            if stage not in self._forming:
                self._forming[stage] = _Group(loop, loop.call_later(WAIT_S_MAX, self._release, stage))
            joined[stage] = self._forming[stage]
            joined[stage].size += 1
            self._release_if_full(stage)
        await joined[stage].released.wait()
        return loop.time() - began_at

    def _is_full(self, group: _Group) -> bool:
        return group.size * GROUPS >= len(self._orders)

    def _release_if_full(self, stage: Stage) -> None:
        if stage in self._forming and self._is_full(self._forming[stage]):
            self._release(stage)

    def _release(self, stage: Stage) -> None:
        group = self._forming.pop(stage)
        group.timer.cancel()
        group.released.set()
