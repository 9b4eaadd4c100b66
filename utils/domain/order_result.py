"""The result that an executor reports when it completes an order."""

import enum
from typing import Protocol

import msgspec

from utils.clocks.history import EventHistory, PackedClock
from utils.domain.order import Reason


class OrderState(enum.StrEnum):
    PENDING = "pending"
    APPROVED = "approved"
    REJECTED = "rejected"


class _Outcome(Protocol):
    """What a result says of an `OrderRecord`, whose other fields are the shop's."""

    @property
    def state(self) -> OrderState: ...
    @property
    def confirmation_code(self) -> str: ...
    @property
    def reasons(self) -> tuple[Reason, ...]: ...


class OrderResult(msgspec.Struct, frozen=True):
    """An order's outcome, as reported by the executor that was the leader in `epoch`."""

    order_id: str
    epoch: int
    approved: bool
    confirmation_code: str = ""
    reasons: tuple[Reason, ...] = ()
    # The events that the executors and the participants recorded for this order.
    history: EventHistory = msgspec.field(default=(), name="story")
    # A vector clock that covers all events in `history`.
    clock: PackedClock = b""

    @property
    def state(self) -> OrderState:
        return OrderState.APPROVED if self.approved else OrderState.REJECTED

    def agrees_with(self, record: _Outcome) -> bool:
        """Returns whether `record` has the same outcome. The epoch is not compared."""
        return (
            record.state == self.state
            and record.confirmation_code == self.confirmation_code
            and record.reasons == self.reasons
        )
