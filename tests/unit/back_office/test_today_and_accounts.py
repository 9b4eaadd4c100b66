import csv
import io
import re
import threading
import time
from datetime import date
from pathlib import Path
from typing import Any, NoReturn
from unittest import mock

import pytest
from msgspec.structs import replace
from openpyxl import load_workbook

from bookstore.back_office import context
from bookstore.back_office.pages import today
from bookstore.shop.books import browsing, catalogue
from bookstore.shop.checks import health
from bookstore.shop.rules import convert
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Pack
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.sales import order_facts, reports
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA, NOW_MS
from tests.support.order_queue import words
from tests.support.order_queue.one_bug import bug_in
from tests.support.wording import Containing
from utils.domain.order import IN_SHOP, BillTerms, PricedItem, Reason
from utils.rpc.errors import Unavailable
from utils.settings.schema import OnCollection, ShopSettings
from utils.storage.postgres_stand_in import StandIn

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
    assert text == Containing("no sales", "30 days")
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
    catalogue.add_book(office.shop, "Sanditon", price="9", copies="1", format="Paperback")
    catalogue.add_book(office.shop, "Middlemarch", price="9", copies="30")
    monkeypatch.setattr(
        health, "problems", lambda *_, **__: [health.HealthProblem("backup", "The last backup is 9 days old.")]
    )
    text = office.get("/office/").text
    assert "To pack 1 Unpaid 3 Needs attention 4" in text
    assert f"{paid} Ada · <b>Emma</b> €27.90" in text
    assert f"{overdue} Ada · Emma and 1 more Overdue £27.90" in text
    assert f"{held} This order has a high risk of fraud." in text
    assert text == Containing(owed, "£27.90 failed", "£27.90 is owed")
    assert text == Containing("1 order", "15 minutes", "mail server", late)
    assert "The last backup is 9 days old." in text
    assert "€27.90 from 1 paid order in the last 30 days" in text
    assert text.endswith("Sanditon Paperback 1 left")
    assert "Persuasion" not in text
    tabs = "All To pack 1 Ready Unpaid 3 Overdue 1 Fraud review 1 Withdrawals Needs attention 2 Shipped"
    assert tabs in office.get("/office/orders/").text


