"""Committed copies in a real PostgreSQL: each order counts exactly once, or the sum is refused."""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import psycopg
import pytest
from msgspec.structs import replace

from bookstore.backup import tables
from bookstore.backup.archive import ArchivedTable
from bookstore.shop.extensions.order_queue import record_search
from bookstore.shop.extensions.order_queue.fulfilment import fulfilment_servicer
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.orders.order_filter import RecordFilter
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.archive_store import ArchiveStore
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import Context, MemoryQueue
from tests.support.postgres import PostgresServer
from utils.domain.order import PaymentMethod, PricedItem
from utils.pb import fulfilment_pb2 as pb
from utils.rpc.errors import Unavailable

# The columns that version 7 of the table lacks.
NEW_COLUMNS = (
    "committed_copies", "changing_copies", "copies_index", "entries", "ready", "note", "implied_entries",
    "is_simulated", "entry_times", "is_to_be_packed", "is_ready", "ledger_index", "withdrawals",
    "more_fields", "tags", "tags_index",
)  # fmt: skip


class Queue(MemoryQueue):
    def __init__(self, postgres: PostgresServer) -> None:
        super().__init__()
        self.store, self.keepers_store = ShopRecordStore(postgres.dsn), ArchiveStore(postgres.dsn, SHOP_ROWS)
        self.keeper = ArchiveKeeper(self.consensus, self.machine, self.wakeups, self.keepers_store)
        self.service = FulfilmentServicer(ShopReplica(*self.shared, archive=self.store, keeper=self.keeper))

    def place(self, number: int, *, is_billed: bool = False, **copies: int) -> None:
        order = words.billed(number, PaymentMethod.PREPAYMENT) if is_billed else words.order(number)
        items = tuple(PricedItem(key, count, 100) for key, count in copies.items())
        self.put(replace(order, items=items), delivery=b"sealed")

    def sell(self, number: int, *, is_billed: bool = False, **copies: int) -> None:
        self.place(number, is_billed=is_billed, **copies)
        self.execute(words.order_id(number))
        if is_billed:
            self.happens(number, events.Received(2_999))

    def happens(self, number: int, event: events.BillEvent) -> None:
        self.commit(words.on_bill(words.order_id(number), event, 1))

    def ship(self, number: int) -> None:
        self.commit(words.change(words.order_id(number), Ship("monday"), 1, "ada"))

    async def record(self, *, evict: bool = False) -> None:
        await self.store.write(self.machine.first_unrecorded(100))
        index = self.consensus.status.last_applied
        self.commit(words.mark_recorded(index), words.evict(index if evict else 0))

    async def page(self, *keys: str, after: str = "") -> pb.SumCommittedResponse:
        return await self.service.SumCommitted(pb.SumCommittedRequest(book_keys=keys, after_key=after), Context())

    async def sums(self, *keys: str) -> dict[str, tuple[int, int]]:
        return {book.book_key: (book.committed, book.changing) for book in (await self.page(*keys)).books}

    async def found(self, count: int = 99, **fields: Any) -> list[int]:
        """Returns what the SQL alone finds. The servicer would filter it again."""
        return [words.number_of(record.order_id) for record in await self.store.find(RecordFilter(**fields), count)]

    def before_the_sum(self, monkeypatch: pytest.MonkeyPatch, action: Callable[[], Awaitable[None]]) -> None:
        """Runs `action` once, after the queue has read its own orders and the keeper has checked PostgreSQL."""

        async def committed(*arguments: Any) -> Any:
            monkeypatch.undo()
            await action()
            return await self.store.committed(*arguments)

        monkeypatch.setattr(self.store, "committed", committed)


@pytest.fixture
async def queue(postgres: PostgresServer) -> AsyncIterator[Queue]:
    queue = Queue(postgres)
    yield queue
    await queue.store.close()
    await queue.keepers_store.close()


async def fill(queue: Queue) -> None:
    """Order 1 waits, 2 is shipped, 3 and 4 were shipped and are being restocked, and 5 is rejected."""
    queue.sell(1, Emma=2, Dune=1)
    queue.sell(2, Emma=10)
    queue.sell(3, is_billed=True, Emma=1, Dune=4)
    queue.sell(4, Walden=5)
    queue.place(5, Emma=20)
    queue.execute(words.order_id(5), words.NO_STOCK)
    for number in (2, 3, 4):
        queue.ship(number)
    queue.happens(3, events.Refund("part", restock=True, copies={"Dune": 3}))
    queue.commit(words.request_refund(4))
    await queue.record()


FILLED = {"Dune": (4, 3), "Emma": (2, 0), "Walden": (5, 5)}


async def test_recorded_orders_are_summed_for_all_books_or_for_the_given_ones(queue: Queue) -> None:
    await fill(queue)
    assert await queue.sums() == FILLED
    assert await queue.sums("Emma", "Ulysses") == {"Emma": (2, 0)}
    assert await queue.sums("Emma", *map(str, range(999))) == {"Emma": (2, 0)}


async def test_the_queues_record_replaces_the_row_even_of_an_evicted_order(queue: Queue) -> None:
    queue.sell(1, Emma=1)
    queue.sell(2, Emma=2)
    await queue.record(evict=True)
    queue.sell(3, Emma=4)
    await queue.record()
    queue.commit(replace(words.request_refund(1), archived=await queue.store.read(words.order_id(1))))
    queue.ship(3)
    queue.sell(4, Emma=8)
    queue.place(5, Emma=16)
    assert await queue.sums() == {"Emma": (1 + 2 + 8, 1 + 16)}


