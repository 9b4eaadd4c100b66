"""The queue's record of an order, and the result by which an executor ends the order.

Only the queue has all fields. Calls carry the fields of utils/pb/order_queue.proto, so in other services the rest have
their defaults.
"""

import enum

import msgspec

from utils.clocks.history import EventHistory, PackedClock
from utils.domain.order import QueuedOrder, Reason


class OrderState(enum.StrEnum):
    PENDING = "pending"
    APPROVED = "approved"
    REJECTED = "rejected"


class Refund(msgspec.Struct, frozen=True, omit_defaults=True):
    """An operator's request to take back an approved order. The first request of an order counts."""

    operator: str
    reason: str
    # Whether the copies return to the stock.
    restock: bool
    # By a wall clock, so only for people.
    requested_at_ms: int
    # The log index of the request.
    requested_index: int = 0
    # Payment's code. It is empty until the refund is done.
    refund_code: str = ""
    # The log index at which the refund was done, or 0.
    done_index: int = 0


class Sent(msgspec.Struct, frozen=True, omit_defaults=True):
    """An operator has packed the order, to post it. The first mark of an order counts."""

    operator: str
    # Names the page of packing slips that has this order.
    packing_list: str
    # By a wall clock, so only for people.
    sent_at_ms: int
    # The log index of the mark, or of taking it back.
    sent_index: int = 0
    # It was a mistake, and the order is not sent. Only the queue keeps such a mark, for its index.
    taken_back: bool = False


class OrderRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """An order ends once. After that it may be refunded and sent, and its personal data may be erased.

    `position` is the log index at which the order arrived. `ended_index` is the one at which it ended, or 0. If
    verification rejected the order, it was never enqueued. Then `order` is None, and both indexes are the same.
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
    # The events of verification and of the queue. When the order has ended, those of all services.
    story: EventHistory = ()
    refund: Refund | None = None
    # A `utils.domain.delivery.Delivery`, sealed for the order's id. Empty for a rejected order, for one that an earlier
    # orchestrator has accepted, and once it is erased.
    delivery: bytes = b""
    sent: Sent | None = None
    # The log index at which the customer's data was erased, or 0.
    erased_index: int = 0
    # Only in answers about a pending order, never stored. So many orders are carried out before this one.
    orders_ahead: int | None = None

    @property
    def changed_index(self) -> int:
        """The log index of the last change to the record of an ended order."""
        refunded = (self.refund.requested_index, self.refund.done_index) if self.refund else ()
        return max(self.ended_index, self.erased_index, self.sent.sent_index if self.sent else 0, *refunded)

    @property
    def is_sent(self) -> bool:
        return self.packing_list != ""

    @property
    def packing_list(self) -> str:
        """Empty if the order is not sent."""
        return self.sent.packing_list if self.sent is not None and not self.sent.taken_back else ""

    @property
    def is_to_be_sent(self) -> bool:
        """Whether the shop owes the customer a parcel, and knows where to send it."""
        is_owed = self.state is OrderState.APPROVED and self.refund is None and not self.is_sent
        return is_owed and self.delivery != b""


class OrderResult(msgspec.Struct, frozen=True):
    """How an order ended, as the executors' leader of `epoch` reports it."""

    order_id: str
    epoch: int
    approved: bool
    confirmation_code: str = ""
    reasons: tuple[Reason, ...] = ()
    # The events of the executors and the participants.
    story: EventHistory = ()
    # The clock after all of these events.
    clock: PackedClock = b""

    @property
    def state(self) -> OrderState:
        return OrderState.APPROVED if self.approved else OrderState.REJECTED

    def agrees_with(self, record: OrderRecord) -> bool:
        """Returns whether `record` ended in the same way. The epoch does not matter."""
        return (
            record.state == self.state
            and record.confirmation_code == self.confirmation_code
            and record.reasons == self.reasons
        )
