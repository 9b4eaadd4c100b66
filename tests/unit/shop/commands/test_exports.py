"""`bookstore ledger`, and what the export of orders says about refunds and simulated money."""

import csv
import time
import zipfile
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace
from openpyxl import load_workbook

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.fulfilment import fulfilment_servicer
from bookstore.shop.rules.billing import bill_events as events, bookings
from bookstore.shop.rules.changes.money import RecordBooking
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.sales import reports
from tests.support.bookstore.local_queue import NOW_MS, LocalQueue
from tests.support.order_queue import words
from tests.unit.shop.order_output import DAY_MS, TERMS, exported, ledger
from utils.domain.order import Tender
from utils.settings.schema import ShopSettings

MARCH = ("--from", "2030-03-01", "--to", "2030-03-31")


@pytest.fixture
def queue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LocalQueue:
    """Orders are placed on 18 March in Tokyo, and reports are made on 17 April."""
    monkeypatch.setattr(reports, "today", lambda _: date(2030, 4, 17))
    monkeypatch.setattr(fulfilment_servicer, "now_ms", lambda: NOW_MS + 30 * DAY_MS)
    queue = LocalQueue(tmp_path)
    queue.settings = ShopSettings(time_zone="Asia/Tokyo")
    return queue


def book(queue: LocalQueue, number: str, booking: bookings.Booking, days_later: int = 0, author: str = "ada") -> None:
    at_ms = NOW_MS + days_later * DAY_MS
    queue.harness.commit(words.on_bill(queue.record(number).order_id, booking, at_ms, author))


def cells(file: Path, *columns: str) -> list[str]:
    rows = csv.DictReader(file.read_text("utf-8-sig").splitlines())
    return [" ".join(row[column] for column in columns).strip() for row in rows]


def test_the_ledger_has_each_entry_of_the_period_in_time_order(queue: LocalQueue) -> None:
    first, second = queue.order(terms=TERMS, tax_cents=465, tax_percent="20"), queue.order(currency="JPY")
    book(queue, first, bookings.Payment("typo", 279_000))
    book(queue, second, bookings.Payment("part", 500, Tender.CASH), 1)
    book(queue, first, bookings.Reversal(1), 2, "=1+1")
    book(queue, first, bookings.Payment("right", 2_790), 2)
    book(queue, second, bookings.Payment("in April", 500), 14)
    file = queue.folder / "ledger.csv"
    assert ledger(queue, "export", file, *MARCH) == f"Exported 5 entries (2030-03-01 to 2030-03-31) to {file}\n"
    assert cells(file, "date", "number", "entry", "kind", "account", "amount", "currency", "author", "reverses") == [
        f"2030-03-18 {first} 1 payment money 2790.00 GBP ada",
        f"2030-03-19 {second} 1 payment money 500 JPY ada",
        f"2030-03-20 {first} 2 reversal money -2790.00 GBP '=1+1 1",
        f"2030-03-20 {first} 3 payment money 27.90 GBP ada",
        f"2030-03-20 {first} 4 sale sales 27.90 GBP ada",
    ]
    sale = cells(file, "order", "time", "tax", "tax percent", "country", "method", "document")[-1]
    assert sale == f"{queue.record(first).order_id} 02:46:40+09:00 4.65 20 GB prepayment INV-000001"
    ledger(queue, "export", file := queue.folder / "ledger.XLSX", *MARCH)
    assert [row[7] for row in load_workbook(file).active.values] == ["amount", 2790, 500, -2790, 27.9, 27.9]


