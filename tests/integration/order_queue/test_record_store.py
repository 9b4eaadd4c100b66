"""Order records in a real PostgreSQL."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Any

import psycopg
import pytest
from msgspec.structs import replace
from psycopg.rows import dict_row
from psycopg.types.range import Range

from bookstore.shop.extensions.order_queue.commands import ChangeOrder, Command
from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.changes.customer import CloseWithdrawals, Withdraw
from bookstore.shop.rules.changes.fulfilment import Ship, Unship
from bookstore.shop.rules.changes.money import FinishRefund, RefundAll
from bookstore.shop.rules.changes.personal_data import Erase, EraseAll
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.machine import QueueMachine
from order_queue.queue_commands import Enqueue
from order_queue.records import record_store
from order_queue.records.record_store import RecordStore
from order_queue.records.rows import RowFormat
from tests.support.order_queue import words
from tests.support.postgres import PostgresServer, distant
from utils.clocks.history import unpack
from utils.domain.order import PaymentMethod
from utils.storage.formats import ForeignFormatError


@pytest.fixture
async def store(postgres: PostgresServer) -> AsyncIterator[RecordStore]:
    opened = ShopRecordStore(postgres.dsn)
    yield opened
    await opened.close()


def completed(*numbers: int) -> list[ShopRecord]:
    """Builds order records for tests. Odd-numbered orders are approved, and even-numbered orders are rejected."""
    machine = words.machine()
    for index, number in enumerate(numbers, 1):
        machine.apply(index, encode(words.enqueue(number)))
    results = [words.approved(number) if number % 2 else words.rejected(number) for number in numbers]
    machine.apply(len(numbers) + 1, encode(words.complete(*results)))
    return machine.first_unrecorded(len(numbers))


def rows(postgres: PostgresServer) -> list[dict[str, Any]]:
    with psycopg.connect(postgres.dsn, row_factory=dict_row) as connection:
        return connection.execute("SELECT * FROM order_records ORDER BY order_id").fetchall()


async def test_orders_are_stored_with_all_their_fields_and_can_be_read(
    postgres: PostgresServer, store: RecordStore
) -> None:
    machine = words.machine()
    machine.apply(1, encode(words.rejection(7)))
    records = completed(1, 2) + machine.first_unrecorded(1)
    await store.write(records)
    assert [await store.read(record.order_id) for record in records] == records
    assert await store.read(words.order_id(99)) is None
    approved, rejected, refused = rows(postgres)
    recorded_at = approved.pop("recorded_at")
    assert [unpack(event).name for event in approved.pop("story")] == ["enqueued", "completed"]
    assert (datetime.now(UTC) - recorded_at).total_seconds() < 60
    assert approved == {
        "order_id": words.order_id(1),
        "state": "approved",
        "position": 1,
        "ended_index": 3,
        "fingerprint": words.fingerprint(1),
        "risk_score": 12,
        "reasons": [],
        "confirmation_code": "CODE-1",
        "items": [{"title": "Book A", "quantity": 1, "unit_price_cents": 1_250}],
        "shipping_cents": 499,
        "amount_cents": 1_749,
        "payment_method": "card",
        "payment_brand": "visa",
        "payment_last_four": "1111",
        "suggested_books": [{"book_id": "book-b", "title": "Book B", "author": "B. Author"}],
        "discount_code": "",
        "clock": {"transaction_verification": 3, "fraud_detection": 2, "suggestions": 1},
        "customer_hash": "c0ffee00" * 4,
        "accepted_at": datetime.fromtimestamp(1_900_000_000, UTC),
        "refund": None,
        "changed_index": 3,
        "delivery": b"",
        "sent": None,
        "erased_index": 0,
        "currency": "EUR",
        "tax_cents": 0,
        "tax_percent": "",
        "notify": False,
        "revised_index": 0,
        **dict.fromkeys(("mails", "terms", "bill", "bill_state", "is_to_be_sent", "needs_personal_data")),
        **dict.fromkeys(("review_reasons", "adjustments", "from_lab")),
        "status": "approved",
        **dict.fromkeys(("needs_attention", "needs_review", "has_waiting_mail"), False),
        "titles": "booka",
        "title_trigrams": "'a' 'boo' 'ka' 'oka' 'ook'",
        "paid_cents": 1_749,
        "refunded_cents": 0,
        "tax_refunded_cents": 0,
        "derived_index": 3,
        **dict.fromkeys(("committed_copies", "changing_copies")),
        "copies_index": 3,
        **dict.fromkeys(("entries", "ready", "note", "withdrawals")),
        "implied_entries": [
            {"kind": kind, "at_ms": 1_900_000_000_000, "amount_cents": 1_749, "method": "card"}
            for kind in ("payment", "sale")
        ],
        "entry_times": Range(1_900_000_000_000, 1_900_000_000_001),
        "is_simulated": True,
        **dict.fromkeys(("is_to_be_packed", "is_ready"), False),
        "ledger_index": 3,
        "tags": None,
        "tags_index": 3,
        "more_fields": None,
    }
    assert rejected["state"] == "rejected"
    assert [reason["code"] for reason in rejected["reasons"]] == ["out_of_stock"]
    # An order that failed verification also gets a row, but the row has no items, amount or acceptance time.
    assert (refused["state"], refused["reasons"][0]["code"]) == ("rejected", "card_number_invalid")
    assert refused["items"] is refused["amount_cents"] is refused["accepted_at"] is None


async def test_binary_fields_and_texts_that_need_escaping_are_read_back_unchanged(store: RecordStore) -> None:
    every_byte = bytes(range(256))
    (record,) = completed(1)
    record = replace(record, delivery=every_byte, note=every_byte, confirmation_code='"\\x00" {é} \x1f 📚')
    await store.write([record])
    assert await store.read(record.order_id) == record


async def test_bills_are_stored_and_filtered_as_in_the_queue(store: RecordStore) -> None:
    paid, cancelled = (
        bill_events.Received(2_999),
        (bill_events.Cancel(), bill_events.Expired(), bill_events.Restocked()),
    )
    part = bill_events.Refund("one", copies={"Book A": 1})
    happened = {2: (), 3: (paid, part), 4: cancelled, 5: (paid, bill_events.Noticed("dp_1", "Disputed."))}
    orders = [words.order(1), *(words.billed(number, PaymentMethod.PREPAYMENT) for number in happened)]
    commands: list[Command] = [Enqueue(order, words.fingerprint(1), words.BOUNDS, delivery=b"x") for order in orders]
    commands.append(words.complete(*(words.approved(number) for number in (1, *happened))))
    commands += [words.on_bill(words.order_id(number), event, 1) for number in happened for event in happened[number]]
    machine = words.machine()
    for index, command in enumerate(commands, 1):
        machine.apply(index, encode(command))
        await store.write(machine.first_unrecorded(9))
    assert await store.find(RecordFilter(), 9) == [machine.record(order.order_id) for order in orders]

    async def found(wanted: RecordFilter) -> list[int]:
        return [words.number_of(record.order_id) for record in await store.find(wanted, 9)]

    assert await found(RecordFilter(lists=("to-send",))) == [1, 3]
    assert await found(RecordFilter(lists=("to-send",), test_below=99)) == [3]
    assert await found(RecordFilter(bill_states=["due", "lapsed"])) == [2, 4]
    assert await store.erasable(0, 9) == [words.order_id(4)]
    assert sorted(await store.erasable(0, 9, test_below=99)) == [words.order_id(1), words.order_id(4)]


async def test_a_newer_record_overwrites_a_row_but_an_older_one_does_not(store: RecordStore) -> None:
    machine = words.machine()
    versions: list[ShopRecord] = []
    history: list[Command] = [words.enqueue(1), words.complete(words.approved(1)), words.request_refund(1)]
    for index, command in enumerate([*history, words.change(words.order_id(1), FinishRefund("REF-1"))], 1):
        machine.apply(index, encode(command))
        versions += machine.first_unrecorded(1)
    await store.write(versions)
    assert await store.read(words.order_id(1)) == versions[-1]
    # A deposed leader resumes after a long pause, and writes older versions of the record.
    for older in versions[:-1]:
        await store.write([older])
        assert await store.read(words.order_id(1)) == versions[-1]


async def test_a_row_keeps_the_timeline_and_an_erasure_removes_its_texts(
    postgres: PostgresServer, store: RecordStore
) -> None:
    machine, order_id = words.machine(), words.order_id(1)
    machine.apply(1, encode(words.enqueue(1)))
    machine.apply(2, encode(words.complete(words.approved(1))))
    for index, change in enumerate((RefundAll("Ada is ill.", restock=False), Erase()), 3):
        machine.apply(index, encode(ChangeOrder(order_id, change, index, "bob", starts_timelines=True)))
        await store.write(machine.first_unrecorded(1))
        assert await store.read(order_id) == machine.record(order_id)
        assert ("Ada is ill." in str(rows(postgres)[0]["more_fields"])) == isinstance(change, RefundAll)


async def test_an_erasure_removes_the_discount_code_of_an_earlier_release(
    postgres: PostgresServer, store: RecordStore
) -> None:
    machine = words.machine()
    order = replace(words.order(1), discount_code="ADA-40TH")
    machine.apply(1, encode(replace(words.enqueue(1), order=order)))
    machine.apply(2, encode(words.complete(words.approved(1))))
    machine.apply(3, encode(words.change(order.order_id, RefundAll("Lost.", restock=False))))
    await store.write(machine.first_unrecorded(1))
    assert rows(postgres)[0]["discount_code"] == "ADA-40TH"
    machine.apply(4, encode(words.change(order.order_id, Erase())))
    await store.write(machine.first_unrecorded(1))
    assert await store.erasable(0, 9) == [order.order_id]
    machine.apply(5, encode(words.change(order.order_id, EraseAll())))
    await store.write(machine.first_unrecorded(1))
    assert rows(postgres)[0]["discount_code"] == ""
    assert await store.erasable(0, 9) == []


async def test_recorded_before_returns_the_last_index_that_is_old_enough(store: RecordStore) -> None:
    assert await store.recorded_before(0) == 0
    await store.write(completed(1, 2))
    assert await store.recorded_before(0) == 3
    assert await store.recorded_before(3_600) == 0


async def test_concurrent_readers_get_their_own_orders(store: RecordStore) -> None:
    records = completed(*range(1, 30))
    await store.write(records)
    assert await asyncio.gather(*(store.read(record.order_id) for record in records)) == records


async def test_writes_are_idempotent_even_with_concurrent_writers(postgres: PostgresServer, store: RecordStore) -> None:
    """Two writers can briefly overlap when the queue's leader changes."""
    await store.write(completed(1))
    first = rows(postgres)
    records, other = completed(*range(1, 100)), ShopRecordStore(postgres.dsn)
    await asyncio.gather(store.write(records), other.write(records))
    await other.close()
    assert rows(postgres)[0] == first[0]
    assert len(rows(postgres)) == 99


