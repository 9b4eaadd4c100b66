"""The queue's record of an order. utils/wire/order_records.py converts it for other services."""

from typing import Protocol, TypeVar

import msgspec

from utils.clocks.history import EventHistory
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import PricedItem, QueuedOrder, Reason
from utils.domain.order_number import order_number
from utils.domain.order_result import OrderState
from utils.domain.personal import Personal


# The shop's records have more fields, and decoding one as this class would otherwise drop its bill without an error.
# A record is never part of a cycle, and scanning 10,000 pending ones would pause the queue for 50 ms.
class OrderRecord(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True, gc=False):
    """The queue's record of an order.

    An order is completed exactly once. `position` is the log index at which the order arrived, and `ended_index` is
    the index at which it was completed, or 0 until then. An order that failed verification is never enqueued, so its
    `order` is None and the two indexes are equal.
    """

    order_id: str
    state: OrderState
    position: int
    fingerprint: bytes
    risk_score: int = 0
    order: QueuedOrder | None = None
    reasons: tuple[Reason, ...] = ()
    confirmation_code: str = ""
    ended_index: int = 0
    # The order's event history. At first it holds only the events from verification and from the queue. The other
    # services' events are added when the order is completed.
    history: EventHistory = msgspec.field(default=(), name="story")
    # A `utils.domain.delivery.Delivery`, encrypted and bound to the order id. Empty if the order was rejected, or if
    # it was accepted by an older orchestrator that did not store addresses.
    delivery: Personal[bytes] = b""
    # For a pending order, the number of orders that will run before it. This is set only in responses, and never
    # stored.
    orders_ahead: int | None = None

    @property
    def number(self) -> str:
        return order_number(self.position)

    @property
    def items(self) -> tuple[PricedItem, ...]:
        return self.order.items if self.order else ()

    @property
    def currency(self) -> str:
        return self.order.currency if self.order else CURRENCY_CODE

    @property
    def accepted_at_ms(self) -> int:
        return self.order.accepted_at_ms if self.order else 0

    @property
    def customer_hash(self) -> str:
        return self.order.customer_hash if self.order else ""

    @property
    def changed_index(self) -> int:
        """The log index of the latest change to a completed order's record."""
        return self.ended_index

    @property
    def is_outcome_final(self) -> bool:
        """Whether even a node that lags behind the leader reports the right outcome from this record."""
        return self.ended_index > 0

    @property
    def is_in_progress(self) -> bool:
        """Whether a waiting customer should keep waiting."""
        return self.state is OrderState.PENDING


class AnyOrder(Protocol):
    """A record, a message, or anything else that stands for one order."""

    @property
    def order_id(self) -> str: ...

    @property
    def position(self) -> int: ...


# Code that handles the checkout's record also handles the shop's subclass of it.
AnyRecord = TypeVar("AnyRecord", bound=OrderRecord)
