"""Lets concurrent orders travel in groups, as group commit does for a database's transactions.

Most of a lone order's CPU time goes into messages, fsyncs and wake-ups. Calls that start together share all of them,
through verification, the three Raft logs and two-phase commit. An order therefore waits before verification, until its
group has half of the checkouts in progress. Up to two orders never wait.

Before the queue, an order waits only for its own group. So one group can use the orchestrator while the other is in
the services, and both cores have work.

Only the first order of a group sleeps here, to limit the wait. The others leave their calls, and go on to wait for
their responses. The thread that completes the group, or else the first, sends the calls of all.

| fault | the waiting orders |
|---|---|
| the other group is stuck, for example in an election | leave for verification after WAIT_S_MAX |
| a member's verification is slow, hangs or is retried | wait for the duration of their own, at most WAIT_S_MAX |
| a member is rejected, or its code raises | stop waiting for it when its checkout ends |
| a member's client has left | notice nothing, because its checkout continues |
"""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final, Literal, TypeVar

_Call = TypeVar("_Call")

# Each group costs as much CPU time as several orders. With only one, the services would take turns.
GROUPS: Final = 2
WAIT_S_MAX: Final = 0.3

Stage = Literal["verification", "queue"]


class _Group:
    """The orders that leave for verification together, and then for the queue. Its users hold the lock."""

    def __init__(self, lock: threading.Lock) -> None:
        # The ids of the members that have neither reached the queue nor ended.
        self.verifying: set[str] = set()
        self.is_forming = True
        # The calls of the waiting orders. Each departure takes this list, and begins a new one.
        self.held: list[Any] = []
        self.due_at = 0.0
        self.changed = threading.Condition(lock)
        self._left_at = 0.0
        self._due_at_max = 0.0

    def is_ready(self, in_progress: int) -> bool:
        """Returns whether the group holds orders that have nobody left to wait for."""
        if not self.held:
            return False
        if self.is_forming:
            return len(self.verifying) * GROUPS >= in_progress
        return not self.verifying

    def hold(self, call: object) -> None:
        """Keeps the call for the next departure. A verified order postpones that by the time since the group left."""
        now = time.monotonic()
        if not self.held:
            self._due_at_max = now + WAIT_S_MAX
        wait_s = WAIT_S_MAX if self.is_forming else now - self._left_at
        self.due_at = min(now + wait_s, self._due_at_max)
        self.held.append(call)

    def leave(self) -> list[Any]:
        if self.is_forming:
            self.is_forming, self._left_at = False, time.monotonic()
        calls, self.held = self.held, []
        self.changed.notify_all()
        return calls


@dataclass
class _Order:
    has_joined: bool = False
    group: _Group | None = None


class OrderGroups:
    """The checkouts in progress, and their groups. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._orders: dict[str, _Order] = {}
        self._newest = _Group(self._lock)

    @contextmanager
    def in_progress(self, order_id: str) -> Iterator[None]:
        """Counts the order during the block. Blocks for one order must not overlap."""
        order = self._orders[order_id] = _Order()
        try:
            yield
        finally:
            with self._lock:
                del self._orders[order_id]
                if order.group is not None:
                    order.group.verifying.discard(order_id)
                for group in (order.group, self._newest):
                    if group is not None and group.is_ready(len(self._orders)):
                        group.changed.notify_all()

    def join(self, order_id: str, stage: Stage, call: _Call) -> list[_Call]:
        """Adds the call to the order's group, and returns the calls that this thread must now send.

        One member gets the calls of the whole group, and the others get none. A retry of verification leaves alone,
        and so does an order that is not in progress.
        """
        with self._lock:
            group = self._enter(order_id) if stage == "verification" else self._return_to_group(order_id)
            if group is None:
                return [call]
            group.hold(call)
            if group.is_ready(len(self._orders)):
                return group.leave()
            is_first = len(group.held) == 1
            return self._wait_for_others(group) if is_first else []

    def _enter(self, order_id: str) -> _Group | None:
        order = self._orders.get(order_id)
        if order is None or order.has_joined:
            return None
        order.has_joined = True
        if len(self._orders) > GROUPS:
            if not self._newest.is_forming:
                self._newest = _Group(self._lock)
            order.group = self._newest
            order.group.verifying.add(order_id)
        return order.group

    def _return_to_group(self, order_id: str) -> _Group | None:
        order = self._orders.get(order_id)
        # A retry can overtake a group that has yet to leave, and must not mix its call with that group's.
        if order is None or order.group is None or order.group.is_forming:
            return None
        order.group.verifying.discard(order_id)
        return order.group

    def _wait_for_others(self, group: _Group) -> list[Any]:
        """Returns the held calls when they are due, or none if another member has taken them."""
        held = group.held
        while group.held is held:
            left_s = group.due_at - time.monotonic()
            if left_s <= 0 or group.is_ready(len(self._orders)):
                return group.leave()
            group.changed.wait(left_s)
        return []
