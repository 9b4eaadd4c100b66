import csv
import io
import threading
import time
from datetime import date
from typing import Any, NoReturn

import pytest
from openpyxl import load_workbook

from bookstore.back_office import context
from bookstore.back_office.pages import today
from bookstore.shop.books import browsing, catalogue
from bookstore.shop.checks import health
from bookstore.shop.sales import reports
from tests.unit.back_office.local_office import LocalOffice
from utils.domain import bill_events as events
from utils.domain.bill import RefundState
from utils.domain.order import BillTerms, PricedItem, Reason
from utils.domain.settings import ShopSettings
from utils.rpc.errors import Unavailable

DAY_MS = 86_400_000
MARCH = {"first_day": "2030-03-01", "last_day": "2030-03-31"}


def now_ms() -> int:
    return time.time_ns() // 1_000_000


async def down(*_: object, **__: object) -> NoReturn:
    raise Unavailable("no node leads")


@pytest.fixture(autouse=True)
def fixed_day(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reports, "today", lambda _: date(2030, 3, 31))


def test_a_new_shop_has_nothing_to_do(office: LocalOffice) -> None:
    text = office.get("/office/").text
    assert "To pack 0 Unpaid 0 Needs attention 0 Sales today €0.00" in text
    assert "Nothing needs your attention." in text
    assert "There were no sales in the last 30 days." in text
    assert "Finish setting up your shop" in text


def test_today_shows_the_work_of_the_day(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    queue = office.queue
    paid = queue.paid_order(currency="EUR", items=(PricedItem("<b>Emma</b>", 1, 2_500),))
    overdue = queue.order(terms=BillTerms(due_at_ms=1))
    held = queue.paid_order(review_reasons=(Reason("many_cards", "Many cards were tried."),))
    owed, queue.stripe_refunds = queue.paid_order(), RefundState.FAILED
    queue.happens(owed, events.Refund(events.WHOLE, "ada", "Lost."))
    queue.work()
    late = queue.order(notify=True, accepted_at_ms=now_ms() - DAY_MS)
    queue.order(notify=True, accepted_at_ms=now_ms())
    catalogue.add_book(office.shop, "Persuasion", price="9", copies="1", condition="Used - Good")
    catalogue.add_book(office.shop, "Middlemarch", price="9", copies="30")
    monkeypatch.setattr(health, "problems", lambda *_: [health.Problem("backup", "The last backup is 9 days old.")])
    text = office.get("/office/").text
    assert "To pack 1 Unpaid 3 Needs attention 4" in text
    assert f"{paid} <b>Emma</b> €27.90" in text
    assert f"{overdue} Emma and 1 more Overdue £27.90" in text
    assert f"{held} This order has a high risk of fraud." in text
    assert f"{owed} The refund of 27.90 GBP failed. A refund of £27.90 is owed." in text
    assert f"Email about 1 order has waited for more than 15 minutes. Check your mail server: {late}." in text
    assert "The last backup is 9 days old." in text
    assert "€27.90 from 1 paid order in the last 30 days" in text
    assert text.endswith("Persuasion Used - Good 1 left")


def test_the_chart_follows_a_change_of_currency(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    office.queue.paid_order(currency="EUR")
    office.queue.paid_order(currency="GBP")
    assert "€40.00€20.00€0.00" in office.get("/office/").text
    monkeypatch.setattr(context, "read_settings", lambda _: ShopSettings(currency="GBP"))
    assert "£40.00£20.00£0.00" in office.get("/office/").text


def test_stock_shows_while_the_orders_are_unavailable(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Persuasion", price="9", copies="1")
    office.shop.fulfilment.ListOrders = office.shop.fulfilment.SumSales = down
    page = office.get("/office/")
    assert page.status == 200
    assert "To pack – Unpaid – Needs attention – Sales today –" in page.text
    assert "Nothing needs your attention" not in page.text
    assert "Persuasion 1 left" in page.text


def test_today_does_not_wait_for_a_service_that_hangs(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    released = threading.Event()

    def hang(*_: Any, **__: Any) -> None:
        released.wait()

    monkeypatch.setattr(browsing, "low_stock", hang)
    monkeypatch.setattr(today, "_WAIT_S", 0.05)
    try:
        assert "Stock cannot be shown" in office.get("/office/").text
    finally:
        released.set()


def test_accounts_show_the_totals_of_each_currency(office: LocalOffice) -> None:
    number = office.queue.paid_order(tax_cents=465)
    office.queue.happens(number, events.Refund("part", "ada", "A torn page.", amount_cents=930))
    office.queue.work()
    office.queue.paid_order(currency="JPY")
    office.queue.order()
    text = office.get("/office/accounts").text
    pounds = "in GBP Paid orders 1 Payments £27.90 Refunds £9.30 Net sales £18.60 Tax in net sales £3.10"
    assert f"1 Mar 2030 to 31 Mar 2030, {pounds}" in text
    assert "in JPY Paid orders 1 Payments ¥2,790" in text
    assert "No sales" in office.get("/office/accounts", first_day="2030-02-01", last_day="2030-02-28").text


def test_accounts_export_the_days_that_are_in_the_fields(office: LocalOffice) -> None:
    march = office.queue.paid_order()
    office.queue.paid_order(accepted_at_ms=1_900_000_000_000 - 40 * DAY_MS)
    page = office.get("/office/accounts", first_day="2030-01-01")
    file = office.submit(page, "Download CSV", **MARCH)
    assert file.response.headers["Content-Disposition"] == "attachment; filename=orders-2030-03-01-2030-03-31.csv"
    assert [(row["number"], row["net"]) for row in csv.DictReader(file.html.splitlines())] == [(march, "27.90")]
    workbook = load_workbook(io.BytesIO(office.submit(page, "Download Excel").response.data))
    assert len(list(workbook.active.values)) == 3


@pytest.mark.parametrize(
    ("first_day", "error"),
    [("2030-04-01", "The last day must not be before the first day."), ("<i>", "Enter the first day as a date")],
)
def test_accounts_refuse_impossible_days_and_keep_them(office: LocalOffice, first_day: str, error: str) -> None:
    page = office.get("/office/accounts", first_day=first_day, download="csv")
    assert (page.status, page.value("first_day")) == (422, first_day)
    assert error in page.text


def test_accounts_send_no_partial_file_while_the_orders_are_unavailable(office: LocalOffice) -> None:
    office.shop.fulfilment.ListOrders = down
    page = office.get("/office/accounts", download="csv")
    assert page.status == 503
    assert "A part of the shop is not responding." in page.text


@pytest.mark.parametrize("path", ["/office/", "/office/accounts"])
def test_sales_say_that_sandbox_payments_count(office: LocalOffice, path: str) -> None:
    office.queue.paid_order(page="cs_test_1", currency="EUR")
    text = office.get(path).text
    assert "€27.90" in text
    assert "Any payments in Stripe's sandbox are included, although they are not real money." in text