async def test_orders_that_move_during_the_call_count_once(queue: Queue, monkeypatch: pytest.MonkeyPatch) -> None:
    queue.sell(1, Emma=1)
    await queue.record()
    queue.sell(2, Emma=2)
    queue.place(3, Emma=4)

    async def move() -> None:
        queue.execute(words.order_id(3))
        queue.commit(words.request_refund(1))
        await queue.record(evict=True)

    queue.before_the_sum(monkeypatch, move)
    assert await queue.sums() == {"Emma": (1 + 2, 1 + 4)}
    assert await queue.sums() == {"Emma": (1 + 2 + 4, 1)}


async def test_pages_have_every_book_once_with_its_whole_sum(queue: Queue, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fulfilment_servicer, "_SUMMED_MAX", 2)
    queue.sell(1, a=1, B=1, Z=1, é=1, Я=1, z=1)
    await queue.record()
    queue.sell(2, A=2, Z=2, Я=2)
    pages = [await queue.page()]
    while pages[-1].next:
        pages.append(await queue.page(after=pages[-1].next))
    found = [" ".join(f"{book.book_key}{book.committed}" for book in page.books) for page in pages]
    assert found == ["A2 B1", "Z3 a1", "z1 é1", "Я3"]


@pytest.mark.parametrize("nearby", [1, 99], ids=["in the index", "nearby"])
async def test_orders_are_found_by_book_and_by_committed_copies(
    queue: Queue, monkeypatch: pytest.MonkeyPatch, nearby: int
) -> None:
    monkeypatch.setattr(record_search, "_NEARBY", nearby)
    await fill(queue)
    assert await queue.found(book_key="Emma") == [1, 2, 3, 5]
    assert await queue.found(2, book_key="Emma", newest_first=True) == [5, 3]
    assert await queue.found(book_key="Emma", title_part="dun") == [1, 3]
    assert await queue.found(book_key="emma") == []
    assert await queue.found(has_committed_copies=True) == [1, 3, 4]
    assert await queue.found(has_committed_copies=True, book_key="Emma") == [1]


async def test_the_migration_derives_only_the_approved_orders(queue: Queue, postgres: PostgresServer) -> None:
    await fill(queue)
    await queue.store.close()
    with psycopg.connect(postgres.dsn) as database:
        for column in NEW_COLUMNS:
            database.execute(f"ALTER TABLE order_records DROP {column}".encode())
        database.execute("DROP INDEX order_records_by_book; DELETE FROM schema_versions WHERE version >= 8")
    assert await queue.sums() == FILLED
    derived = postgres.sql("SELECT order_id FROM order_records WHERE copies_index IS NOT NULL")
    assert sorted(map(words.number_of, derived)) == [1, 2, 3, 4]


async def test_rows_that_the_previous_version_wrote_are_derived_again(queue: Queue, postgres: PostgresServer) -> None:
    """A restore writes the columns that its backup has, just as the previous program writes those that it knows."""
    queue.sell(1, Emma=1)
    await queue.record()
    postgres.sql("CREATE TABLE earlier AS SELECT * FROM order_records")
    queue.ship(1)
    queue.sell(2, Emma=2)
    await queue.record()
    backup = bytearray()
    async with tables.connect(postgres.dsn) as connection:
        columns = (await tables.take_snapshot(connection))["order_records"].columns
        table = ArchivedTable(7, tuple(column for column in columns if column not in NEW_COLUMNS))
        await tables.dump(connection, "order_records", table, backup.extend)
    postgres.sql("DELETE FROM order_records; INSERT INTO order_records SELECT * FROM earlier")
    async with tables.connect(postgres.dsn) as connection:
        assert await tables.load(connection, "order_records", table, [bytes(backup)]) == 2
        await tables.commit(connection)
    assert await queue.sums() == {"Emma": (2, 0)}


async def test_until_all_rows_are_derived_sums_are_refused_and_lists_are_complete(
    queue: Queue, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def derive_nothing() -> bool:
        return False

    await fill(queue)
    postgres.sql("UPDATE order_records SET committed_copies = NULL, copies_index = NULL")
    monkeypatch.setattr(queue.store, "_derive", derive_nothing)
    with pytest.raises(Unavailable, match="still being prepared"):
        await queue.sums()
    page = await queue.service.ListOrders(pb.ListOrdersRequest(book_key="Dune", has_committed_copies=True), Context())
    assert [words.number_of(record.order_id) for record in page.orders] == [1, 3]


async def test_lost_orders_are_written_again_or_block_the_sum_until_their_loss_is_accepted(
    queue: Queue, postgres: PostgresServer
) -> None:
    queue.sell(1, Emma=1)
    await queue.record(evict=True)
    queue.sell(2, Emma=2)
    await queue.record()
    assert await queue.sums() == {"Emma": (3, 0)}
    postgres.sql("TRUNCATE order_records")
    with pytest.raises(Unavailable, match="has lost order records"):
        await queue.sums()
    await queue.keeper.accept_loss(1)
    assert await queue.sums() == {"Emma": (2, 0)}


async def test_a_loss_during_the_call_is_noticed(
    queue: Queue, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def lose() -> None:
        postgres.sql("TRUNCATE order_records")

    await fill(queue)
    queue.before_the_sum(monkeypatch, lose)
    with pytest.raises(Unavailable, match="restarted or replaced"):
        await queue.sums()
    assert await queue.sums() == FILLED


async def test_the_sum_is_refused_without_postgres(queue: Queue, postgres: PostgresServer) -> None:
    await fill(queue)
    with pytest.raises(Unavailable, match="DATABASE_URL is not set"):
        await queue.call("SumCommitted", pb.SumCommittedRequest())
    postgres.stop()
    try:
        with pytest.raises(Unavailable, match="PostgreSQL cannot"):
            await queue.sums()
    finally:
        postgres.start()
