"""Lets concurrent orders travel in groups, as group commit does for a database's transactions.

Most of a lone order's CPU time goes into messages, fsyncs and wake-ups. Calls that start together share all of them,
through verification, the three Raft logs and two-phase commit. An order therefore waits before verification, until its
group has half of the checkouts in progress. Up to two orders never wait.

Before the queue, an order waits only for its own group. So one group can use the orchestrator while the other is in
the services, and both cores have work.

| fault | the waiting orders |
|---|---|
| the other group is stuck, for example in an election | leave for verification after WAIT_S_MAX |
| a member's verification is slow, hangs or is retried | wait for the duration of their own, at most WAIT_S_MAX |
| a member is rejected, or fails | stop waiting for it when its checkout ends |
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final, Literal

from orchestrator.clients.verification import VerificationService

# Each group costs as much CPU time as several orders. With only one, the services would take turns.
GROUPS: Final = 2
WAIT_S_MAX: Final = 0.3

Stage = Literal["verification", "queue"]


class _Group:
    """The orders that leave for verification together, and then for the queue."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        # The ids of the members that have neither reached the queue nor ended.
        self.verifying: set[str] = set()
        self.is_forming = True
        self.left_at = 0.0
        self._held: list[asyncio.Event] = []
        self._held_until_max = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def is_ready(self, in_progress: int) -> bool:
        """Returns whether the group holds orders that have nobody left to wait for."""
        if not self._held:
            return False
        if self.is_forming:
            return len(self.verifying) * GROUPS >= in_progress
        return not self.verifying

    def hold(self, released: asyncio.Event, wait_s: float = WAIT_S_MAX) -> None:
        """Sets the event at the next `release`. That comes after `wait_s`, unless a later order postpones it."""
        now = self.loop.time()
        if self._timer is None:
            self._held_until_max = now + WAIT_S_MAX
        else:
            self._timer.cancel()
        self._held.append(released)
        self._timer = self.loop.call_at(min(now + wait_s, self._held_until_max), self.release)

    def release(self) -> None:
        if self.is_forming:
            self.is_forming, self.left_at = False, self.loop.time()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        for released in self._held:
            released.set()
        self._held.clear()


@dataclass
class _Order:
    group: _Group | None = None
    verification_calls: int = 0
    may_verify: asyncio.Event = field(default_factory=asyncio.Event)


class OrderGroups:
    """The checkouts in progress, and their groups.

    Request threads call `in_progress`. Everything else runs on the clients' event loop.
    """

    def __init__(self) -> None:
        self._orders: dict[str, _Order] = {}
        self._newest: _Group | None = None

    @contextmanager
    def in_progress(self, order_id: str) -> Iterator[None]:
        """Counts the order during the block. Blocks for one order must not overlap."""
        order = self._orders[order_id] = _Order()
        try:
            yield
        finally:
            del self._orders[order_id]
            if order.group is not None:
                order.group.verifying.discard(order_id)
            for group in (order.group, self._newest):
                if group is not None and group.is_ready(len(self._orders)):
                    group.loop.call_soon_threadsafe(self._release_if_ready, group)

    async def wait(self, order_id: str, stage: Stage) -> float:
        """Waits until the order's group leaves for this stage, and returns the seconds that it waited.

        A retry of verification does not wait. Nor does an order that is not in progress.
        """
        if (order := self._orders.get(order_id)) is None:
            return 0.0
        loop = asyncio.get_running_loop()
        began_at = loop.time()
        if stage == "verification":
            await self._wait_for_half(order_id, order)
        elif order.group is not None:
            await self._wait_for_members(order_id, order.group)
        return loop.time() - began_at

    async def _wait_for_half(self, order_id: str, order: _Order) -> None:
        order.verification_calls += 1
        if len(self._orders) <= GROUPS:
            order.may_verify.set()
        # An order joins with its last call, because a call that missed the group would delay all its members.
        if order.verification_calls == len(VerificationService) and not order.may_verify.is_set():
            if self._newest is None or not self._newest.is_forming:
                self._newest = _Group()
            order.group = self._newest
            order.group.verifying.add(order_id)
            order.group.hold(order.may_verify)
            self._release_if_ready(order.group)
        await order.may_verify.wait()

    async def _wait_for_members(self, order_id: str, group: _Group) -> None:
        released = asyncio.Event()
        group.hold(released, wait_s=group.loop.time() - group.left_at)
        group.verifying.discard(order_id)
        self._release_if_ready(group)
        await released.wait()

    def _release_if_ready(self, group: _Group) -> None:
        if group.is_ready(len(self._orders)):
            group.release()
