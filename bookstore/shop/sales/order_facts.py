"""What an order's record means to the shop's owner. These functions make no calls."""

import time
from datetime import UTC, date, datetime
from typing import Final, Literal
from zoneinfo import ZoneInfo

from order_queue.records.order_filter import needs_review
from utils.domain.bill import REVIEW, Bill, BillState
from utils.domain.lab_orders import is_lab_key, is_lab_order
from utils.domain.mail import Mail
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import PricedItem
from utils.domain.order_number import order_number
from utils.domain.outbox import undelivered
from utils.i18n.money_text import display_amount
from utils.pb.order_queue_pb2 import OrderRecord, QueuedOrder
from utils.rpc.convert import (
    order_record_from_proto,
    payment_method_from_proto,
    priced_item_from_proto,
    queued_order_from_proto,
)
from utils.rpc.mirror import struct_from_proto

STATES: Final = {
    OrderRecord.STATE_PENDING: "pending",
    OrderRecord.STATE_APPROVED: "approved",
    OrderRecord.STATE_REJECTED: "rejected",
}
State = Literal["pending", "approved", "rejected", "unpaid", "lapsed"]
_LAST_DAY: Final = date(9000, 1, 1)


def items_of(order: QueuedOrder) -> list[PricedItem]:
    return [priced_item_from_proto(item) for item in order.items]


def is_from_lab(record: OrderRecord) -> bool:
    # Lists call this for every order, so only the likely ones are converted.
    has_lab_book = any(is_lab_key(item.title) for item in record.order.items)
    return has_lab_book and is_lab_order(queued_order_from_proto(record.order))


def bill_of(record: OrderRecord) -> Bill | None:
    return struct_from_proto(record.bill, Bill) if record.HasField("bill") else None


def mails_of(record: OrderRecord) -> list[Mail]:
    return [struct_from_proto(mail, Mail) for mail in record.mails]


def currency_of(order: QueuedOrder) -> str:
    return order.currency or CURRENCY_CODE


def method_of(order: QueuedOrder) -> str:
    return payment_method_from_proto(order.instrument.method).value if order.instrument.method else ""


def money(record: OrderRecord, amount_cents: int) -> str:
    """Returns an amount in the order's currency, such as "£12.50"."""
    return display_amount(amount_cents, currency_of(record.order))


def state_of(record: OrderRecord) -> str:
    """Returns a `State`. To the owner, "approved" means sold, so a billed order is approved only once it is paid."""
    if (bill := bill_of(record)) is None or bill.is_paid:
        return STATES[record.state]
    return "lapsed" if bill.closing else "unpaid"


def is_overdue(record: OrderRecord) -> bool:
    return state_of(record) == "unpaid" and record.bill.due_at_ms < time.time() * 1_000


def problems(record: OrderRecord, *, with_commands: bool = True) -> list[str]:
    """Describes what the owner has to deal with. `order_queue.records.order_filter.needs_attention` must agree."""
    bill = bill_of(record) or Bill()
    notices = [one for one in bill.open_notices if one.key != REVIEW or needs_review(order_record_from_proto(record))]
    found = [notice.text if bill.closing else f"held: {notice.text}" for notice in notices]
    if bill.owed_cents:
        found.append(f"a refund of {money(record, bill.owed_cents)} is owed")
    if bill.suspended_cents:
        amount = money(record, bill.suspended_cents)
        found.append(f"a refund of {amount} waits for a dispute: look at its outcome in Stripe's dashboard")
    if bill.state is BillState.DUE and bill.received_cents:
        found.append(f"{money(record, bill.received_cents)} was received instead of {money(record, bill.amount_cents)}")
    if leftovers := unshipped_leftovers(record, with_commands=with_commands):
        found.append(leftovers)
    if failed := undelivered(order_record_from_proto(record)):
        found.append(f"email was undeliverable: {', '.join(mail.kind for mail in failed)}")
    return found


def unshipped_leftovers(record: OrderRecord, *, with_commands: bool = True) -> str:
    """Describes the money or copies that partial refunds have left in an order that will never be shipped, or ""."""
    if not record.bill.is_paid or (order := order_record_from_proto(record)).is_sent or order.is_sold:
        return ""
    assert order.bill is not None
    if order.bill.is_disputed:
        return ""
    command = f"`orders refund {order_number(record.position)}`" if with_commands else "a refund of the whole order"
    if cents := order.bill.refundable_cents:
        return f"nothing is left to ship, but {money(record, cents)} is not refunded: {command} refunds it"
    if order.items_left:
        return f"all money is refunded, but the copies are not back in stock: {command} returns them"
    return ""


def sandbox_warning(record: OrderRecord) -> str:
    """Returns "" unless the order was paid with a test card in Stripe's sandbox."""
    bill = bill_of(record)
    return "paid in Stripe's sandbox, with no real money" if bill and bill.is_sandbox and bill.received_cents else ""


def local_time(unix_ms: int, time_zone: str = "") -> str:
    zone = ZoneInfo(time_zone) if time_zone else None
    return f"{datetime.fromtimestamp(unix_ms / 1_000, UTC).astimezone(zone):%Y-%m-%d %H:%M}" if unix_ms else ""


def day_start_ms(day: date, time_zone: str = "", *, days_later: int = 0) -> int:
    """Returns the Unix time at which a day begins. The result is at least 1, because 0 means "not set" in requests."""
    start = datetime.fromordinal(max(date(1969, 1, 1), min(day, _LAST_DAY)).toordinal() + days_later)
    return max(1, int(start.replace(tzinfo=ZoneInfo(time_zone) if time_zone else None).timestamp()) * 1_000)
