"""Orders like the checkout's: with five suggestions, encrypted delivery details and a history of 15 events.

Their books come from a large catalogue, so they compress less than those of the sample shop.
"""

import random
import string
from typing import Final

from order_queue.queue_commands import Bounds, Enqueue
from utils.clocks.history import EventHistory, append_event, last_clock, pack_clock
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Book, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.domain.order_result import OrderResult

_DELIVERY_BYTES: Final = 300
_VERIFICATION: Final = (
    ("orchestrator", "received"),
    ("transaction_verification", "A"),
    ("transaction_verification", "B"),
    ("fraud_detection", "D"),
    ("transaction_verification", "C"),
    ("fraud_detection", "E"),
    ("suggestions", "F"),
)
_EXECUTION: Final = (
    ("order_executor", "prepare"),
    ("payment", "prepared"),
    ("database", "prepared"),
    ("order_executor", "commit decided"),
    ("payment", "committed"),
    ("database", "committed"),
)


class Orders:
    """A reproducible source of orders, each with `items` different books."""

    def __init__(self, bounds: Bounds, items: int = 1) -> None:
        self._bounds = bounds
        self._items = items
        self._random = random.Random(0)
        self._books = [self._book() for _ in range(2_000)]
        self._verification = _history(_VERIFICATION, VectorClock())
        self._execution = _history(_EXECUTION, last_clock(self._verification).tick("order_queue"))

    def enqueue(self) -> Enqueue:
        books = self._random.choices(self._books, k=self._items)
        order = QueuedOrder(
            order_id=self._random.randbytes(16).hex(),
            items=tuple(PricedItem(book.title, 1, 999) for book in books),
            shipping_cents=0,
            amount_cents=999 * self._items,
            instrument=PaymentInstrument(PaymentMethod.CARD, "test-approved", "1111"),
            suggested_books=tuple(self._random.choices(self._books, k=5)),
            risk_score=5,
            clock=last_clock(self._verification).entries,
            accepted_at_ms=1_700_000_000_000 + self._random.randrange(10**6),
            customer_hash=self._random.randbytes(16).hex(),
            from_lab=False,
        )
        return Enqueue(
            order=order,
            fingerprint=self._random.randbytes(32),
            bounds=self._bounds,
            history=self._verification,
            delivery=self._random.randbytes(_DELIVERY_BYTES),
        )

    def approval(self, command: Enqueue) -> OrderResult:
        return OrderResult(
            order_id=command.order.order_id,
            epoch=1,
            approved=True,
            confirmation_code=f"PAY-{self._random.randbytes(8).hex().upper()}",
            history=self._execution,
            clock=pack_clock(last_clock(self._execution)),
        )

    def _book(self) -> Book:
        words = ["".join(self._random.choices(string.ascii_lowercase, k=5)) for _ in range(5)]
        return Book(book_id="-".join(words[:3]), title=" ".join(words[:3]).title(), author=" ".join(words[3:]).title())


def _history(events: tuple[tuple[str, str], ...], heard: VectorClock) -> EventHistory:
    history: EventHistory = ()
    for host, name in events:
        history = append_event(history, host, name, heard)
    return history