async def test_a_batch_is_written_whole_or_not_at_all(postgres: PostgresServer, store: RecordStore) -> None:
    [good, bad] = completed(1, 3)
    broken = ShopRecord(bad.order_id, bad.state, position=2**70, fingerprint=bad.fingerprint)
    with pytest.raises(psycopg.Error):
        await store.write([good, broken])
    assert rows(postgres) == []
    await store.write([good])
    assert len(rows(postgres)) == 1


async def test_it_survives_a_restart_of_postgresql(postgres: PostgresServer, store: RecordStore) -> None:
    await store.write(completed(1))
    postgres.stop()
    for _ in range(2):
        with pytest.raises(psycopg.OperationalError):
            await store.write(completed(2))
    postgres.start()
    await store.write(completed(2))
    assert len(rows(postgres)) == 2


async def test_a_call_times_out_when_postgresql_hangs(
    postgres: PostgresServer, store: RecordStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    await store.write(completed(1))
    monkeypatch.setattr(record_store, "TIMEOUT_S", 0.3)
    postgres.pause()
    try:
        with pytest.raises(TimeoutError):
            await store.write(completed(2))
    finally:
        postgres.resume()
    monkeypatch.undo()
    await store.write(completed(2))
    assert len(rows(postgres)) == 2


async def test_the_lists_and_sums_of_a_page_take_few_round_trips(postgres: PostgresServer) -> None:
    records = completed(1, 2)
    with distant(postgres, 0) as relay:
        store = ShopRecordStore(relay.url)
        await store.write(records)
        relay.round_trip_s = 0.08
        relay.round_trips = 0
        lists = (store.find(RecordFilter(), 9) for _ in range(7))
        sums, *found = await asyncio.gather(store.entry_sums([0, 2**42], []), *lists)
        await store.close()
    # They take two. On a busy machine, a pipeline's first response can arrive before its last request is sent.
    assert relay.round_trips < 8
    assert found == [records] * 7
    assert [one.amount_cents for one in sums.sums] == [1_749, 1_749]


async def test_a_statement_is_stored_and_becomes_erasable_once_its_withdrawal_is_closed(store: RecordStore) -> None:
    machine, order_id, indexes = words.machine(), words.order_id(1), iter(range(1, 9))

    async def open_and_erasable_after(*history: Command) -> tuple[int, int]:
        for command in history:
            machine.apply(next(indexes), encode(command))
        await store.write(machine.first_unrecorded(9))
        assert await store.read(order_id) == machine.record(order_id)
        return len(await store.find(RecordFilter(lists=("withdrawn",)), 9)), len(await store.erasable(0, 9))

    erase = words.change(order_id, Erase())
    assert await open_and_erasable_after(words.enqueue(1), words.complete(words.approved(1)), erase) == (0, 0)
    assert await open_and_erasable_after(words.change(order_id, Withdraw(True, "a", b"\0\xff"), 5)) == (1, 0)
    assert await open_and_erasable_after(words.change(order_id, CloseWithdrawals(1), 6, "ada")) == (0, 1)
    assert await open_and_erasable_after(erase) == (0, 0)


async def test_orders_are_listed_until_they_are_shipped_and_become_erasable_when_old(store: RecordStore) -> None:
    machine = words.machine()
    ship = words.change(words.order_id(1), Ship("monday"), 1_000, "ada")
    history: list[Command] = [
        *(Enqueue(words.order(number), words.fingerprint(1), words.BOUNDS, delivery=b"sealed") for number in (1, 2)),
        words.complete(words.approved(1), words.approved(2)),
        ship,
    ]
    for index, command in enumerate(history, 1):
        machine.apply(index, encode(command))
        await store.write(machine.first_unrecorded(9))

    async def found(**wanted: Any) -> list[int]:
        return [words.number_of(record.order_id) for record in await store.find(RecordFilter(**wanted), 9)]

    assert await found() == [1, 2]
    assert await found(after=1) == await found(lists=("to-send",)) == [2]
    assert await found(packing_list="monday") == [1]
    assert await store.erasable(3_600, 9) == [], "it has only just completed"
    assert await store.erasable(0, 9) == [words.order_id(1)]
    machine.apply(5, encode(words.change(words.order_id(1), Unship())))
    await store.write(machine.first_unrecorded(9))
    assert await found(lists=("to-send",)) == [1, 2]
    assert await found(packing_list="monday") == []
    machine.apply(6, encode(ship))
    machine.apply(7, encode(words.change(words.order_id(1), Erase())))
    await store.write(machine.first_unrecorded(9))
    assert await store.erasable(0, 9) == []
    erased = await store.read(words.order_id(1))
    assert erased == machine.record(words.order_id(1))
    assert erased is not None
    assert (erased.delivery, erased.erased_index) == (b"", 7)


async def test_a_record_keeps_what_was_sold_and_has_the_key_as_its_title(
    postgres: PostgresServer, store: RecordStore
) -> None:
    record = replace(completed(1)[0], order=words.order_of(1, words.USED_COPY))
    await store.write([record])
    assert await store.read(record.order_id) == record
    assert [item["title"] for item in rows(postgres)[0]["items"]] == ["Dune [0a1b2c3d]"]


async def test_a_timeout_at_the_start_of_a_batch_is_an_ordinary_failure(
    store: RecordStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This happens if the process is frozen while it converts the batch."""
    records, enter = completed(1, 2), psycopg.AsyncPipeline.__aenter__
    await store.write(records[:1])

    async def enter_too_late(pipeline: psycopg.AsyncPipeline) -> None:
        await enter(pipeline)
        await asyncio.Event().wait()

    with monkeypatch.context() as patch:
        patch.setattr(psycopg.AsyncPipeline, "__aenter__", enter_too_late)
        patch.setattr(record_store, "TIMEOUT_S", 0.2)
        patch.setattr("utils.storage.postgres_pool.SILENCE_S", 0)
        with pytest.raises(TimeoutError):
            await store.write(records)
    await store.write(records)
    assert await store.read(records[1].order_id) == records[1]


async def test_a_checkout_alone_reads_its_own_rows_and_refuses_those_of_the_shop(
    postgres: PostgresServer, store: RecordStore
) -> None:
    machine = QueueMachine()
    commands = (words.enqueue(3), words.rejection(4), words.complete(words.approved(3)))
    for index, command in enumerate(commands, 11):
        machine.apply(index, encode(command))
    records = machine.first_unrecorded(2)
    alone = RecordStore(postgres.dsn, RowFormat())
    try:
        await alone.write(records)
        await alone.write(records)
        assert await alone.page(0, 10) == sorted(records, key=lambda record: record.position)
        await store.write(completed(1))
        with pytest.raises(ForeignFormatError, match="written with the shop"):
            await alone.read(words.order_id(1))
    finally:
        await alone.close()
