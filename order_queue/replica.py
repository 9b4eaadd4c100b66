"""How the queue's servicers reach the log and this node's copy of the state."""

import contextlib
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any

from order_queue.claims import Claims
from order_queue.machine import QueueMachine
from order_queue.queue_commands import Bounds, Full
from order_queue.records.archive_keeper import ArchiveKeeper, CatchingUpError
from order_queue.records.record_store import STORE_ERRORS, RecordStore
from order_queue.texts import TextCipher
from order_queue.wakeups import Wakeups, completion_of, loop_time
from utils.domain.order_record import AnyRecord, OrderRecord
from utils.observe.logging import get_logger
from utils.pb import order_queue_pb2
from utils.raft.consensus import Consensus
from utils.raft.errors import NotLeaderError
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import NotFound, ResourceExhausted, ServiceError, Unavailable
from utils.rpc.skipped_orders import SkippedOrders, of_type
from utils.runtime.delays import grown_s
from utils.storage.postgres import Outage
from utils.wire.order_records import record_to_proto

log = get_logger()

# The timeout for one proposal or one confirmation of leadership.
RAFT_TIMEOUT_S = 5.0
# A long poll returns this long before the caller's deadline, to leave time for the response.
RESPONSE_RESERVE_S = 1.0


class RecordLost(Unavailable):
    """PostgreSQL responds, but lacks an evicted order or its latest change. Only a backup can bring that back."""


class QueueReplica:
    """One node's access to the orders, which all its servicers share.

    It proposes commands, confirms its leadership, and reads records from memory or PostgreSQL. Methods raise NotLeader
    on a follower, and Unavailable if a command's outcome is unknown.
    """

    def __init__(
        self,
        node: Consensus,
        machine: QueueMachine,
        claims: Claims,
        wakeups: Wakeups,
        bounds: Bounds,
        *,
        archive: RecordStore | None,
        keeper: ArchiveKeeper | None = None,
        awaits_postgres: Callable[[], bool] = lambda: False,
        texts: TextCipher | None = None,
    ) -> None:
        """`archive` and `keeper` are None if there is no PostgreSQL. The queue then never evicts an order.

        The same holds while a new demonstration `awaits_postgres`.
        """
        self.node = node
        self.machine = machine
        self.claims = claims
        self.wakeups = wakeups
        self.bounds = bounds
        self.configured_archive = archive
        self._configured_keeper = keeper
        self.awaits_postgres = awaits_postgres
        self.texts = texts or TextCipher()
        self._outage = Outage()

    @property
    def archive(self) -> RecordStore | None:
        return None if self.awaits_postgres() else self.configured_archive

    @property
    def keeper(self) -> ArchiveKeeper | None:
        return None if self.awaits_postgres() else self._configured_keeper

    @property
    def last_applied(self) -> int:
        return self.node.status.last_applied + self.machine.skipped

    async def replicate(self, entry: bytes, context: CallContext | None) -> Any:
        """Proposes an encoded command, and returns its result."""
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

    async def read(self, order_id: str) -> OrderRecord | None:
        """Returns the record from memory or PostgreSQL, or None for an unknown order. Raises Unavailable."""
        if self.machine.is_evicted(order_id):
            return await self.read_archived(order_id)
        return self.machine.record(order_id)

    async def until_completed(self, order_id: str, deadline: float) -> OrderRecord | None:
        """Returns the record once the order is no longer in progress, or the deadline has passed. Raises NotLeader."""
        record = self.machine.record(order_id)
        while record is not None and record.is_in_progress and (remaining := remaining_s(deadline)) > 0:
            self.leading_term()
            await self.wakeups.wait(completion_of(order_id), remaining)
            record = self.machine.record(order_id)
        return record

    def message_of(self, record: OrderRecord, *, with_delivery: bool = False) -> order_queue_pb2.OrderRecord:
        """Returns the record as callers get it, with its texts decrypted."""
        message = self._to_proto(record, with_delivery=with_delivery)
        return of_type(order_queue_pb2.OrderRecord, message)

    def messages_of(
        self, records: Iterable[OrderRecord], skipped: SkippedOrders, *, with_delivery: bool = False
    ) -> list[order_queue_pb2.OrderRecord]:
        """Adds an order that meets a bug to `skipped`."""
        return skipped.map(partial(self.message_of, with_delivery=with_delivery), records, order_queue_pb2.OrderRecord)

    async def read_archived(self, order_id: str) -> OrderRecord:
        """Reads an evicted order's record from PostgreSQL. Raises Unavailable."""
        assert self.archive is not None, "only recorded orders are evicted"
        message = f"order {order_id} was evicted from the queue, and PostgreSQL cannot return it now"
        with self.postgres_errors("cannot read an old order from PostgreSQL", message):
            record = await self.archive.read(order_id)
        if record is None:
            raise RecordLost(message)
        return record

    def keeper_errors(self) -> contextlib.AbstractContextManager[None]:
        return self.postgres_errors("cannot check the order records", "PostgreSQL is unavailable: try again later")

    @contextlib.contextmanager
    def postgres_errors(self, event: str, message: str) -> Iterator[None]:
        """Logs `event`, and raises Unavailable with `message`. Callers retry, so not every failure is logged."""
        try:
            yield
        except CatchingUpError as error:
            raise Unavailable(f"{error}: try again later") from None
        except STORE_ERRORS as error:
            if self._outage.should_log():
                log.warning(event, error=str(error))
            raise Unavailable(message) from None
        self._outage.end()

    def _to_proto(self, record: OrderRecord, *, with_delivery: bool) -> order_queue_pb2.OrderRecord:
        return record_to_proto(self.texts.open_record(record), with_delivery=with_delivery)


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


def known(order_id: str, record: AnyRecord | None) -> AnyRecord:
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
