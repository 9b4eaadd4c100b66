"""The periods of reports, a short summary of money, and the email that is late. accounts.py has the full accounts.

Each payment and refund counts on its own day. Days are in `time_zone`, which defaults to this machine's. Simulated
money counts only in a shop that is not live.
"""

import time
from collections.abc import Sequence
from datetime import date, datetime, timedelta
from typing import Final
from zoneinfo import ZoneInfo

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.rules.accounts.sales import Sales
from bookstore.shop.rules.record.bill import Bill
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.order_facts import day_start_ms
from bookstore.shop.sales.orders import FULFILMENT_TIMEOUT_S, PAGE_SIZE_MAX, OrderFilter, check_days, find_orders
from utils.pb.fulfilment_pb2 import SumSalesRequest
from utils.rpc.mirror import struct_from_proto

DAYS_MAX: Final = 366
MAIL_LATE_AFTER_S: Final = 15 * 60


def today(time_zone: str = "") -> date:
    return datetime.now(ZoneInfo(time_zone) if time_zone else None).date()


def period_ms(first_day: date, last_day: date, time_zone: str = "") -> tuple[int, int]:
    """Returns the Unix times at which the first day begins and the last day ends."""
    check_days(first_day, last_day)
    return day_start_ms(first_day, time_zone), day_start_ms(last_day, time_zone, days_later=1)


def days_until(last_day: date, days: int, time_zone: str = "") -> tuple[list[date], list[int]]:
    """Returns the `days` days up to `last_day`, oldest first, and their boundaries in Unix milliseconds."""
    if not 1 <= days <= DAYS_MAX:
        raise InvalidInputError(f"a report can have 1 to {DAYS_MAX} days", argument="days")
    first_day = last_day - timedelta(days - 1)
    boundaries = [day_start_ms(first_day, time_zone, days_later=number) for number in range(days + 1)]
    return [first_day + timedelta(number) for number in range(days)], boundaries


def sales_totals(shop: Shop, first_day: date, last_day: date, time_zone: str = "") -> list[Sales]:
    """Returns the payments and refunds in each currency. Both days are included, and refunds include chargebacks."""
    return _sums(shop, period_ms(first_day, last_day, time_zone))


def orders_with_late_mail(shop: Shop) -> list[ShopRecord]:
    """Returns the newest orders with an email that has waited for more than MAIL_LATE_AFTER_S."""
    now_ms = time.time_ns() // 1_000_000
    waiting = find_orders(shop, OrderFilter(lists=("mail-waiting",)), count=PAGE_SIZE_MAX).orders
    return [record for record in waiting if now_ms - _last_event_ms(record, now_ms) > MAIL_LATE_AFTER_S * 1_000]


def _last_event_ms(record: ShopRecord, now_ms: int) -> int:
    """Most email has no time of its own, so its age is estimated from the latest event that can have caused it."""
    bill = record.bill or Bill()
    return max(
        record.accepted_at_ms,
        record.sent.sent_at_ms if record.sent else 0,
        record.refund.requested_at_ms if record.refund else 0,
        bill.received_at_ms,
        bill.due_at_ms if bill.closing and bill.due_at_ms < now_ms else 0,
        *(refund.requested_at_ms for refund in bill.refunds),
        bill.closed_at_ms,
        *(mail.requested_at_ms for mail in record.mails),
        *(withdrawal.at_ms for withdrawal in record.withdrawals if withdrawal.is_verified),
    )


def _sums(shop: Shop, boundaries_ms: Sequence[int]) -> list[Sales]:
    request = SumSalesRequest(boundaries_ms=boundaries_ms)
    response = shop.run(shop.fulfilment.SumSales, request, timeout=FULFILMENT_TIMEOUT_S)
    return [struct_from_proto(sales, Sales) for sales in response.sales]
