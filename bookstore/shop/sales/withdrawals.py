"""Customers' withdrawals, as the owner handles them. The shop shows the dates, and never judges whether one is late."""

from typing import Final

from bookstore.shop.connection import Shop
from utils.domain.changes.customer import CloseWithdrawals
from utils.domain.order_record import OrderRecord

# Article 13(1) of the Consumer Rights Directive.
_REFUND_WITHIN_MS: Final = 14 * 86_400_000


def refund_by_ms(record: OrderRecord) -> int:
    """Returns the time by which the oldest open, verified withdrawal must be refunded, or 0 if there is none."""
    return next((one.at_ms + _REFUND_WITHIN_MS for one in record.open_withdrawals if one.is_verified), 0)


def close_withdrawals(shop: Shop, order_id: str, count: int, *, operator: str) -> OrderRecord:
    """Marks the first `count` of `record.withdrawals` as dealt with, which ends their hold. Idempotent.

    Pass the number that the operator has seen, so that a later withdrawal stays open.
    """
    return shop.change(order_id, CloseWithdrawals(count), operator=operator)
