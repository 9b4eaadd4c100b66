"""Records what the owner knows about a bill: payments, corrections, cancellations, refunds by hand, notices.

Every operation is idempotent, and raises RefusedError if the order has no bill or its bill does not allow the change.
"""

import hashlib
from collections.abc import Collection
from datetime import date

from msgspec import UNSET

from bookstore.operation import stuck_orders
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.billing import bookings
from bookstore.shop.rules.billing.bill_events import BillRefusedError, Cancel, OwnerRequest, Received, Release, Repaid
from bookstore.shop.rules.billing.bookings import Booking, Payment, Reversal, Settlement
from bookstore.shop.rules.changes.fulfilment import ReturnUnpaid
from bookstore.shop.rules.changes.money import EditBill, RecordBooking
from bookstore.shop.rules.record.bill import Bill
from bookstore.shop.rules.record.entries import EntryKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import pending, reports
from bookstore.shop.sales.order_facts import day_start_ms
from bookstore.shop.sales.orders import get_order
from utils.domain import spelling
from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.order import Tender
from utils.domain.order_result import OrderState
from utils.text.money_text import parse_amount


def record_payment(shop: Shop, order_id: str, amount: str, *, operator: str, wait_s: float = 0) -> ShopRecord:
    """Records the total received so far, such as "12.50", in the order's currency.

    Only the exact amount pays the bill, so check the returned bill. Money for a cancelled order becomes a refund, and
    `wait_s` is how long to wait until that refund is owed.
    """
    record = get_order(shop, order_id)
    require_bill(record)
    return change_bill(shop, order_id, Received(amount_in_currency_of(record, amount)), operator, wait_s)


def add_payment(
    shop: Shop,
    order_id: str,
    amount: str,
    *,
    key: str,
    operator: str,
    tender: Tender | None = None,
    wait_s: float = 0,
    arrived_on: date | None = None,
    time_zone: str = "",
    is_handover: bool = False,
) -> ShopRecord:
    """Records one transfer or counter payment, in addition to earlier ones. Only the first with a `key` takes effect.

    `tender` defaults to the order's payment method, and `arrived_on` to today in `time_zone`. `is_handover` says that
    the customer takes the books now. See `record_payment` for the result.
    """
    record = get_order(shop, order_id)
    require_bill(record)
    if not (amount_cents := amount_in_currency_of(record, amount)):
        raise InvalidInputError("a payment must be more than 0", argument="amount")
    arrived_at_ms = _arrived_at_ms(record, arrived_on, time_zone) if arrived_on else 0
    payment = Payment(key, amount_cents, tender, arrived_at_ms or UNSET, is_handover or UNSET)
    return shop.change(order_id, RecordBooking(payment), operator=operator, wait_s=wait_s)


def _arrived_at_ms(record: ShopRecord, day: date, time_zone: str) -> int:
    """Returns 0 for today. Noon keeps the day the same in a slightly different time zone."""
    if day == (today := reports.today(time_zone)):
        return 0
    if day > today:
        raise InvalidInputError("the money cannot have arrived in the future", argument="arrived")
    if day_start_ms(day, time_zone, days_later=1) <= record.accepted_at_ms:
        raise InvalidInputError("the money cannot have arrived before the order was placed", argument="arrived")
    return day_start_ms(day, time_zone) + 12 * 3_600_000


def payment_key(record: ShopRecord, amount: str, tender: Tender | None, word: str = "") -> str:
    """Derives a key for `add_payment`, for a caller that cannot remember one. A new `word` gives a new key.

    So does the payment's reversal, because the same amount may then really arrive.
    """
    identity = word or (amount_in_currency_of(record, amount), str(tender or ""))
    stem = hashlib.sha256(ascii(identity).encode()).hexdigest()[:16]
    return f"{stem}-{sum(entry.reference.startswith(stem) for entry in entries_of(record) if entry.reverses)}"


