"""Recognizes the lab's books and orders.

Orders have no mark that says so, because those of earlier versions must be recognized too. The test is therefore as
narrow as possible: hiding a real order would be far worse than showing one of the lab's. The SQL function
`is_lab_order` in order_queue/records/record_schema.py makes the same test.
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
    """Whether the payment is simulated, and the only item is a lab's book, at the lab's price and without details."""
    if order is None or order.terms is not None or len(order.items) != 1:
        return False
    (item,) = order.items
    return is_lab_key(item.title) and item == PricedItem(item.title, item.quantity, LAB_PRICE_CENTS)
