"""A model of the queue's tables in PostgreSQL. It replaces the methods that contain SQL."""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import msgspec
import pytest
from msgspec.structs import replace
from psycopg.types.json import Json

from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.records.archive_store import ArchiveStore, LastBackup, LostChange
from order_queue.records.record_store import TIMEOUT_S, RecordStore
from order_queue.witnesses.marks_store import MarksStore
from tests.faults.system.world.loop import current_process
from tests.faults.system.world.network import Network
from tests.faults.system.world.releases import CURRENT, Release
from utils.pb.witness_pb2 import KnownOrder, Marks
from utils.rpc.skipped_orders import of_type

POSTGRES: Final = "PostgreSQL"
_RETRANSMISSION_S: Final = 0.5


class Tables:
    """Each public method stands for the method of the same name in RecordStore, or in one of its subclasses."""

    def __init__(self, incarnation: int) -> None:
        self.records: dict[str, ShopRecord] = {}
        self._recorded_at_ms: dict[str, int] = {}
        self._incarnation = incarnation
        self._marks = Marks()
        self._marks_version = 0
        self._last_backup = LastBackup()

    def write(self, records: Sequence[ShopRecord]) -> None:
        for record in records:
            self._recorded_at_ms.setdefault(record.order_id, time.time_ns() // 1_000_000)
            stored = self.records.get(record.order_id)
            if stored is None or record.changed_index > max(record.ended_index, stored.changed_index):
                self.records[record.order_id] = record

    def read(self, order_id: str) -> ShopRecord | None:
        return self.records.get(order_id)

    def page(self, after_position: int, count: int) -> list[ShopRecord]:
        return [record for record in self._by_position() if record.position > after_position][:count]

    def find(self, wanted: RecordFilter, count: int, release: Release) -> list[ShopRecord]:
        """The filter is an object of `release`, so it can only read that release's records."""
        return [record for record in self._by_position() if wanted.includes(_converted(record, release))][:count]

    def recorded_times(self, order_ids: Sequence[str]) -> dict[str, int]:
        return {order_id: self._recorded_at_ms[order_id] for order_id in order_ids if order_id in self.records}

    def recorded_before(self, _age_s: float) -> int:
        """No run lasts as long as the idempotency window."""
        return 0

    def incarnation(self) -> str:
        return str(self._incarnation)

    def changed_indexes(self, order_ids: Sequence[str]) -> dict[str, int]:
        return {order_id: _last_index(self.records[order_id]) for order_id in order_ids if order_id in self.records}

    def count_completed(self, up_to_index: int, excluding: Sequence[str] = ()) -> int:
        return sum(it.ended_index <= up_to_index and it.order_id not in excluding for it in self.records.values())

    def prepare_last_backup(self) -> None:
        """The model needs no schema."""

    def lost_changes(self, known: Mapping[str, int]) -> list[LostChange]:
        stored = self.changed_indexes(sorted(known))
        outdated = [order_id for order_id, index in stored.items() if index < known[order_id]]
        return [LostChange(order_id, known[order_id], is_accepted=False) for order_id in outdated]

    def last_backup(self) -> LastBackup:
        return self._last_backup

    def add_unprotected(self, orders: int) -> None:
        self._last_backup = replace(self._last_backup, unprotected=self._last_backup.unprotected + orders)

    def marks(self, _term: int) -> Marks:
        marks = Marks()
        marks.CopyFrom(self._marks)
        records = self._by_position()
        for record in (records[-1], max(records, key=_last_index)) if records else ():
            index = _last_index(record)
            marks.orders.append(KnownOrder(order_id=record.order_id, position=record.position, changed_index=index))
            marks.queue_index = max(marks.queue_index, index)
        return marks

    def write_marks(self, identity: str, version: int, queue_index: int, database_index: int) -> None:
        if version >= self._marks_version:
            self._marks_version = version
            self._marks = Marks(identity=identity, queue_index=queue_index, database_index=database_index)

    def _by_position(self) -> list[ShopRecord]:
        return sorted(self.records.values(), key=lambda record: record.position)


class Postgres:
    """Serves the tables over the simulated network. A query may take effect although its response is lost."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self.tables = Tables(incarnation=1)

    def lose_data(self) -> None:
        self.tables = Tables(int(self.tables.incarnation()) + 1)

    def install(self, patch: pytest.MonkeyPatch, release: Release) -> None:
        queries = [name for name in vars(Tables) if not name.startswith("_")]
        for name in queries:
            store = next(
                store for store in (RecordStore, ShopRecordStore, ArchiveStore, MarksStore) if hasattr(store, name)
            )
            # An earlier release lacks the newer queries.
            patch.setattr(release.own(store), name, self._query(name, release), raising=False)
        for name in ("_query", "_read", "_cursor"):
            patch.setattr(release.own(RecordStore), name, _refuse_sql, raising=False)
        # The model sets this attribute, which would otherwise be read from the pool.
        patch.setattr(release.own(RecordStore), "server", "", raising=False)

    def _query(self, name: str, release: Release) -> Callable[..., Any]:
        async def query(store: RecordStore, *arguments: Any) -> Any:
            if name == "write" and store._before_write is not None:
                await store._before_write()
            if name == "write" and release is CURRENT:
                arguments = (_with_rows(store, *arguments),)
            connection = vars(store).setdefault("_lock", asyncio.Lock())
            async with asyncio.timeout(TIMEOUT_S), connection:
                await self._travel()
                vars(store)["server"] = self.tables.incarnation()
                options = {"release": release} if name == "find" else {}
                result = getattr(self.tables, name)(*_converted(arguments, CURRENT), **options)
                await self._travel()
            return _converted(result, release)

        return query

    async def _travel(self) -> None:
        client = current_process().name
        await self._network.round_trip(client, POSTGRES)
        while self._network.is_unanswered(client, POSTGRES):  # noqa: ASYNC110 TCP polls too
            await asyncio.sleep(_RETRANSMISSION_S)
        if self._network.is_reset(client, POSTGRES):
            raise ConnectionError("the connection to PostgreSQL failed")


def _with_rows(store: RecordStore, records: Sequence[ShopRecord]) -> list[ShopRecord]:
    """Runs the real conversion, and returns the records for which PostgreSQL would get a row."""
    batch = of_type(Json, store._rows.batch_of(records))
    rows = msgspec.json.decode(msgspec.json.encode(batch.obj))
    order_ids = {row["order_id"] for row in rows}
    return [record for record in records if record.order_id in order_ids]


def _converted(value: Any, release: Release) -> Any:
    """The tables hold objects instead of rows, and each release needs them in its own classes."""
    if type(value) in (list, tuple):
        return [_converted(each, release) for each in value]
    match type(value).__name__:
        case "ShopRecord" | "OrderRecord" if not isinstance(value, release.own(ShopRecord)):
            return msgspec.msgpack.decode(msgspec.msgpack.encode(value), type=release.own(ShopRecord))
        case "Marks":
            return release.own(Marks).FromString(value.SerializeToString())
    return value


def _last_index(record: ShopRecord) -> int:
    return max(record.changed_index, record.ended_index)


def _refuse_sql(*_: Any) -> None:
    raise NotImplementedError("add this query to tests.faults.system.world.postgres.Tables")
