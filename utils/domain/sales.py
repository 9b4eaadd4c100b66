"""The money of orders, as the accounts count it. The export and the sums in PostgreSQL both use these rules."""

from collections.abc import Iterable

import msgspec

from utils.domain.bill import Bill
from utils.domain.order_record import OrderRecord, OrderState


class Sales(msgspec.Struct, frozen=True):
    """The money of one order, or of the orders that were placed in one period in one currency."""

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
        return max(0, self.paid_cents - self.refunded_cents)


def sale_of(amount_cents: int, tax_cents: int, bill: Bill | None, *, is_approved: bool, is_refunded: bool) -> Sales:
    """Returns the money of one order. The two flags count only if the payment was simulated, so there is no bill."""
    if bill is None:
        is_sale, paid = is_approved, amount_cents if is_approved else 0
        refunded = paid if is_refunded else 0
    else:
        is_sale, paid, refunded = bill.is_paid, bill.received_cents, bill.refunded_cents
    tax = tax_cents if is_sale else 0
    # An order has one tax rate, so a refund's share of the tax is proportional. Halves are rounded up.
    tax_refunded = (2 * tax * min(refunded, paid) + paid) // (2 * paid) if paid else 0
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
        if sale.orders or sale.paid_cents:
            groups.setdefault((sale.period, sale.currency), []).append(msgspec.structs.astuple(sale)[2:])
    return [Sales(*key, *map(sum, zip(*rows, strict=True))) for key, rows in sorted(groups.items())]
