"""The accounts of a live bookstore against the ledger of the fake Stripe."""

import csv
from datetime import date
from decimal import Decimal

import pytest

from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.sales import accounts, exports, ledger_export, orders, refunds, reports
from bookstore.shop.settings import read_settings
from tests.support.fake_stripe import FakeStripe
from tests.support.whole_shop.live_shop import LiveShop, account, paid_order, shop, stripe  # noqa: F401

# Not in CI: the totals need a live shop of their own. In CI, test_bills.py compares each payment with Stripe's ledger.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow]


def test_the_export_and_the_totals_equal_the_ledger(shop: LiveShop, stripe: FakeStripe) -> None:  # noqa: F811
    title = shop.new_book(copies=6)
    _, partly, wholly, failed = (paid_order(shop, stripe, title) for _ in range(4))
    refunds.refund_part(shop.library, partly, operator="ada", reason="A torn page.", amount="2.00")
    shop.wait_for(partly, BillState.PAID)
    shop.refund(wholly)
    shop.wait_for(wholly, BillState.REFUNDED)
    stripe.refund_status = "failed"
    shop.refund(failed)
    shop.wait_for(failed, BillState.REFUND_OWED)
    # One order stays unpaid, one is cancelled, and one is rejected because the book is sold out.
    shop.order(title)
    shop.withdraw(shop.order(title)[0])
    last_copy = shop.new_book()
    shop.order(last_copy)
    assert shop.outcome(shop.submit(last_copy)["orderId"])["status"] == "Order Rejected"

    ledger = stripe.ledger().values()
    expected = [sum(getattr(entry, name) for entry in ledger) for name in ("paid", "refunded", "net")]
    assert expected == [5_000, 1_450, 3_550]
    data = exports.export_orders(orders.list_orders(shop.library, orders.OrderFilter()), ".csv")
    rows = list(csv.DictReader(data.decode("utf-8-sig").splitlines()))
    columns = ("amount paid", "amount refunded", "net")
    assert [sum(Decimal(row[name] or 0) * 100 for row in rows) for name in columns] == expected
    (totals,) = reports.sales_totals(shop.library, date.min, date.max)
    assert [totals.currency, totals.paid_cents, totals.refunded_cents, totals.net_cents] == ["GBP", *expected]
    # The refund that failed has cancelled its sale, but the shop still has the money.
    (statement,) = accounts.statements(accounts.entry_sums(shop.library, date.min, date.max))
    assert statement.total == accounts.Total(orders=4, sales_cents=2_300, money_cents=3_550)
    file = ledger_export.export_ledger(shop.library, date.min, date.max, ".csv", read_settings(shop.library))
    rows = list(csv.DictReader(file.content.decode("utf-8-sig").splitlines()))
    for name, cents in (("sales", 2_300), ("money", 3_550)):
        assert sum(Decimal(row["amount"]) * 100 for row in rows if row["account"] == name) == cents
