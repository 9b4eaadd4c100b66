"""Sums of sales, and the email that is late.

An order counts on the day on which it was placed, together with its later payment and refunds, as in the export. Days
are in `time_zone`, which defaults to this machine's. Test orders are left out.
"""

import time
from collections.abc import Sequence
from datetime import date, datetime, timedelta
from typing import Final
from zoneinfo import ZoneInfo

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, ShopError, UnavailableError
from bookstore.shop.sales.order_facts import day_start_ms
from bookstore.shop.sales.orders import FULFILMENT_TIMEOUT_S, PAGE_SIZE_MAX, OrderFilter, check_days, find_orders
from utils.domain.bill import Bill
from utils.domain.order_record import OrderRecord
from utils.domain.sales import Sales
from utils.pb.fulfilment_pb2 import SumSalesRequest
from utils.rpc.mirror import struct_from_proto

DAYS_MAX: Final = 366
MAIL_LATE_AFTER_S: Final = 15 * 60


def today(time_zone: str = "") -> date:
    return datetime.now(ZoneInfo(time_zone) if time_zone else None).date()


def sales_totals(shop: Shop, first_day: date, last_day: date, time_zone: str = "") -> list[Sales]:
    """Returns one sum for each currency. Both days are included."""
    check_days(first_day, last_day)
    return _sums(shop, [day_start_ms(first_day, time_zone), day_start_ms(last_day, time_zone, days_later=1)])


def daily_sales(shop: Shop, last_day: date, days: int, currency: str, time_zone: str = "") -> dict[date, Sales]:
    """Returns the sales in one currency for each of the `days` days up to `last_day`, oldest first."""
    if not 1 <= days <= DAYS_MAX:
        raise InvalidInputError(f"a report can have 1 to {DAYS_MAX} days", argument="days")
    first_day = last_day - timedelta(days - 1)
    boundaries = [day_start_ms(first_day, time_zone, days_later=number) for number in range(days + 1)]
    found = {sales.period: sales for sales in _sums(shop, boundaries) if sales.currency == currency}
    return {first_day + timedelta(number): found.get(number, Sales(number, currency)) for number in range(days)}


def orders_with_late_mail(shop: Shop) -> list[OrderRecord]:
    """Returns the newest orders with an email that has waited for more than MAIL_LATE_AFTER_S."""
    now_ms = time.time_ns() // 1_000_000
    waiting = find_orders(shop, OrderFilter(mail_waiting=True), count=PAGE_SIZE_MAX).orders
    return [record for record in waiting if now_ms - _last_event_ms(record, now_ms) > MAIL_LATE_AFTER_S * 1_000]


def _last_event_ms(record: OrderRecord, now_ms: int) -> int:
    """An email has no time of its own, so its age is estimated from the latest event that can have caused it."""
    bill = record.bill or Bill()
    return max(
        record.accepted_at_ms,
        record.sent.sent_at_ms if record.sent else 0,
        record.refund.requested_at_ms if record.refund else 0,
        bill.received_at_ms,
        bill.due_at_ms if bill.closing and bill.due_at_ms < now_ms else 0,
        *(refund.requested_at_ms for refund in bill.refunds),
    )


def _sums(shop: Shop, boundaries_ms: Sequence[int]) -> list[Sales]:
    request = SumSalesRequest(boundaries_ms=boundaries_ms)
    try:
        response = shop.run(shop.fulfilment.SumSales, request, timeout=FULFILMENT_TIMEOUT_S)
    except ShopError as error:
        if error.code == "unimplemented":
            raise UnavailableError("totals are available once all parts of the shop have been upgraded") from error
        raise
    return [struct_from_proto(sales, Sales) for sales in response.sales]
