"""Condenses the ledger's entries for the export of orders and for SumSales."""

from collections.abc import Iterable

import msgspec

from bookstore.shop.rules.accounts.ledger import entries_of, sum_of
from bookstore.shop.rules.record.entries import EntryKind, EntrySum
from bookstore.shop.rules.record.shop_record import ShopRecord


class Sales(msgspec.Struct, frozen=True):
    """The money of one order, or of one period in one currency."""

    period: int = 0
    currency: str = ""
    # The number of paid orders, including those that were refunded later.
    orders: int = 0
    paid_cents: int = 0
    refunded_cents: int = 0
    tax_cents: int = 0
    tax_refunded_cents: int = 0

    @property
    def net_cents(self) -> int:
        return self.paid_cents - self.refunded_cents


def sale_of_record(record: ShopRecord) -> Sales:
    """Condenses the entries of one order, as `sales_from` does those of a period."""
    sales = sales_from(sum_of(record, entry) for entry in entries_of(record))
    return sales[0] if sales else Sales(currency=record.order.currency if record.order else "")


def summed(sales: Iterable[Sales]) -> list[Sales]:
    """Returns one sum for each period and currency that has a sale or any money, sorted."""
    groups: dict[tuple[int, str], list[tuple[int, ...]]] = {}
    for sale in sales:
        if any(msgspec.structs.astuple(sale)[2:]):
            groups.setdefault((sale.period, sale.currency), []).append(msgspec.structs.astuple(sale)[2:])
    return [Sales(*key, *map(sum, zip(*rows, strict=True))) for key, rows in sorted(groups.items())]


def sales_from(sums: Iterable[EntrySum]) -> list[Sales]:
    """Condenses the ledger's sums. Refunds include chargebacks, and the refunded tax includes that of write-offs."""
    return [_unsigned(sales) for sales in summed(map(_as_sales, sums))]


def _as_sales(one: EntrySum) -> Sales:
    if one.kind is EntryKind.SALE:
        return Sales(one.period, one.currency, orders=one.count, tax_cents=one.tax_cents)
    if one.kind is EntryKind.PAYMENT:
        return Sales(one.period, one.currency, paid_cents=one.amount_cents)
    refunded_cents = -one.amount_cents if one.kind.is_money else 0
    return Sales(one.period, one.currency, refunded_cents=refunded_cents, tax_refunded_cents=-one.tax_cents)


def _unsigned(sales: Sales) -> Sales:
    """The released fields have no sign. If reversals make one negative, its amount moves to the opposite field."""
    money, tax = min(0, sales.paid_cents, sales.refunded_cents), min(0, sales.tax_cents, sales.tax_refunded_cents)
    amounts = (sales.paid_cents - money, sales.refunded_cents - money)
    taxes = (sales.tax_cents - tax, sales.tax_refunded_cents - tax)
    return Sales(sales.period, sales.currency, max(0, sales.orders), *amounts, *taxes)
