"""Orders that the customer collects: to pack, then ready, then collected. Every operation is idempotent.

The copies stay committed until the order is collected. Only the mark "ready" sends an email.
"""

from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError
from bookstore.shop.fulfilment import parcels
from bookstore.shop.fulfilment.clearance import require_clearance
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.changes.fulfilment import Pack, Ship, Unpack, Unship
from bookstore.shop.rules.record.order_states import FulfilmentState, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import bills
from bookstore.shop.sales.order_facts import due_cents, is_counter_sale, money
from bookstore.shop.sales.orders import get_order
from utils.domain.money import format_cents
from utils.domain.order import Tender

_POSTED: Final = "it is not for collection"


def mark_ready(shop: Shop, order_id: str, *, operator: str, packing_list: str, confirm: str = "") -> ShopRecord:
    """Raises RefusedError if the order is not for collection, or cannot be packed. See `require_clearance`."""
    if (record := get_order(shop, order_id)).is_ready:
        return record
    if cause := parcels.why_no_slip(record) or _why_not_here(shop, record):
        raise _refused(record, "ready", cause)
    packed_by = require_clearance(shop, record, operator=operator, confirm=confirm)
    return shop.change(order_id, Pack(packing_list), operator=packed_by)


def mark_not_ready(shop: Shop, order_id: str, *, operator: str) -> ShopRecord:
    """Raises RefusedError if the order is collected."""
    return shop.change(order_id, Unpack(), operator=operator)


def mark_collected(
    shop: Shop,
    order_id: str,
    *,
    operator: str,
    packing_list: str,
    tender: Tender | None = None,
    confirm: str = "",
) -> ShopRecord:
    """Records what is left to pay as a payment in `tender`, and hands the order over. It need not be ready.

    These are two changes. After a failure between them the order is paid, so a repeated call only hands it over.
    See `require_clearance` for `confirm`.
    """
    if (record := get_order(shop, order_id)).fulfilment is FulfilmentState.COLLECTED:
        return record
    if cause := _why_not_payable(record) or _why_not_here(shop, record):
        raise _refused(record, "collected", cause)
    handed_over_by = require_clearance(shop, record, operator=operator, confirm=confirm)
    if due := due_cents(record):
        if tender is None:
            raise _refused(record, "collected", f"{money(record, due)} is still to pay", "tender")
        # Two people who hand the order over concurrently use the same key.
        key = f"collection-{len(entries_of(record))}"
        amount = format_cents(due, record.currency)
        bills.add_payment(shop, order_id, amount, key=key, operator=operator, tender=tender, is_handover=True)
    return shop.change(order_id, Ship(packing_list, is_collected=True), operator=handed_over_by)


def mark_not_collected(shop: Shop, order_id: str, *, operator: str) -> ShopRecord:
    """The payment stays, and so does the mark "ready"."""
    record = get_order(shop, order_id)
    if is_counter_sale(record):
        raise _refused(record, "not collected", "it is a counter sale, so record its return instead")
    if not parcels.is_for_collection(shop, record):
        raise _refused(record, "not collected", _POSTED)
    if not record.is_sent:
        return record
    return shop.change(order_id, Unship(), operator=operator)


def _why_not_payable(record: ShopRecord) -> str:
    """Checks in advance what the queue would refuse only after the payment has been recorded."""
    if record.payment is not PaymentState.DUE:
        return parcels.why_no_slip(record)
    if hold := parcels.hold_of(record):
        return f"it is {hold}"
    return "" if due_cents(record) else "too much was paid, so settle the difference first"


def _why_not_here(shop: Shop, record: ShopRecord) -> str:
    if not parcels.is_for_collection(shop, record):
        return _POSTED
    if record.is_sent:
        return "its books have left the shop"
    return parcels.MISSING if record.order_id in parcels.unfillable_orders(shop, [record]) else ""


def _refused(record: ShopRecord, mark: str, cause: str, argument: str = "") -> RefusedError:
    return RefusedError(f"order {record.number} cannot be marked as {mark}: {cause}", argument=argument)
