"""Recognizes the lab's books and orders.

The orchestrator marks an order as the lab's because of the book that it buys. Nothing else in the request counts, so a
customer cannot hide an order for one of the shop's books.
"""

import re
from typing import Final

from utils.domain.order import PricedItem, QueuedOrder

LAB_PRICE_CENTS: Final = 1500
_LAB_KEY: Final = re.compile(r"Lab Edition [0-9a-f]{4}(, last copy [0-9]+)?")


def is_lab_key(key: str) -> bool:
    """Whether a book's key is one that the lab generates. The shop never gives such a key to a new book."""
    return _LAB_KEY.fullmatch(key) is not None


def is_lab_order(order: QueuedOrder | None) -> bool:
    if order is None:
        return False
    return passes_for_lab_order(order) if order.from_lab is None else order.from_lab


def passes_for_lab_order(order: QueuedOrder) -> bool:
    """The rule of the versions that stored no mark. Never change it: a released migration has the same rule in SQL.

    The payment is simulated, and the only item is a lab's book, at the lab's price and without details.
    """
    if order.terms is not None or len(order.items) != 1:
        return False
    (item,) = order.items
    return is_lab_key(item.book_key) and item == PricedItem(item.book_key, item.quantity, LAB_PRICE_CENTS)
