"""Searches and sums, from the shop library through the queue's servicer to a real PostgreSQL."""

import asyncio
import csv
import hashlib
import random
from collections.abc import Iterator
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest import mock

import psycopg
import pytest
from msgspec.structs import replace

from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import InvalidInputError, ShopError, UnavailableError
from bookstore.shop.extensions.order_queue import commands, record_search, record_store
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS, ShopRowFormat
from bookstore.shop.rules.accounts.sales import Sales
from bookstore.shop.rules.billing import bill_events as events, bookings
from bookstore.shop.rules.changes.customer import Withdraw
from bookstore.shop.rules.changes.fulfilment import Pack, Ship
from bookstore.shop.rules.changes.mail_changes import FinishMail, ResendMail
from bookstore.shop.rules.changes.personal_data import CorrectContact, Erase
from bookstore.shop.rules.orders.order_lists import TO_ERASE_AGAIN
from bookstore.shop.rules.record.entries import EntryKind, EntrySum
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.sales import accounts, exports, ledger_export, orders, reports, withdrawals
from bookstore.shop.sales.orders import OrderFilter
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.archive_store import ArchiveStore
from order_queue.records.record_store import RecordStore
from tests.support.bookstore.local_queue import ADA, KEY, LAB_BOOK, NOW_MS, LocalQueue
from tests.support.order_queue import words
from tests.support.order_queue.harness import Context
from tests.support.order_queue.one_bug import bug_in
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually
from utils.domain.order import BillTerms, Customer, PricedItem, Reason, Seller
from utils.domain.order_number import order_number
from utils.pb import fulfilment_pb2 as pb
from utils.rpc.skipped_orders import SkippedOrders
from utils.settings.schema import ShopSettings

DAY, DAY_MS = date(2030, 3, 17), 86_400_000
RISK = (Reason("many_cards", "Many cards were tried."),)
BOB = replace(ADA, customer=Customer("Bob", "+44 20 7946 0000"))


