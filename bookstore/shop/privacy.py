"""Erases a customer's personal data."""

from collections.abc import Callable
from pathlib import Path
from typing import Final

from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import RefusedError
from bookstore.shop.orders import OrderOutcome, bill_of, iter_orders
from bookstore.shop.packing import delete_slips
from utils.domain.bill import BillState
from utils.pb.fulfilment_pb2 import ErasePersonalDataRequest
from utils.pb.order_queue_pb2 import OrderRecord

# Why each kind of open bill needs the customer's data, and what closes it.
_OPEN_BILLS: Final = {
    BillState.DUE: ("is unpaid", "Cancel it, or ship it once it is paid"),
    BillState.CLOSING: ("is being cancelled", "Wait until it has lapsed"),
    BillState.REFUNDING: ("is being refunded", "Wait until the refund is complete"),
    BillState.REFUND_OWED: ("has a refund that is owed", "Return the money, confirm the refund"),
}


def erase_customer(
    shop: Shop, contact: str, slips_folder: Path, on_progress: Callable[[OrderOutcome], None] = lambda _: None
) -> list[OrderOutcome]:
    """Erases the customer's personal data from all their orders, and deletes all saved packing slips. Idempotent.

    `contact` is an email address or a phone number. An order that is pending, is not yet shipped or has an open bill
    keeps its data, and is reported with an error that says what to do.
    """
    customers, outcomes = shop.require_customers(), []
    for record in (record for record in iter_orders(shop) if customers.was_placed_by(record, contact)):
        order_id = record.order_id
        try:
            shop.run(shop.fulfilment.ErasePersonalData, ErasePersonalDataRequest(order_id=order_id), timeout=TIMEOUT_S)
            outcomes.append(OrderOutcome(order_id))
        except RefusedError as error:
            outcomes.append(OrderOutcome(order_id, _explained(record, error)))
        on_progress(outcomes[-1])
    delete_slips(slips_folder)
    return outcomes


def _explained(record: OrderRecord, error: RefusedError) -> RefusedError:
    cause, advice = str(error), "Ship or refund it"
    if (bill := bill_of(record)) is not None and bill.state in _OPEN_BILLS:
        state, advice = _OPEN_BILLS[bill.state]
        cause = f"order {record.order_id} {state}"
    return RefusedError(f"{cause}: nothing was erased. {advice}", code=error.code)
