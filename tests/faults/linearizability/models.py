"""Sequential specifications of the replicated register and the order queue."""

import dataclasses
import itertools
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from tests.faults.linearizability.history import UNKNOWN, Operation

# A register's value and version. Each write increments the version.
Register = tuple[str | None, int]


@dataclass(frozen=True)
class Read:
    """Returns (value, version), or (None, 0) if the register was never written."""


@dataclass(frozen=True)
class Write:
    """Writes the value, and returns the new version."""

    value: str


@dataclass(frozen=True)
class CompareAndSet:
    """A compare-and-set on the version. Returns the new version, or None on a version conflict."""

    value: str
    version: int


class RegisterModel:
    initial: Register = (None, 0)

    def step(self, state: Register, call: Read | Write | CompareAndSet, result: Any) -> Register | None:
        _, version = state
        match call:
            case Read():
                return state if result in (UNKNOWN, state) else None
            case CompareAndSet() if call.version != version:
                return state if result in (UNKNOWN, None) else None
            case Write() | CompareAndSet():
                return (call.value, version + 1) if result in (UNKNOWN, version + 1) else None


def without_unread_values(operations: Sequence[Operation]) -> list[Operation]:
    """Replaces the value of each timed-out write with a shared placeholder, unless some read returned that value.

    The search can then treat those writes as identical.
    """
    read = {one.result[0] for one in operations if isinstance(one.call, Read) and one.returned_at is not None}
    return [
        dataclasses.replace(operation, call=dataclasses.replace(operation.call, value="not read"))
        if operation.returned_at is None
        and isinstance(operation.call, Write | CompareAndSet)
        and operation.call.value not in read
        else operation
        for operation in operations
    ]


@dataclass(frozen=True)
class Enqueue:
    """Returns the order's position. Enqueueing the same order again changes nothing and returns the same position."""

    order: int
    quantity: int


@dataclass(frozen=True)
class Dequeue:
    """Returns up to `orders_max` pending orders by priority, skipping those in `held`."""

    held: tuple[int, ...]
    orders_max: int


@dataclass(frozen=True)
class Complete:
    """Marks the order as completed, and returns nothing."""

    order: int


@dataclass(frozen=True)
class GetOrder:
    """Returns the order's state: "unknown", "pending" or "completed"."""

    order: int


@dataclass(frozen=True)
class Waiting:
    position: int
    order: int
    quantity: int


@dataclass(frozen=True)
class Queue:
    """`waiting` is in arrival order. `last_position` is the position of the most recently enqueued order."""

    waiting: tuple[Waiting, ...] = ()
    completed: frozenset[int] = frozenset()
    last_position: int = 0

    def find(self, order: int) -> Waiting | None:
        return next((one for one in self.waiting if one.order == order), None)


class QueueModel:
    """A priority queue: orders with more books come first, and ties go to the earlier order.

    An empty Dequeue result is always legal, because the queue uses it to make a poller retry after a leader change.
    """

    initial = Queue()

    def __init__(self, positions: dict[int, int]) -> None:
        """`positions` maps each order to its queue position, as reported in a response.

        The model assumes that an order missing from `positions` was never enqueued.
        """
        self._positions = positions
        in_order = [0, *sorted(positions.values())]
        self._position_before = dict(itertools.pairwise(in_order[::-1]))

    def step(self, state: Queue, call: Enqueue | Dequeue | Complete | GetOrder, result: Any) -> Queue | None:
        match call:
            case Enqueue(order):
                return self._enqueue(state, call) if result in (UNKNOWN, self._positions.get(order)) else None
            case Dequeue(held, orders_max):
                free = [one for one in state.waiting if one.order not in held]
                first = sorted(free, key=lambda one: (-one.quantity, one.position))[:orders_max]
                return state if result in (UNKNOWN, ()) or [one.order for one in first] == list(result) else None
            case Complete(order):
                left = tuple(one for one in state.waiting if one.order != order)
                if len(left) == len(state.waiting):
                    return state if result is UNKNOWN or order in state.completed else None
                return Queue(left, state.completed | {order}, state.last_position)
            case GetOrder(order):
                where = "completed" if order in state.completed else "pending" if state.find(order) else "unknown"
                return state if result in (UNKNOWN, where) else None

    def _enqueue(self, state: Queue, call: Enqueue) -> Queue | None:
        position = self._positions.get(call.order)
        if position is None or call.order in state.completed or state.find(call.order):
            return state
        if self._position_before[position] != state.last_position:
            return None
        return Queue((*state.waiting, Waiting(position, call.order, call.quantity)), state.completed, position)
