"""Customers' withdrawals, as the owner handles them. The shop shows the dates, and never judges whether one is late."""

from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.rules.changes.customer import CloseWithdrawals
from bookstore.shop.rules.orders.order_status import OrderProblem, has_problem
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Withdrawal
from bookstore.shop.sales.order_facts import day_start_ms, local_datetime

# Article 13(1) of the Consumer Rights Directive.
_REFUND_WITHIN_DAYS: Final = 14


def unsettled(record: ShopRecord) -> tuple[Withdrawal, ...]:
    """Returns the open withdrawals, or those for which the copies are refunded but some money is not."""
    if record.withdrawals and has_problem(record, OrderProblem.WITHDRAWAL_UNREFUNDED):
        return tuple(one for one in record.withdrawals if not one.closed_at_ms)
    return record.open_withdrawals


def refund_by_ms(record: ShopRecord, time_zone: str = "") -> int:
    """Returns the end of the last calendar day to refund the oldest open, verified withdrawal, or else 0."""
    oldest = next((one for one in unsettled(record) if one.is_verified), None)
    if oldest is None:
        return 0
    withdrawn_on = local_datetime(oldest.at_ms, time_zone).date()
    return day_start_ms(withdrawn_on, time_zone, days_later=_REFUND_WITHIN_DAYS + 1) - 1


def close_withdrawals(shop: Shop, order_id: str, count: int, *, operator: str) -> ShopRecord:
    """Marks the first `count` of `record.withdrawals` as dealt with, which ends their hold. Idempotent.

    Pass the number that the operator has seen, so that a later withdrawal stays open.
    """
    return shop.change(order_id, CloseWithdrawals(count), operator=operator)