class History:
    """A queue with one order of every kind. `names` maps order numbers to what is special about each."""

    def __init__(self, queue: LocalQueue, shop: Shop, store: RecordStore) -> None:
        self.queue, self.shop, self.store = queue, shop, store
        self.servicer = FulfilmentServicer(ShopReplica(*queue.harness.shared, archive=store))
        self.page_sizes: list[int] = []
        shop.fulfilment = self
        harness = queue.harness
        numbers = {
            "simulated": queue.order("card", currency="EUR", review_reasons=RISK),
            "unpaid": queue.order(items=(PricedItem("Война и мир", 1, 2_500),)),
            "overdue": queue.order(terms=BillTerms(due_at_ms=1), accepted_at_ms=NOW_MS - 400 * DAY_MS),
            "underpaid": queue.order(),
            "lapsed": queue.order(),
            "shipped": queue.paid_order(delivery=BOB, tax_cents=465, items=(PricedItem("Solaris: Łem", 1, 2_500),)),
            "held": queue.paid_order(review_reasons=RISK, accepted_at_ms=NOW_MS + DAY_MS),
            "abandoned": queue.order("stripe", review_reasons=RISK),
            "mailed": queue.paid_order(notify=True),
            "bounced": queue.paid_order("prepayment", notify=True),
            "refunded": queue.paid_order(tax_cents=465),
        }
        self.ids = {name: queue.record(number).order_id for name, number in numbers.items()}
        queue.happens(numbers["underpaid"], events.Received(1_000, ""))
        queue.happens(numbers["lapsed"], events.Cancel())
        queue.happens(numbers["refunded"], events.Refund(events.WHOLE, "ada", "Lost.", True))
        queue.commit(words.change(self.ids["shipped"], Ship("monday"), NOW_MS, "ada"))
        for number in range(len(queue.record(numbers["bounced"]).mails)):
            queue.commit(words.change(self.ids["bounced"], FinishMail(number, MailState.UNDELIVERABLE)))
        queue.work()
        harness.commit(words.rejection(0xAB << 56), words.enqueue(99))
        self.ids |= {"rejected": words.order_id(0xAB << 56), "pending": words.order_id(99)}

    async def ListOrders(self, request: pb.ListOrdersRequest, timeout: float) -> pb.ListOrdersResponse:
        page = await self.servicer.ListOrders(request, Context())
        self.page_sizes.append(len(page.orders))
        return page

    async def CountOrders(self, request: pb.CountOrdersRequest, timeout: float) -> pb.CountOrdersResponse:
        return await self.servicer.CountOrders(request, Context())

    async def SumSales(self, request: pb.SumSalesRequest, timeout: float) -> pb.SumSalesResponse:
        return await self.servicer.SumSales(request, Context())

    async def SumEntries(self, request: pb.SumSalesRequest, timeout: float) -> pb.SumEntriesResponse:
        return await self.servicer.SumEntries(request, Context())

    def ledger(self, day: date) -> bytes:
        return ledger_export.export_ledger(self.shop, day, day, ".csv", ShopSettings(time_zone="UTC")).content

    def record(self, count: int = 99) -> None:
        """Moves the oldest changes to PostgreSQL, as the recorder does."""
        records = self.queue.harness.machine.first_unrecorded(count)
        self.shop.run(self.store.write, records)
        self.queue.harness.commit(words.mark_recorded(records[-1].changed_index))

    def names(self, records: list[Any]) -> str:
        return " ".join(name for record in records for name, found in self.ids.items() if found == record.order_id)

    def pages(self, wanted: OrderFilter, count: int) -> list[str]:
        pages = [orders.find_orders(self.shop, wanted, time_zone="UTC", count=count)]
        while pages[-1].before:
            pages.append(orders.find_orders(self.shop, wanted, time_zone="UTC", count=count, before=pages[-1].before))
        return [self.names(page.orders) for page in pages]

    def check_every_filter(self) -> None:
        for wanted, expected in FOUND:
            self.page_sizes.clear()
            assert self.names(orders.list_orders(self.shop, wanted, "UTC")) == expected, wanted
            if wanted.contact != "+442079460000":
                assert sum(self.page_sizes) == len(expected.split()), wanted
            assert " ".join(self.pages(wanted, 3)).split() == expected.split()[::-1], wanted
        for wanted, expected in FOUND:
            assert self.count(wanted) == len(expected.split()), wanted

    def count(self, wanted: OrderFilter, limit: int = 99) -> int:
        return orders.count_orders(self.shop, {"it": wanted}, limit, "UTC")["it"]


ALL = "simulated unpaid overdue underpaid lapsed shipped held abandoned mailed bounced refunded rejected pending"
FOUND = [
    (OrderFilter(), ALL),
    (OrderFilter(state="approved"), "simulated shipped held mailed bounced refunded"),
    (OrderFilter(state="unpaid"), "unpaid overdue underpaid abandoned"),
    (OrderFilter(state="lapsed"), "lapsed"),
    (OrderFilter(state="rejected"), "rejected"),
    (OrderFilter(state="pending"), "pending"),
    (OrderFilter(sent=True), "shipped"),
    (OrderFilter(sent=False), "simulated mailed bounced"),
    (OrderFilter(lists=("to-pack",)), "simulated mailed bounced"),
    (OrderFilter(overdue=True), "overdue"),
    (OrderFilter(lists=("attention",)), "underpaid held bounced"),
    (OrderFilter(lists=("review",)), "simulated held"),
    (OrderFilter(lists=("mail-waiting",)), "mailed"),
    (OrderFilter(day=date(2030, 3, 18)), "held"),
    (OrderFilter(last_day=date(2030, 3, 16)), "overdue"),
    (OrderFilter(first_day=DAY, state="unpaid"), "unpaid underpaid abandoned"),
    (OrderFilter(first_day=date.min, last_day=date.max), ALL.replace(" rejected", "")),
    (OrderFilter(day=date(1900, 1, 1)), ""),
    (OrderFilter(title_part="ВОЙНА"), "unpaid"),
    (OrderFilter(title_part="ris, lem"), "shipped"),
    (OrderFilter(title_part="р"), "unpaid"),
    (OrderFilter(title_part="84", sent=False), "simulated mailed bounced"),
    (OrderFilter(title_part="emma 1984"), ""),
    (OrderFilter(title_part="%' & !x:*"), ""),
    (OrderFilter(id_prefix="ab"), "rejected"),
    (OrderFilter(id_prefix=words.order_id(0xAB << 56)), "rejected"),
    (OrderFilter(id_prefix="%"), ""),
    (OrderFilter(contact="ADA@example.com", state="lapsed"), "lapsed"),
    (OrderFilter(contact="bob@example.com"), ""),
    (OrderFilter(contact="+442079460000"), "shipped"),
]
# Five orders of 27.90 were paid, and another has received 10.00. The simulated payment does not count beside them.
SALES = [Sales(0, "GBP", 5, 14_950, 2_790, 930, 465)]


