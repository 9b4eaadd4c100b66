"""What the queue's gRPC servicers share: this node's copy of the state, the log, and the records in PostgreSQL."""

import contextlib
import time
from collections.abc import Callable, Iterator
from typing import Any

from order_queue.claims import Claims
from order_queue.shop import commands, log_format
from order_queue.shop.capacity import capacity_problem
from order_queue.shop.machine import ShopMachine
from order_queue.shop.records.archive_keeper import ArchiveKeeper, CatchingUpError
from order_queue.shop.records.record_store import STORE_ERRORS, RecordStore
from order_queue.shop.texts import ENCRYPTS_SINCE, TextCipher
from order_queue.shop.wakeups import Wakeups, loop_time
from shop_rules.convert import order_record_to_proto
from shop_rules.record.order_record import OrderRecord
from utils.observe.logging import get_logger
from utils.pb import order_queue_pb2
from utils.raft.consensus import Consensus
from utils.raft.errors import NotLeaderError
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import NotFound, ResourceExhausted, Unavailable
from utils.storage.postgres import Outage

log = get_logger()

# The timeout for one proposal or one confirmation of leadership.
RAFT_TIMEOUT_S = 5.0
# A long poll returns this long before the caller's deadline, to leave time for the response.
RESPONSE_RESERVE_S = 1.0


class RecordLost(Unavailable):
    """PostgreSQL responds, but lacks an evicted order or its latest change. Only a backup can bring that back."""


class Replica:
    """One node's access to the orders: it proposes commands, confirms its leadership, and reads records.

    Methods raise NotLeader on a follower, and Unavailable if a command's outcome is unknown.
    """

    def __init__(
        self,
        node: Consensus,
        machine: ShopMachine,
        claims: Claims,
        wakeups: Wakeups,
        bounds: commands.Bounds,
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

    @property
    def encrypts_texts(self) -> bool:
        """False while an earlier release can return, because it would hand the ciphertext to its callers."""
        return self.texts.has_key and self.machine.format >= ENCRYPTS_SINCE

    def message_of(self, record: OrderRecord, *, with_delivery: bool = False) -> order_queue_pb2.OrderRecord:
        """Returns the record as callers get it, with its texts decrypted."""
        return order_record_to_proto(self.texts.open_record(record), with_delivery=with_delivery)

    def capacity_problem(self) -> str:
        return capacity_problem(self.machine, self.bounds)

    async def propose(self, command: log_format.LoggedCommand, context: CallContext | None) -> Any:
        with raft_errors():
            return await self.node.propose(log_format.encode(command), timeout_s=_raft_timeout_s(context))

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

    async def read_archived(self, order_id: str) -> OrderRecord:
        """Reads an evicted order's record from PostgreSQL. Raises Unavailable."""
        assert self.archive is not None, "only recorded orders are evicted"
        message = f"order {order_id} was evicted from the queue, and PostgreSQL cannot return it now"
        with self.postgres_errors("cannot read an old order from PostgreSQL", message):
            record = await self.archive.read(order_id)
        if record is None:
            raise RecordLost(message)
        return self.machine.marked(record)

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


class NodeServicer:
    """The released base class of OrderQueueServicer. It builds a `Replica`, whereas other servicers are given one."""

    def __init__(self, *shared: Any, **options: Any) -> None:
        replica = Replica(*shared, **options)
        self._replica = replica
        self._node = replica.node
        self._machine = replica.machine
        self._queue = replica.machine.queue
        self._claims = replica.claims
        self._wakeups = replica.wakeups
        self._bounds = replica.bounds


def known(order_id: str, record: OrderRecord | None) -> OrderRecord:
    """Returns the record, or raises NotFound if there is none."""
    if record is None:
        raise NotFound(f"order {order_id} is not known")
    return record


def queue_full(full: commands.Full) -> ResourceExhausted:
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
    return RAFT_TIMEOUT_S if context is None else min(RAFT_TIMEOUT_S, context.time_remaining())