def has_payment(record: ShopRecord, key: str) -> bool:
    return any(entry.kind is EntryKind.PAYMENT and entry.reference == key for entry in entries_of(record))


def allows(record: ShopRecord, booking: Booking) -> bool:
    """Returns whether the booking would take effect on the order as it is in `record`."""
    if record.order is None or record.bill is None:
        return False
    try:
        return bookings.apply(record.order, record.bill, entries_of(record), booking, 0) != record.bill
    except BillRefusedError:
        return False


def reverse_entry(shop: Shop, order_id: str, number: int, *, operator: str, wait_s: float = 0) -> ShopRecord:
    """Adds the opposite of a mistaken entry. An order's entries are numbered from 1."""
    if not 1 <= number <= len(entries_of(get_order(shop, order_id))):
        raise InvalidInputError(f"the order has no entry {number}", argument="number")
    return shop.change(order_id, RecordBooking(Reversal(number)), operator=operator, wait_s=wait_s)


def settle_difference(
    shop: Shop, order_id: str, difference_cents: int, *, operator: str, repay: bool = False, wait_s: float = 0
) -> ShopRecord:
    """Writes off the `Bill.difference_cents` that the owner has seen. With `repay`, a surplus is owed instead."""
    if not 0 < abs(difference_cents) <= AMOUNT_CENTS_MAX:
        raise RefusedError("the order has no such difference to settle")
    return shop.change(order_id, RecordBooking(Settlement(difference_cents, repay)), operator=operator, wait_s=wait_s)


def cancel_order(shop: Shop, order_id: str, *, operator: str, wait_s: float = 0) -> ShopRecord:
    """Cancels an unpaid order, and waits up to `wait_s` until its copies are back. Money that arrived is refunded.

    An order that is still pending has no bill, and is rejected instead. See `pending.cancel`.
    """
    record = get_order(shop, order_id)
    if record.state is OrderState.PENDING or stuck_orders.is_cancelled(record):
        return pending.cancel(shop, order_id, operator=operator, wait_s=wait_s)
    require_bill(record)
    return change_bill(shop, order_id, Cancel(), operator, wait_s)


def return_unpaid(shop: Shop, order_id: str, *, operator: str, wait_s: float = 0) -> ShopRecord:
    """Like `cancel_order`, for an unpaid order whose books had left the shop and have come back."""
    return shop.change(order_id, ReturnUnpaid(), operator=operator, wait_s=wait_s)


def confirm_refunds(
    shop: Shop, order_id: str, refund_ids: Collection[str], *, operator: str, tender: Tender | None = None
) -> ShopRecord:
    """Records that the owner has returned the money of these owed refunds by hand. See `Repaid.tender`."""
    return change_bill(shop, order_id, Repaid(tuple(refund_ids), tender or UNSET), operator)


def release_notices(shop: Shop, order_id: str, keys: Collection[str], *, operator: str) -> ShopRecord:
    """Records that the owner has dealt with these notices. Any other notice still holds the order."""
    return change_bill(shop, order_id, Release(tuple(keys)), operator)


def change_bill(shop: Shop, order_id: str, event: OwnerRequest, operator: str, wait_s: float = 0) -> ShopRecord:
    return shop.change(order_id, EditBill(event), operator=operator, wait_s=wait_s)


def require_bill(record: ShopRecord) -> Bill:
    """Raises RefusedError, with the reason why the order has no bill."""
    if record.bill is not None:
        return record.bill
    if record.state is OrderState.APPROVED:
        cause = "its payment was simulated, so it can only be refunded as a whole"
    else:
        cause = f"it is {record.state}"
    raise RefusedError(f"order {record.number} has no bill: {cause}")


def amount_in_currency_of(record: ShopRecord, amount: str) -> int:
    try:
        return parse_amount(spelling.code(amount), record.currency)
    except ValueError as error:
        raise InvalidInputError(f"{amount!r} cannot be read: {error}", argument="amount") from None