@pytest.fixture
def history(
    request: pytest.FixtureRequest, postgres: PostgresServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[History]:
    # Most searches for a title then need the index.
    monkeypatch.setattr(record_search, "_NEARBY", 4)
    queue, store = LocalQueue(tmp_path), ShopRecordStore(postgres.dsn)
    queue.is_upgraded = getattr(request, "param", "") != "released"
    with (
        mock.patch("bookstore.connection.ClusterChannel", return_value=queue),
        Shop(queue_nodes=["127.0.0.1:1"], customers=CustomerData(KEY)) as shop,
    ):
        yield History(queue, shop, store)
        shop.run(store.close)


def as_an_earlier_version_wrote_them(postgres: PostgresServer) -> None:
    with psycopg.connect(postgres.dsn) as database:
        for column in (*record_search.COLUMNS, "derived_index"):
            database.execute(f"UPDATE order_records SET {column} = NULL".encode())


@pytest.mark.parametrize("recorded", [0, 5, 99], ids=["in the queue", "in both", "in PostgreSQL"])
def test_every_filter_and_sum_finds_its_orders(history: History, recorded: int) -> None:
    if recorded:
        history.record(recorded)
    history.check_every_filter()
    assert reports.sales_totals(history.shop, DAY, DAY, "UTC") == SALES


def test_lists_and_states_are_counted_up_to_a_limit_without_fetching_an_order(history: History) -> None:
    history.record(5)
    filters = {name: OrderFilter(lists=(name,)) for name in ("to-pack", "ready", "review", "withdrawn", "attention")}
    filters |= {"unpaid": OrderFilter(state="unpaid"), "overdue": OrderFilter(overdue=True)}
    counts = orders.count_orders(history.shop, filters, 3)
    assert counts == {"to-pack": 3, "ready": 0, "review": 2, "withdrawn": 0, "attention": 3, "unpaid": 3, "overdue": 1}
    assert history.page_sizes == []


def test_an_order_with_a_closed_withdrawal_and_another_problem_is_not_counted_as_withdrawn(history: History) -> None:
    for name in ("bounced", "mailed"):
        history.queue.commit(words.change(history.ids[name], Withdraw(True, "a", b"sealed"), NOW_MS))
    withdrawals.close_withdrawals(history.shop, history.ids["bounced"], 1, operator="ada")
    history.record()
    assert history.count(OrderFilter(lists=("withdrawn",))) == 1


def test_a_change_that_only_the_queue_has_wins(history: History) -> None:
    history.record()
    number = order_number(orders.get_order(history.shop, history.ids["abandoned"]).position)
    history.queue.happens(number, events.Received(2_790, "cs_1"))
    assert history.pages(OrderFilter(state="unpaid"), 1) == ["underpaid", "overdue", "unpaid"]
    assert history.pages(OrderFilter(lists=("review",)), 3) == ["abandoned held simulated"]
    assert [history.count(OrderFilter(state="unpaid")), history.count(OrderFilter(lists=("review",)))] == [3, 3]
    assert reports.sales_totals(history.shop, DAY, DAY, "UTC")[0].paid_cents == 14_950 + 2_790


@pytest.mark.parametrize("history", ["released"], indirect=True)
def test_rows_of_an_earlier_version_are_found_before_and_after_they_are_derived(
    history: History, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    history.record()
    as_an_earlier_version_wrote_them(postgres)
    monkeypatch.setattr(record_store, "_DERIVE_BATCH", 2)
    may_continue, derive_all = asyncio.Event(), history.store._derive_all

    async def delayed() -> None:
        await may_continue.wait()
        await derive_all()

    async def resume() -> None:
        may_continue.set()

    def totals() -> list[Sales] | None:
        try:
            return reports.sales_totals(history.shop, DAY, DAY, "UTC")
        except UnavailableError:
            return None

    monkeypatch.setattr(history.store, "_derive_all", delayed)
    history.check_every_filter()
    history.shop.run(resume)
    assert eventually(totals, "all rows are derived") == SALES
    history.check_every_filter()


def test_orders_with_the_same_position_stay_on_one_page(history: History, postgres: PostgresServer) -> None:
    history.record()
    with psycopg.connect(postgres.dsn) as database:
        tied = [history.ids["overdue"], history.ids["underpaid"]]
        database.execute("UPDATE order_records SET position = 6 WHERE order_id = ANY(%s)", (tied,))
    pages = [set(page.split()) for page in history.pages(OrderFilter(state="unpaid"), 2)]
    assert pages == [{"abandoned", "underpaid", "overdue"}, {"unpaid"}]


def test_a_range_of_days_is_exact_although_times_are_not_in_the_sequence_of_positions(history: History) -> None:
    offsets = random.Random(1).sample(range(100), 100)
    template = history.queue.harness.machine.first_unrecorded(1)[0]
    records = [
        replace(
            template,
            order_id=words.order_id(100 + offset),
            position=position,
            order=replace(words.order(100 + offset), accepted_at_ms=NOW_MS + (10 + offset) * DAY_MS),
        )
        for position, offset in enumerate(offsets, 100)
    ]
    history.shop.run(history.store.write, records)
    for first, last in [*((start, start + 1) for start in range(33)), (0, 99), (5, 70), (20, 51), (50, 999)]:
        wanted = OrderFilter(first_day=DAY + timedelta(10 + first), last_day=DAY + timedelta(10 + last))
        found = [words.number_of(record.order_id) - 100 for record in orders.list_orders(history.shop, wanted, "UTC")]
        assert found == [offset for offset in offsets if first <= offset <= last]


def test_an_old_order_is_found_by_its_exact_phone_number_and_always_by_a_complete_list(
    history: History, monkeypatch: pytest.MonkeyPatch
) -> None:
    history.record()
    monkeypatch.setattr("bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer._LISTED_MAX", 2)
    monkeypatch.setattr(orders, "_ADDRESSES_COMPARED_MAX", 2)
    respaced = OrderFilter(contact="+442079460000")
    page = orders.find_orders(history.shop, respaced)
    assert (page.orders, page.before, page.is_partial) == ([], 0, True)
    by_name, found, before = OrderFilter(customer=BOB.customer.name), [], 0
    while (page := orders.find_orders(history.shop, by_name, before=before)).is_partial:
        found, before = found + page.orders, page.compared_to
    assert history.names(found + page.orders) == "shipped"
    assert history.pages(OrderFilter(contact=BOB.customer.contact), 9) == ["shipped"]
    assert history.names(orders.list_orders(history.shop, respaced)) == "shipped"


def test_test_orders_leave_the_lists_and_sums_when_the_shop_goes_live(history: History) -> None:
    history.record()
    history.queue.order("card", accepted_at_ms=NOW_MS - DAY_MS)
    earlier = date(2030, 3, 16)
    assert reports.sales_totals(history.shop, earlier, earlier, "UTC") == [Sales(0, "GBP", 1, 2_790)]
    history.queue.harness.commit(commands.SetLive(True))
    assert reports.sales_totals(history.shop, earlier, earlier, "UTC") == []
    assert history.pages(OrderFilter(lists=("review",)), 9) == ["held"]
    assert history.count(OrderFilter(lists=("review",))) == 1
    assert reports.sales_totals(history.shop, DAY, DAY, "UTC") == SALES


@pytest.mark.parametrize("where", ["queue", "PostgreSQL", "rows of an earlier version"])
def test_the_labs_orders_are_found_only_on_request(history: History, postgres: PostgresServer, where: str) -> None:
    queue, contest = history.queue, replace(LAB_BOOK, book_key="Lab Edition 3fa9, last copy 12")
    numbers = [
        queue.order("card", items=(LAB_BOOK,), review_reasons=RISK, notify=True),
        queue.order("card", items=(contest,)),
    ]
    lab = [queue.record(number).order_id for number in numbers]
    # An earlier version packed this order. The logged command must keep its effect.
    queue.harness.commit(words.released(words.change(lab[1], Ship("monday"), NOW_MS, "ada")))
    assert queue.record(numbers[1]).is_sent
    if where != "queue":
        history.record()
    if where == "rows of an earlier version":
        as_an_earlier_version_wrote_them(postgres)
    history.check_every_filter()
    assert reports.sales_totals(history.shop, DAY, DAY, "UTC") == SALES
    asked = orders.list_orders(history.shop, OrderFilter(lab=True))
    assert [(record.order_id, record.is_test) for record in asked] == [(order_id, True) for order_id in lab]
    assert orders.list_orders(history.shop, OrderFilter(id_prefix=lab[0])) == asked[:1]
    assert orders.list_orders(history.shop, OrderFilter(sent=False, lab=True)) == []
    assert [record.order_id for record in orders.iter_orders(history.shop, packing_list="monday")] == [
        history.ids["shipped"]
    ]
    # The audit reads this.
    assert {record.order_id for record in orders.iter_orders(history.shop)} == {*lab, *history.ids.values()}


def test_a_real_order_that_resembles_the_labs_is_listed_and_packed(history: History) -> None:
    titles = ("Lab Edition", "Lab Edition of Physics", "Lab Edition 3fa9 [0a1b2c3d]", "My Lab Edition 3fa9")
    baskets = [
        *((replace(LAB_BOOK, book_key=title),) for title in titles),
        (replace(LAB_BOOK, unit_price_cents=1_499),),
        (replace(LAB_BOOK, label="Lab Edition 3fa9 (paperback)"),),
        (replace(LAB_BOOK, sku="L-1"),),
        (LAB_BOOK, PricedItem("Emma", 1, 1_500)),
    ]
    queue = history.queue
    numbers = [*(queue.order("card", items=items) for items in baskets), queue.paid_order(items=(LAB_BOOK,))]
    wanted = OrderFilter(sent=False, title_part="lab edition")
    assert [order_number(record.position) for record in orders.list_orders(history.shop, wanted)] == numbers
    history.record()
    assert [order_number(record.position) for record in orders.list_orders(history.shop, wanted)] == numbers


@pytest.mark.parametrize("where", ["queue", "PostgreSQL"])
def test_the_mark_decides_whether_an_order_is_the_labs(history: History, where: str) -> None:
    real = history.queue.order("card", items=(LAB_BOOK,), from_lab=False)
    lab = history.queue.order("card", items=(replace(LAB_BOOK, unit_price_cents=700),), from_lab=True)
    if where == "PostgreSQL":
        history.record()
    for wanted, newest in ((OrderFilter(lab=True), lab), (OrderFilter(), real), (OrderFilter(sent=False), real)):
        assert order_number(orders.list_orders(history.shop, wanted)[-1].position) == newest


def test_sums_follow_the_days_of_the_shop_and_equal_those_of_the_export(history: History) -> None:
    history.record()
    for day, net_cents in ((date(2030, 3, 17), 0), (date(2030, 3, 18), 12_160), (date(2030, 3, 19), 0)):
        totals = reports.sales_totals(history.shop, day, day, "Asia/Tokyo")
        assert sum(sales.net_cents for sales in totals if sales.currency == "GBP") == net_cents
    records = orders.list_orders(history.shop, OrderFilter(first_day=date(2030, 3, 18)), "Asia/Tokyo")
    rows = list(csv.DictReader(exports.export_orders(records, ".csv").decode("utf-8-sig").splitlines()))
    columns = ("amount paid", "amount refunded", "net", "tax", "tax refunded")
    sums = [sum(Decimal(row[name]) * 100 for row in rows if row["currency"] == "GBP") for name in columns]
    assert sums == [14_950, 2_790, 12_160, 930, 465]


@pytest.mark.parametrize("history", ["released"], indirect=True)
def test_the_queue_postgres_and_rows_of_an_earlier_version_give_the_same_ledger_and_collections(
    history: History, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer._LISTED_MAX", 2)
    queue, shop, days = history.queue, history.shop, [DAY + timedelta(number) for number in range(3)]
    # These two orders store their entries. Those of the others are implied, as before the ledger.
    for name in ("ready", "unpacked"):
        number = queue.order("onCollection", terms=BillTerms(country="GB"), tax_cents=465, tax_percent="20")
        history.ids[name] = queue.record(number).order_id
    ready, midnight_ms = history.ids["ready"], (NOW_MS // DAY_MS + 1) * DAY_MS
    queue.harness.commit(
        words.change(ready, Pack("tuesday"), NOW_MS, "ada"),
        words.on_bill(ready, bookings.Payment("typo", 2_790), midnight_ms - 1, "ada"),
        words.on_bill(ready, bookings.Reversal(1), midnight_ms + DAY_MS, "ada"),
    )
    sums, files = [accounts.entry_sums(shop, day, day, "UTC") for day in days], [history.ledger(day) for day in days]
    group = (0, "GBP", False, "onCollection", "20", "GB")
    reversals = [EntrySum(EntryKind.PAYMENT, *group, -1, -2_790), EntrySum(EntryKind.SALE, *group, -1, -2_790, -465)]
    assert sums[1:] == [[], reversals]
    assert [len(file.splitlines()) - 1 for file in files] == [15, 0, 2]
    for move in (lambda: history.record(5), history.record, lambda: as_an_earlier_version_wrote_them(postgres)):
        move()
        assert [accounts.entry_sums(shop, day, day, "UTC") for day in days] == sums
        assert [history.ledger(day) for day in days] == files
        assert history.pages(OrderFilter(lists=("ready",)), 9) == ["ready"]
        assert history.pages(OrderFilter(lists=("to-pack",)), 9) == ["unpacked bounced mailed simulated"]
        assert history.names(list(orders.iter_orders(shop, packing_list="tuesday"))) == "ready"


def test_lost_records_refuse_a_report(history: History, postgres: PostgresServer) -> None:
    harness, store = history.queue.harness, ArchiveStore(postgres.dsn, SHOP_ROWS)
    keeper = ArchiveKeeper(harness.consensus, harness.machine, harness.wakeups, store)
    history.servicer = FulfilmentServicer(ShopReplica(*harness.shared, archive=history.store, keeper=keeper))
    history.record()
    harness.commit(words.evict(harness.consensus.status.last_applied))
    try:
        assert b"sale" in history.ledger(DAY)
        postgres.sql("TRUNCATE order_records")
        with pytest.raises(UnavailableError, match="has lost order records"):
            history.ledger(DAY)
    finally:
        history.shop.run(store.close)


@pytest.mark.parametrize("wanted", [OrderFilter(id_prefix="a\0"), OrderFilter(title_part="a" * 401)])
def test_an_impossible_search_is_refused(history: History, wanted: OrderFilter) -> None:
    with pytest.raises(InvalidInputError, match="a search can have at most"):
        orders.find_orders(history.shop, wanted)


def test_postgres_gets_a_corrected_contact_and_the_copy_of_a_message(history: History) -> None:
    history.record()
    bounced, harness = history.ids["bounced"], history.queue.harness
    record = harness.machine.record(bounced)
    digest, new_hash = hashlib.sha256(record.delivery).digest(), CustomerData(KEY).hash_of("new@example.com")
    harness.commit(words.change(bounced, CorrectContact(digest, b"sealed", new_hash)))
    harness.commit(*(words.change(bounced, ResendMail(number)) for number in range(len(record.mails))))
    history.record()
    assert history.pages(OrderFilter(contact="new@example.com"), 9) == ["bounced"]
    assert history.pages(OrderFilter(lists=("attention",)), 9) == ["held underpaid"]
    assert history.shop.run(history.store.read, bounced).mails == harness.machine.record(bounced).mails


def test_a_document_and_a_list_without_a_column_are_found_also_in_old_rows(
    history: History, postgres: PostgresServer
) -> None:
    queue, shipped = history.queue, history.ids["shipped"]
    number = queue.paid_order(terms=BillTerms(due_at_ms=1, seller=Seller("1 Quay")))
    history.ids["invoiced"] = queue.record(number).order_id
    queue.harness.commit(commands.ChangeOrder(shipped, Erase()))
    queue.harness.commit(commands.ChangeOrder(shipped, Withdraw(False, "key", b"sealed"), NOW_MS))
    history.record()
    with psycopg.connect(postgres.dsn) as database:
        database.execute("UPDATE order_records SET tags = NULL, tags_index = NULL")
    for wanted, expected in (
        (OrderFilter(document="INV-000001"), ["invoiced"]),
        (OrderFilter(document="INV-000002"), []),
        (OrderFilter(lists=(TO_ERASE_AGAIN,)), ["shipped"]),
        (OrderFilter(lists=(TO_ERASE_AGAIN, "ready")), []),
    ):
        history.page_sizes.clear()
        assert history.names(orders.list_orders(history.shop, wanted)).split() == expected
        assert history.page_sizes == [len(expected)]
    with pytest.raises(InvalidInputError, match="no list 'other'"):
        orders.list_orders(history.shop, OrderFilter(lists=("other",)))


def test_a_list_dates_a_rejection_without_changing_its_stored_record(
    history: History, postgres: PostgresServer
) -> None:
    history.record()
    postgres.sql("UPDATE order_records SET recorded_at = to_timestamp(1900000000)")
    (listed,) = orders.find_orders(history.shop, OrderFilter(state="rejected")).orders
    assert listed.recorded_at_ms == 1_900_000_000_000
    # An evicted record returns to the replicated log when it is changed.
    stored = history.shop.run(history.store.read, listed.order_id)
    assert stored == history.queue.harness.machine.record(listed.order_id)


@pytest.mark.parametrize("is_derived", [True, False])
def test_a_row_that_meets_a_bug_is_named_and_the_other_orders_are_found(
    history: History, postgres: PostgresServer, is_derived: bool
) -> None:
    history.record()
    if not is_derived:
        postgres.sql("UPDATE order_records SET derived_index = NULL, status = NULL")
    wanted, broken = OrderFilter(state="unpaid"), history.queue.harness.records[history.ids["overdue"]]
    with bug_in(ShopRowFormat, "record_of", broken.order_id):
        skipped = SkippedOrders()
        others = list(orders.iter_matching(history.shop, wanted, page_size=1, skipped=skipped))
        assert [order.number for order in skipped] == [broken.number]
        with pytest.raises(ShopError, match=f"order {broken.number} cannot be read"):
            orders.list_orders(history.shop, wanted)
    found = history.names(orders.list_orders(history.shop, wanted))
    assert found.split() == [history.names(others[:1]), "overdue", *history.names(others[1:]).split()]
