"""Erases a customer's personal data."""

from collections.abc import Callable
from pathlib import Path

from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import RefusedError
from bookstore.shop.orders import OrderOutcome, iter_orders
from bookstore.shop.packing import delete_slips
from utils.pb.fulfilment_pb2 import ErasePersonalDataRequest


def erase_customer(
    shop: Shop, contact: str, slips_folder: Path, on_progress: Callable[[OrderOutcome], None] = lambda _: None
) -> list[OrderOutcome]:
    """Erases the customer's personal data from all their orders, and deletes all saved packing slips. Idempotent.

    `contact` is an email address or a phone number. An order that is pending or not yet shipped keeps its data, and is
    reported with an error.
    """
    customers, outcomes = shop.require_customers(), []
    for order_id in (record.order_id for record in iter_orders(shop) if customers.was_placed_by(record, contact)):
        try:
            shop.run(shop.fulfilment.ErasePersonalData, ErasePersonalDataRequest(order_id=order_id), timeout=TIMEOUT_S)
            outcomes.append(OrderOutcome(order_id))
        except RefusedError as error:
            outcomes.append(OrderOutcome(order_id, error))
        on_progress(outcomes[-1])
    delete_slips(slips_folder)
    return outcomes
