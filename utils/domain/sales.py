"""The summary of money in the export of orders and in SumSales. The accounts use the entries in ledger.py."""

from collections.abc import Iterable

import msgspec

from utils.domain.bill import RETURNED, Bill
from utils.domain.entries import EntryKind, EntrySum
from utils.domain.order_record import OrderRecord, OrderState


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


def sale_of(amount_cents: int, tax_cents: int, bill: Bill | None, *, is_approved: bool, is_refunded: bool) -> Sales:
    """Returns the money of one order. The two flags count only if the payment was simulated, so there is no bill."""
    if bill is None:
        is_sale, paid = is_approved, amount_cents if is_approved else 0
        refunded = paid if is_refunded else 0
    else:
        is_sale, paid, refunded = bill.is_paid, bill.received_cents, bill.refunded_cents
    tax = tax_cents if is_sale else 0
    # An order has one tax rate, so a refund's share of the tax is proportional. Halves are rounded up.
    surplus = sum(one.amount_cents for one in bill.refunds if one.is_surplus and one.state in RETURNED) if bill else 0
    price, cancelled = (bill.price_cents, refunded - surplus + bill.uncollected_cents) if bill else (paid, refunded)
    tax_refunded = (2 * tax * min(cancelled, price) + price) // (2 * price) if price else 0
    return Sales(0, "", int(is_sale), paid, refunded, tax, tax_refunded)


def sale_of_record(record: OrderRecord) -> Sales:
    if (order := record.order) is None:
        return Sales()
    is_approved, is_refunded = record.state is OrderState.APPROVED, bool(record.refund and record.refund.refund_code)
    sale = sale_of(order.amount_cents, order.tax_cents, record.bill, is_approved=is_approved, is_refunded=is_refunded)
    return msgspec.structs.replace(sale, currency=order.currency)


def summed(sales: Iterable[Sales]) -> list[Sales]:
    """Returns one sum for each period and currency that has a sale or any money, sorted."""
    groups: dict[tuple[int, str], list[tuple[int, ...]]] = {}
    for sale in sales:
        if any(msgspec.structs.astuple(sale)[2:]):
            groups.setdefault((sale.period, sale.currency), []).append(msgspec.structs.astuple(sale)[2:])
    return [Sales(*key, *map(sum, zip(*rows, strict=True))) for key, rows in sorted(groups.items())]


def sales_from(sums: Iterable[EntrySum]) -> list[Sales]:
    """Condenses the ledger's sums. Refunds include chargebacks."""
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