def test_the_chart_follows_a_change_of_currency(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    office.queue.paid_order(currency="EUR")
    office.queue.paid_order(currency="GBP")
    assert "€40.00€20.00€0.00" in office.get("/office/").text
    monkeypatch.setattr(context, "read_settings", lambda _: ShopSettings(currency="GBP"))
    assert "£40.00£20.00£0.00" in office.get("/office/").text


def test_stock_shows_while_the_orders_are_unavailable(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Persuasion", price="9", copies="1")
    fulfilment = office.shop.fulfilment
    fulfilment.ListOrders = fulfilment.CountOrders = fulfilment.SumEntries = down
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
    pounds = "in GBP Paid orders 1 Net sales £15.50 Tax £3.10 Money received £18.60"
    assert f"1 Mar 2030 to 31 Mar 2030, {pounds}" in text
    assert "in JPY Paid orders 1 Net sales ¥2,790" in text
    assert "No sales" in office.get("/office/accounts", first_day="2030-02-01", last_day="2030-02-28").text


def test_accounts_export_the_days_that_are_in_the_fields(office: LocalOffice) -> None:
    march = office.queue.paid_order()
    office.queue.paid_order(accepted_at_ms=1_900_000_000_000 - 40 * DAY_MS)
    page = office.get("/office/accounts", first_day="2030-01-01")
    assert "/office/accounts/invoices?first_day=2030-01-01&amp;last_day=2030-03-31" in page.html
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


@pytest.mark.parametrize("download", ["csv", "ledger-csv"])
def test_accounts_send_no_partial_file_while_the_orders_are_unavailable(office: LocalOffice, download: str) -> None:
    office.shop.fulfilment.ListOrders = down
    page = office.get("/office/accounts", download=download)
    assert page.status == 503
    assert "not responding" in page.text


def test_accounts_show_sales_apart_from_money_by_rate_country_and_method(office: LocalOffice) -> None:
    queue = office.queue
    queue.paid_order(tax_cents=465, tax_percent="20", terms=BillTerms(country="GB"))
    owed = queue.paid_order("prepayment", tax_cents=145, tax_percent="5.5", terms=BillTerms(country=IN_SHOP))
    queue.happens(owed, events.Refund())
    queue.happens(queue.order(), events.Received(1_000))
    text = office.get("/office/accounts").text
    assert "Sales £55.80 Cancellations -£27.90 Write-offs £0.00 Total sales £27.90" in text
    assert "Payments £65.80 Refunds £0.00 Chargebacks £0.00 Money received £65.80" in text
    assert "0% £0.00 £0.00 £10.00 5.5% £0.00 £0.00 £27.90 20% £27.90 £4.65 £27.90" in text
    assert "In the shop £0.00 £0.00 £27.90 Not recorded £0.00 £0.00 £10.00 United Kingdom £27.90 £4.65 £27.90" in text
    assert "Bank transfer £0.00 £0.00 £37.90 Stripe £27.90 £4.65 £27.90" in text


def test_simulated_money_has_its_own_section_and_file(office: LocalOffice) -> None:
    tests = {office.queue.paid_order(page="cs_test_1"), office.queue.order("card")}
    number, page = office.queue.paid_order(), office.get("/office/accounts")
    real, simulated = page.text.split("Simulated money, 1 Mar 2030 to 31 Mar 2030 This is not real money.")
    assert "Paid orders 1 Net sales £27.90" in real
    assert "Paid orders 2 Net sales £55.80" in simulated
    (link,) = re.findall(r'href="([^"]+)">CSV<', page.html)
    for file, name, numbers in (
        (office.submit(page, "Ledger as CSV"), "ledger", {number}),
        (office.get(link.replace("&amp;", "&")), "simulated-ledger", tests),
    ):
        assert file.response.headers["Content-Disposition"] == f"attachment; filename={name}-2030-03-01-2030-03-31.csv"
        assert {row["number"] for row in csv.DictReader(file.html.splitlines())} == numbers


def test_today_shows_simulated_money_only_in_a_demonstration(office: LocalOffice) -> None:
    office.queue.order("card", currency="EUR", accepted_at_ms=NOW_MS + 14 * DAY_MS - DAY_MS // 2)
    with mock.patch.object(context, "read_settings", return_value=ShopSettings(time_zone="UTC")):
        assert "Simulated sales today €27.90" in office.get("/office/").text
    with mock.patch.object(context, "read_settings", return_value=ShopSettings(on_collection=OnCollection())):
        assert office.get("/office/").text == Containing("no sales", "30 days", "Simulated money")
    office.queue.paid_order(currency="EUR")
    assert "€27.90 from 1 paid order" in office.get("/office/").text


def test_a_refund_lowers_the_chart_on_its_own_day(office: LocalOffice) -> None:
    order_id = office.queue.record(office.queue.paid_order(currency="EUR")).order_id
    refund = events.Refund("part", amount_cents=1_500)
    office.queue.harness.commit(words.on_bill(order_id, refund, NOW_MS + DAY_MS))
    page = office.get("/office/")
    assert "€40.00€20.00€0.00-€20.00" in page.text
    bars = re.findall(r'<rect.* y="(.*?)".* height="(.*?)".*: (.*)</title>', page.html)
    assert bars == [("20.2", "46.5", "€27.90"), ("66.7", "25.0", "-€15.00")]


def test_an_order_for_collection_is_to_be_packed_and_then_ready_before_it_is_paid(office: LocalOffice) -> None:
    queue = office.queue
    ready, to_pack = (queue.order("onCollection", replace(ADA, collect=True)) for _ in range(2))
    queue.harness.commit(words.change(queue.record(ready).order_id, Pack("monday"), 1, "ada"))
    text = office.get("/office/").text
    assert "To pack 1 Unpaid 2" in text
    for title, flag, number in (("To pack", "--to-pack", to_pack), ("Ready for collection", "--ready", ready)):
        assert f"{title} {number} Ada · Emma and 1 more Unpaid £27.90" in text
        assert [line.split()[1] for line in queue.output("list", flag).splitlines()[1:]] == [number]


def test_today_says_why_a_demonstration_has_no_postgresql(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    stand_in = StandIn.of(tmp_path)
    monkeypatch.setenv("POSTGRES_STAND_IN", stand_in.folder)
    stand_in.announce("PostgreSQL 15 lacks pgvector.")
    assert "PostgreSQL 15 lacks pgvector." in office.get("/office/").text
    stand_in.end()
    assert "pgvector" not in office.get("/office/").text


@pytest.mark.parametrize(
    ("path", "owner", "name"),
    [
        ("/office/", convert, "record_to_proto"),
        ("/office/", order_facts, "problems"),
        ("/office/orders/", convert, "record_to_proto"),
        ("/office/orders/", order_facts, "origin"),
    ],
)
def test_a_list_names_an_order_that_meets_a_bug_and_shows_the_others(
    office: LocalOffice, path: str, owner: Any, name: str
) -> None:
    broken, other = office.queue.paid_order(), office.queue.paid_order()
    with bug_in(owner, name, office.queue.record(broken).order_id):
        page = office.get(path)
    assert page.status == 200
    assert page.text.count(f"Order {broken} cannot be shown") == 1
    assert other in page.text
