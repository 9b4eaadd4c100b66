"""Adds the shop's storage to order_queue/replica.py: the log's format, encrypted texts and PostgreSQL."""

import contextlib
from collections.abc import Callable, Iterator

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.convert import order_record_to_proto
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.claims import Claims
from order_queue.records.archive_keeper import ArchiveKeeper, CatchingUpError
from order_queue.records.record_store import STORE_ERRORS, RecordStore
from order_queue.replica import QueueReplica
from order_queue.texts import TextCipher
from order_queue.wakeups import Wakeups
from utils.domain.order import QueuedOrder
from utils.observe.logging import get_logger
from utils.pb import order_queue_pb2
from utils.raft.consensus import Consensus
from utils.rpc.errors import Unavailable
from utils.storage.postgres import Outage

log = get_logger()


class RecordLost(Unavailable):
    """PostgreSQL responds, but lacks an evicted order or its latest change. Only a backup can bring that back."""


class ShopReplica(QueueReplica[commands.Command]):
    """The replica that all of a node's servicers share."""

    machine: ShopMachine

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
        super().__init__(node, machine, claims, wakeups, bounds)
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

    def message_of(self, record: ShopRecord, *, with_delivery: bool = False) -> order_queue_pb2.OrderRecord:
        return order_record_to_proto(self.texts.open_record(record), with_delivery=with_delivery)

    def order_for_log(self, order: QueuedOrder) -> QueuedOrder:
        return self.texts.seal_order(log_format.with_edition_of(self.machine.next_level, order))

    def open_record(self, record: ShopRecord) -> ShopRecord:
        return self.texts.open_record(record)

    def encode(self, command: commands.Command) -> bytes:
        return log_format.encode(command)

    async def read_archived(self, order_id: str) -> ShopRecord:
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