@pytest.mark.parametrize("name", ["ledger.csv", "ledger.xlsx"])
def test_a_past_period_has_the_same_bytes_later(queue: LocalQueue, name: str) -> None:
    number, file = queue.paid_order(), queue.folder / name
    ledger(queue, "export", file, *MARCH)
    before = file.read_bytes()
    # The clock that dates this refund is still in March.
    queue.happens(number, events.Refund())
    queue.work()
    queue.output("erase", "--order", number)
    with mock.patch.object(time, "localtime", return_value=time.gmtime(NOW_MS // 1_000)):
        ledger(queue, "export", file, *MARCH)
    assert file.read_bytes() == before
    ledger(queue, "export", april := queue.folder / "april.csv")
    assert cells(april, "date", "kind", "amount") == ["2030-04-01 cancellation -27.90", "2030-04-01 refund -27.90"]


def test_a_transfer_that_arrived_in_a_closed_period_counts_when_it_is_recorded(queue: LocalQueue) -> None:
    number, file = queue.order(), queue.folder / "ledger.csv"
    book(queue, number, bookings.Payment("a", 1_000))
    ledger(queue, "export", file, *MARCH)
    march = file.read_bytes()
    late = RecordBooking(bookings.Payment("b", 500, arrived_at_ms=NOW_MS + 2 * DAY_MS))
    queue.harness.commit(commands.ChangeOrder(queue.record(number).order_id, late, NOW_MS + 20 * DAY_MS, "ada"))
    ledger(queue, "export", file, *MARCH)
    assert (file.read_bytes(), b"arrived" in march) == (march, False)
    ledger(queue, "export", file)
    assert cells(file, "date", "amount", "arrived") == ["2030-04-07 5.00 2030-03-20"]


def test_a_workbook_does_not_say_when_it_was_written(queue: LocalQueue) -> None:
    ledger(queue, "export", file := queue.folder / "ledger.xlsx")
    with zipfile.ZipFile(file) as parts:
        assert [name for name in parts.namelist() if f"{datetime.now(UTC):%Y-%m}".encode() in parts.read(name)] == []


def test_real_and_simulated_entries_never_share_a_file(queue: LocalQueue) -> None:
    demonstration, file = queue.order("card"), queue.folder / "ledger.csv"
    assert "Exported 2 simulated entries" in ledger(queue, "export", file, *MARCH)
    assert set(cells(file, "number", "simulated")) == {f"{demonstration} yes"}
    queue.harness.commit(commands.SetLive(True))
    queue.settings = ShopSettings(stays_live=True)
    assert "Exported 0 entries" in ledger(queue, "export", file, *MARCH)
    real, sandbox = queue.paid_order(), queue.paid_order(page="cs_test_1")
    assert "Simulated entries left out: 4 (--simulated exports them)" in ledger(queue, "export", file, *MARCH[:2])
    assert set(cells(file, "number", "simulated")) == {f"{real} no"}
    assert "Real entries left out: 2" in ledger(queue, "export", file, *MARCH[:2], "--simulated")
    assert set(cells(file, "number", "simulated")) == {f"{demonstration} yes", f"{sandbox} yes"}


@pytest.mark.parametrize("days", [MARCH, MARCH[:2]], ids=["past", "until today"])
def test_an_export_that_lacks_an_order_leaves_the_file_alone(queue: LocalQueue, days: tuple[str, ...]) -> None:
    queue.paid_order()
    queue.paid_order()
    call, file = queue.harness.call, queue.folder / "ledger.csv"

    async def lose_one(name: str, request: Any) -> Any:
        response = await call(name, request)
        if name == "ListOrders":
            del response.orders[0]
        return response

    file.write_text("earlier")
    with mock.patch.object(queue.harness, "call", lose_one), pytest.raises(SystemExit, match="do not add up"):
        ledger(queue, "export", file, *days)
    assert file.read_text() == "earlier"


def test_a_report_needs_possible_days_and_the_time_zone(queue: LocalQueue) -> None:
    with pytest.raises(SystemExit, match=r"before the first day \(--from 2030-05-01 --to 2030-04-17\)"):
        ledger(queue, "totals", "--from", "2030-05-01")
    queue.settings = None
    with pytest.raises(SystemExit, match="no database"):
        ledger(queue, "totals")


def test_totals_keep_sales_money_and_simulated_money_apart(queue: LocalQueue) -> None:
    queue.order("card")
    queue.paid_order(terms=TERMS, tax_cents=465, tax_percent="20")
    book(queue, queue.order(), bookings.Payment("part", 500, Tender.CASH))
    real, simulated = " ".join(ledger(queue, "totals", *MARCH).split()).split(" Simulated GBP (not real money) ")
    assert real.endswith("Cash £0.00 £0.00 £5.00 Stripe £27.90 £4.65 £27.90 Total £27.90 £4.65 £32.90")
    assert simulated.endswith("Total £27.90 £0.00 £27.90")
    assert ledger(queue, "totals") == "No entries from 2030-04-01 to 2030-04-17\n"


def test_the_export_of_orders_dates_every_full_refund(queue: LocalQueue) -> None:
    partly, in_parts, dashboard = (queue.paid_order() for _ in range(3))
    cancelled, surplus = queue.order(), queue.order()
    for number in (partly, in_parts):
        queue.happens(number, events.Refund("first", amount_cents=790))
    rest = events.Refund("rest", amount_cents=2_000)
    queue.harness.commit(words.on_bill(queue.record(in_parts).order_id, rest, NOW_MS + DAY_MS))
    queue.happens(dashboard, events.RefundReported(RefundState.SUCCEEDED, "", "re_1", 2_790))
    queue.happens(cancelled, events.Received(1_000))
    queue.happens(cancelled, events.Cancel())
    book(queue, surplus, bookings.Payment("twice", 5_580))
    book(queue, surplus, bookings.Settlement(2_790, repay=True))
    queue.work()
    assert {number: (row["refunded"], row["refund code"]) for number, row in exported(queue).items()} == {
        partly: ("", ""),
        in_parts: ("2030-03-19 02:46", queue.bill(in_parts).refunds[-1].refund_id),
        dashboard: ("2030-03-18 02:46", "re_1"),
        cancelled: ("2030-03-18 02:46", ""),
        surplus: ("", ""),
    }


def test_only_a_paid_order_is_exported_with_its_confirmation_code(queue: LocalQueue) -> None:
    unpaid, paid = queue.order(), queue.paid_order()
    codes = {number: bool(row["confirmation code"]) for number, row in exported(queue).items()}
    assert codes == {unpaid: False, paid: True}


def test_the_simulated_orders_after_a_return_to_test_mode_are_exported_separately(
    queue: LocalQueue,
) -> None:
    queue.harness.commit(commands.SetLive(True))
    sandbox, real = queue.paid_order(page="cs_test_1"), queue.paid_order()
    queue.harness.commit(commands.SetLive(False))
    demonstration, practice = queue.order("card"), queue.order(terms=replace(TERMS, is_practice=True))
    assert list(exported(queue)) == [real]
    assert "Test orders left out: 3" in queue.output("export", queue.folder / "orders.csv")
    simulated = exported(queue, "--simulated")
    assert list(simulated) == [sandbox, demonstration, practice]
    assert simulated[practice]["payment"] == "practice, with no real money"
