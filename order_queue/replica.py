"""How the queue's servicers reach the log and this node's copy of the state."""

import contextlib
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Any, Generic, TypeVar

from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.claims import Claims
from order_queue.node_state import QueueNodeState
from order_queue.queue_commands import Bounds, Full
from order_queue.wakeups import Wakeups, completion_of, loop_time
from utils.domain.order import QueuedOrder
from utils.pb import order_queue_pb2
from utils.raft.consensus import Consensus
from utils.raft.errors import NotLeaderError
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import NotFound, ResourceExhausted, ServiceError, Unavailable
from utils.runtime.delays import grown_s

_Command_contra = TypeVar("_Command_contra", contravariant=True)

# The timeout for one proposal or one confirmation of leadership.
RAFT_TIMEOUT_S = 5.0
# A long poll returns this long before the caller's deadline, to leave time for the response.
RESPONSE_RESERVE_S = 1.0


class QueueReplica(ABC, Generic[_Command_contra]):
    """One node's access to the orders: it proposes commands, confirms its leadership, and reads records.

    Methods raise NotLeader on a follower, and Unavailable if a command's outcome is unknown. The shop decides how
    orders are stored, so it implements the abstract methods.
    """

    def __init__(
        self, node: Consensus, machine: QueueNodeState, claims: Claims, wakeups: Wakeups, bounds: Bounds
    ) -> None:
        self.node = node
        self.machine = machine
        self.claims = claims
        self.wakeups = wakeups
        self.bounds = bounds

    @property
    def last_applied(self) -> int:
        return self.node.status.last_applied + self.machine.skipped

    async def propose(self, command: _Command_contra, context: CallContext | None) -> Any:
        return await self.replicate(self.encode(command), context)

    async def replicate(self, entry: bytes, context: CallContext | None) -> Any:
        """Proposes the result of `encode`."""
        with raft_errors():
            return await self.node.propose(entry, timeout_s=_raft_timeout_s(context))

    async def until_ready(self, context: CallContext | None) -> None:
        """Waits until a new leader has applied its log. Until then, its state may lack what callers have been told."""
        if not self.node.status.ready:
            await self.confirm_leadership(context)

    async def confirm_leadership(self, context: CallContext | None) -> None:
        with raft_errors():
            await self.node.read_barrier(timeout_s=_raft_timeout_s(context))

    def leading_term(self) -> int:
        """Returns the current term. Raises NotLeader if this node is not the leader."""
        status = self.node.status
        with raft_errors():
            if status.leader_id != status.node_id:
                raise NotLeaderError(status.leader_id, status.leader_address)
        return status.term

    async def read(self, order_id: str) -> ShopRecord | None:
        """Returns the record from memory or PostgreSQL, or None for an unknown order. Raises Unavailable."""
        if self.machine.is_evicted(order_id):
            return await self.read_archived(order_id)
        return self.machine.record(order_id)

    async def until_completed(self, order_id: str, deadline: float) -> ShopRecord | None:
        """Returns the record once the order is no longer in progress, or the deadline has passed. Raises NotLeader."""
        record = self.machine.record(order_id)
        while record is not None and record.is_in_progress and (remaining := remaining_s(deadline)) > 0:
            self.leading_term()
            await self.wakeups.wait(completion_of(order_id), remaining)
            record = self.machine.record(order_id)
        return record

    @abstractmethod
    async def read_archived(self, order_id: str) -> ShopRecord:
        """Reads an evicted order's record from PostgreSQL. Raises Unavailable."""

    @abstractmethod
    def encode(self, command: _Command_contra) -> bytes:
        """Returns the command's entry in the log."""

    @abstractmethod
    def order_for_log(self, order: QueuedOrder) -> QueuedOrder:
        """Returns a new order as the active format level stores it, for example with encrypted texts."""

    @abstractmethod
    def open_record(self, record: ShopRecord) -> ShopRecord:
        """Decrypts the record's texts."""

    @abstractmethod
    def message_of(self, record: ShopRecord, *, with_delivery: bool = False) -> order_queue_pb2.OrderRecord:
        """Returns the record as callers get it, with its texts decrypted."""


@contextlib.contextmanager
def partly_done() -> Iterator[None]:
    """Wraps the steps that follow a call's first write, where no error may claim that the call had no effect."""
    try:
        with raft_errors():
            yield
    except ServiceError as error:
        if error.outcome_unknown:
            raise
        raise Unavailable(f"the call was interrupted, and may have taken effect: {error.message}") from error


def known(order_id: str, record: ShopRecord | None) -> ShopRecord:
    """Returns the record, or raises NotFound if there is none."""
    if record is None:
        raise NotFound(f"order {order_id} is not known")
    return record


def queue_full(full: Full) -> ResourceExhausted:
    return ResourceExhausted(f"the queue is full: {full.bound} {full.what}")


def poll_deadline(wait_ms: int, context: CallContext) -> float:
    """Returns the time, on the event loop's clock, by which a long poll must respond."""
    return loop_time() + min(wait_ms / 1_000, context.time_remaining() - RESPONSE_RESERVE_S)


def now_ms() -> int:
    """The wall-clock time that the leader puts into commands."""
    return time.time_ns() // 1_000_000


def remaining_s(deadline: float) -> float:
    return deadline - loop_time()


def _raft_timeout_s(context: CallContext | None) -> float:
    timeout_s = grown_s(RAFT_TIMEOUT_S)
    return timeout_s if context is None else min(timeout_s, context.time_remaining())
