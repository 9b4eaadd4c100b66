"""Sums the entries of the ledger, and names them for the shop's owner.

An entry counts on its own day, so the sums of days that have ended never change. Days are in `time_zone`, which
defaults to this machine's.
"""

import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date
from decimal import Decimal
from typing import Final, TypeVar

import msgspec

from bookstore.shop.connection import Shop
from bookstore.shop.rules.record.entries import BY_HAND, Entry, EntryKind, EntrySum
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import orders, reports
from utils.domain.order import IN_SHOP, PaymentMethod, Tender
from utils.i18n.countries import country_name
from utils.pb.fulfilment_pb2 import ReopenPeriodRequest, SumSalesRequest
from utils.rpc.mirror import struct_from_proto
from utils.settings.schema import ShopSettings

_Key = TypeVar("_Key", str, int, Decimal, tuple[bool, str])
_METHODS: Final[dict[str, str]] = {
    PaymentMethod.CARD: "Card (test)",
    PaymentMethod.BANK_TRANSFER: "Bank transfer (test)",
    PaymentMethod.STRIPE: "Stripe",
    PaymentMethod.PREPAYMENT: "Bank transfer",
    PaymentMethod.ON_COLLECTION: "Pay on collection",
    Tender.CASH: "Cash",
    Tender.TERMINAL: "Card terminal",
    BY_HAND: "Outside Stripe",
}


class Total(msgspec.Struct, frozen=True):
    """Any of these can be negative, if a period corrects or refunds more than it sells."""

    # The number of sales, including those that were cancelled later.
    orders: int = 0
    # The sales less cancellations and write-offs, including tax.
    sales_cents: int = 0
    tax_cents: int = 0
    # The payments less refunds and chargebacks.
    money_cents: int = 0

    @property
    def amounts_cents(self) -> tuple[int, int, int]:
        return self.sales_cents, self.tax_cents, self.money_cents


class AccountStatement(msgspec.Struct, frozen=True):
    """The real or the simulated entries in one currency. All keys are words for the owner."""

    currency: str
    is_simulated: bool
    total: Total
    # These two have the totals by kind. A reversal counts under the kind that it reverses.
    sales: dict[str, Total]
    money: dict[str, Total]
    # The totals by "tax rate", by "country" and by "payment method".
    breakdowns: dict[str, dict[str, Total]]


class DailyTotals(msgspec.Struct, frozen=True):
    days: dict[date, Total]
    is_simulated: bool
    # True if the days also have simulated entries, which are not counted.
    omits_simulated: bool


def kind_label(entry: Entry) -> str:
    """Returns a word in lower case, such as "sale", "write-off" or "reversal"."""
    return "reversal" if entry.reverses else entry.kind.value


def method_label(method: str) -> str:
    """Names a PaymentMethod, a Tender, or the method of an entry."""
    return _METHODS.get(method, method)


def country_label(country: str) -> str:
    """Names the country of an EntrySum, or the result of `ledger.country_of`."""
    return {IN_SHOP: "In the shop", "": "Not recorded"}.get(country) or country_name(country)


def entry_sums(shop: Shop, first_day: date, last_day: date, time_zone: str = "") -> list[EntrySum]:
    """Returns the sums of real and of simulated entries. Both days are included.

    Raises UnavailableError if the sums might lack an order.
    """
    return period_sums(shop, reports.period_ms(first_day, last_day, time_zone))


def period_sums(shop: Shop, boundaries_ms: Sequence[int]) -> list[EntrySum]:
    """Like `entry_sums`, for the periods between ascending Unix times."""
    request = SumSalesRequest(boundaries_ms=boundaries_ms)
    response = shop.run(shop.fulfilment.SumEntries, request, timeout=orders.FULFILMENT_TIMEOUT_S)
    return [struct_from_proto(one, EntrySum) for one in response.sums]


def reopen_future(shop: Shop) -> bool:
    """Reopens the days that a clock which ran ahead has closed. Returns False if there are none."""
    response = shop.run(shop.fulfilment.ReopenPeriod, ReopenPeriodRequest(), timeout=orders.FULFILMENT_TIMEOUT_S)
    return bool(response.was_closed)


def orders_with_entries(shop: Shop, start_ms: int, end_ms: int) -> Iterator[ShopRecord]:
    """Yields the orders that have an entry in the period. Sum it first, because only that notices lost records."""
    return orders.iter_orders(shop, entries_ms=(start_ms, end_ms))


def is_demonstration(settings: ShopSettings, sums: Iterable[EntrySum]) -> bool:
    """Whether the shop is not live, and has simulated entries but no real ones among `sums`."""
    return not settings.is_live and {one.is_simulated for one in sums} == {True}


def daily_totals(shop: Shop, last_day: date, days: int, settings: ShopSettings) -> DailyTotals:
    """Returns the `days` days up to `last_day` in the shop's currency. The money is real, unless `is_demonstration`."""
    dates, boundaries = reports.days_until(last_day, days, settings.time_zone)
    sums = [one for one in period_sums(shop, boundaries) if one.currency == settings.currency]
    is_simulated = is_demonstration(settings, sums)
    counted = [one for one in sums if one.is_simulated == is_simulated]
    totals = _totals_by(counted, lambda one: one.period)
    by_day = {day: totals.get(number, Total()) for number, day in enumerate(dates)}
    return DailyTotals(by_day, is_simulated, len(counted) < len(sums))


def statements(sums: Iterable[EntrySum]) -> list[AccountStatement]:
    """Returns a statement for each currency with real entries, followed by those of the simulated entries."""
    return [_statement(group) for group in _grouped(sums, lambda one: (one.is_simulated, one.currency)).values()]


def _statement(sums: list[EntrySum]) -> AccountStatement:
    sales: dict[str, Total] = {}
    money: dict[str, Total] = {}
    for kind in EntryKind:
        (money if kind.is_money else sales)[f"{kind.capitalize()}s"] = _total([one for one in sums if one.kind is kind])
    rates = _totals_by(sums, lambda one: Decimal(one.tax_percent or 0).normalize())
    breakdowns = {
        "tax rate": {f"{rate:f}%": total for rate, total in rates.items()},
        "country": _totals_by(sums, lambda one: country_label(one.country)),
        "payment method": _totals_by(sums, lambda one: method_label(one.method)),
    }
    return AccountStatement(sums[0].currency, sums[0].is_simulated, _total(sums), sales, money, breakdowns)


def _grouped(sums: Iterable[EntrySum], key: Callable[[EntrySum], _Key]) -> dict[_Key, list[EntrySum]]:
    return {name: list(group) for name, group in itertools.groupby(sorted(sums, key=key), key)}


def _totals_by(sums: Iterable[EntrySum], key: Callable[[EntrySum], _Key]) -> dict[_Key, Total]:
    return {name: _total(group) for name, group in _grouped(sums, key).items()}


def _total(sums: list[EntrySum]) -> Total:
    return Total(
        orders=sum(one.count for one in sums if one.kind is EntryKind.SALE),
        sales_cents=sum(one.amount_cents for one in sums if not one.kind.is_money),
        tax_cents=sum(one.tax_cents for one in sums),
        money_cents=sum(one.amount_cents for one in sums if one.kind.is_money),
    )
