"""Erases a customer's personal data."""

from collections.abc import Callable
from pathlib import Path
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.fulfilment.packing import delete_slips
from bookstore.shop.rules.changes.personal_data import Erase, EraseAll
from bookstore.shop.rules.orders.order_lists import TO_ERASE_AGAIN
from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.orders import OrderFilter, OrderOutcome, get_order, list_orders
from utils.domain import spelling
from utils.storage.format_levels import FINISH_COMMAND

# Why each kind of open bill needs the customer's data, and what closes it.
_OPEN_BILLS: Final = {
    BillState.DUE: ("is unpaid", "Cancel it, or ship it once it is paid"),
    BillState.CLOSING: ("is being cancelled", "Wait until it has lapsed"),
    BillState.REFUNDING: ("is being refunded", "Wait until the refund is complete"),
    BillState.REFUND_OWED: ("has a refund that is owed", "Return the money, confirm the refund"),
}


def erase_customer(
    shop: Shop,
    contact: str,
    slips_folder: Path | None = None,
    on_progress: Callable[[OrderOutcome], None] = lambda _: None,
    operator: str = "owner",
) -> list[OrderOutcome]:
    """Erases the customer's personal data from all their orders, and deletes all saved packing slips. Idempotent.

    `contact` is an email address or a phone number, never a name. An order that is pending, is not yet shipped or has
    an open bill or withdrawal keeps its data, and is reported with an error that says what to do. The result is empty
    if no order has this contact. Raises InvalidInputError if a national phone number belongs to customers in several
    countries.
    """
    customers = shop.require_customers()
    # A filter without a contact would match every customer.
    records = list_orders(shop, OrderFilter(contact=contact, lab=None)) if spelling.key(contact) else []
    _require_one_customer(customers, records, contact)
    if "@" in contact:
        # An erased order has no contact, so only the address in a later withdrawal says whose it is.
        erased = list_orders(shop, OrderFilter(lists=(TO_ERASE_AGAIN,), lab=None))
        records += (record for record in erased if _has_statement_by(customers, record, contact))
    outcomes = []
    for record in records:
        try:
            erase_order(shop, record.order_id, operator, slips_folder)
            outcomes.append(OrderOutcome(record.order_id, number=record.number))
        except RefusedError as error:
            outcomes.append(OrderOutcome(record.order_id, error))
        on_progress(outcomes[-1])
    # An interrupted call may have erased the orders, but not the slips.
    if slips_folder is not None:
        delete_slips(slips_folder)
    return outcomes


def erase_order(shop: Shop, order_id: str, operator: str = "owner", slips_folder: Path | None = None) -> ShopRecord:
    """Erases the personal data of one order, with its note, statements, refund reasons, tracking and waiting email.

    It also deletes all saved packing slips, and raises OSError if it cannot. Idempotent. Raises RefusedError, which
    says what to do, if the shop still needs the data.
    """
    order = get_order(shop, order_id).order
    erasure = EraseAll() if order and order.discount_code else Erase()
    try:
        record = shop.change(order_id, erasure, operator=operator)
    except RefusedError as error:
        raise _explained(get_order(shop, order_id), error) from error
    if slips_folder is not None:
        delete_slips(slips_folder)
    return record


def _has_statement_by(customers: CustomerData, record: ShopRecord, email: str) -> bool:
    statements = filter(None, (customers.statement(record, one) for one in record.withdrawals))
    return any(customers.hash_of(statement.email) == customers.hash_of(email) for statement in statements)


def _require_one_customer(customers: CustomerData, records: list[ShopRecord], contact: str) -> None:
    if "@" in contact:
        return
    from bookstore.shop.rules.phones import phone_of  # noqa: PLC0415 - slow, and only a phone number needs it

    deliveries = [customers.delivery(record) for record in records]
    phones = [phone_of(delivery) for delivery in deliveries if delivery]
    codes = sorted({f"+{phone.country_code}" for phone in phones if phone})
    if len(codes) > 1 and not spelling.code(contact).lstrip("(").startswith(("+", "00")):
        raise InvalidInputError(
            f"customers in several countries have this phone number, so nothing was erased. Give it with its country "
            f"code: {' or '.join(codes)}"
        )


def _explained(record: ShopRecord, error: RefusedError) -> RefusedError:
    """Returns the queue's refusal with its specific cause, and with what the owner can do about it."""
    obstacle = _obstacle_to_erasure(record)
    if FINISH_COMMAND in str(error):
        obstacle = "has a discount code that the previous release cannot erase", f"Run `{FINISH_COMMAND}`"
    if obstacle is None:
        return RefusedError(f"{error}: nothing was erased. Ship or refund it", code=error.code)
    state, advice = obstacle
    return RefusedError(f"order {record.number} {state}: nothing was erased. {advice}", code=error.code)


def _obstacle_to_erasure(record: ShopRecord) -> tuple[str, str] | None:
    """Returns why the order still needs the customer's data, and the remedy."""
    bill = record.bill
    if record.open_withdrawals:
        return "has an open withdrawal", "Refund it, or run `orders close-withdrawal`"
    if bill is not None and bill.state in _OPEN_BILLS:
        return _OPEN_BILLS[bill.state]
    if bill is not None and bill.difference_cents > 0:
        return "has received too much", "Repay or keep the difference"
    if record.can_be_collected:
        return "waits for collection", "Mark it as collected, or refund it"
    if bill is not None and bill.suspended_cents:
        advice = "Wait until the dispute is closed, or run `orders refunded` if the customer already has the money"
        return "has a disputed payment", advice
    return None
