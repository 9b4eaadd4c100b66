"""The named states of an order, and the table of transitions between them.

An order has one state of payment, one of fulfilment and, once its payment is disputed, one of dispute. None of them is
stored: `OrderRecord` derives them from its facts. The model checker proves that the changes make exactly the
transitions of this table. The queue's state machine reads the states, so they must not change for a released log.
"""

import enum
from typing import Final, NamedTuple

from bookstore.shop.rules.record.bill import Closing, RefundState
from bookstore.shop.rules.record.disputes import DisputeStatus
from bookstore.shop.rules.record.mail import MailState


class ChangeRefusedError(Exception):
    """The order's state does not allow the change. The message tells the owner why, as in "it is already shipped"."""


class PaymentState(enum.StrEnum):
    # Two-phase commit has not decided yet.
    PENDING = "pending"
    REJECTED = "rejected"
    # The payment was simulated, and is no sale. See `OrderRecord.is_test`.
    TEST = "test"
    # Nothing has arrived, or the wrong amount.
    DUE = "due"
    # The order was cancelled while it was due, and its copies are not back in stock yet.
    CANCELLING = "cancelling"
    CANCELLED = "cancelled"
    # The sale stands, even if a part of it is refunded.
    PAID = "paid"
    # Refunds have claimed all copies, or all money. Each refund has its own `RefundState`.
    REFUNDED = "refunded"

    @property
    def is_standing(self) -> bool:
        """Whether the customer is to have the books."""
        return self in (PaymentState.DUE, PaymentState.PAID)

    @property
    def is_cancelled(self) -> bool:
        return self in (PaymentState.CANCELLING, PaymentState.CANCELLED)


class FulfilmentState(enum.StrEnum):
    # There is nothing to hand over, or no address.
    NONE = "none"
    # The order is packed only once it is paid.
    WAITING = "waiting"
    # `OrderRecord.holds` has the reasons.
    HELD = "held"
    TO_PACK = "to pack"
    # The packed books wait for the customer in the shop.
    READY = "ready"
    SHIPPED = "shipped"
    COLLECTED = "collected"
    # The books left the shop unpaid, and have come back.
    RETURNED = "returned"


class HoldReason(enum.StrEnum):
    """A value completes the phrase "held by a"."""

    WITHDRAWAL = "withdrawal"
    DISPUTE = "dispute"
    REVIEW = "fraud review"
    NOTICE = "notice"


class Hold(NamedTuple):
    """Why an order must not be packed, shipped or collected."""

    reason: HoldReason
    # For the owner only.
    text: str


State = PaymentState | FulfilmentState | DisputeStatus | None


class States(NamedTuple):
    payment: PaymentState
    fulfilment: FulfilmentState
    dispute: DisputeStatus | None


class Transition(enum.StrEnum):
    APPROVE = "approve"
    REJECT = "reject"
    GO_LIVE = "go live"
    PAY = "pay or write off"
    REVERSE_PAYMENT = "reverse the payment"
    CANCEL = "cancel or lapse"
    RESTOCK = "restock"
    REFUND = "refund"
    REVERSE_REFUND = "reverse the refund"

    OPEN = "open the order"
    SELL_AT_COUNTER = "sell at the counter"
    BECOME_PAID = "become paid"
    BECOME_DUE = "become due again"
    HOLD = "hold"
    RELEASE = "release"
    MARK_READY = "mark as ready"
    MARK_NOT_READY = "mark as not ready"
    HAND_OVER = "ship or collect"
    UNDO_HAND_OVER = "mark as not shipped or collected"
    RETURN_UNPAID = "return unpaid"
    CLOSE = "close the order"

    INQUIRE = "inquire"
    CLOSE_INQUIRY = "close the inquiry"
    CHARGE_BACK = "charge back"
    RESOLVE = "resolve"
    LOSE = "lose"
    BLOCK = "block"
    WIN = "win"
    APPEAL = "appeal"


# The globals by which templates name states, as in `PaymentState.PAID`. A test rejects any that does not exist.
TEMPLATE_STATES: Final = {
    kind.__name__: kind
    for kind in (PaymentState, FulfilmentState, DisputeStatus, RefundState, MailState, Closing, HoldReason, Transition)
}


class Row(NamedTuple):
    """Each of `sources` can become each of `targets`."""

    sources: tuple[State, ...]
    targets: tuple[State, ...]
    # The order must also be in one of these states, if there are any.
    only_if: tuple[State, ...] = ()
    needs_address: bool = False

    def starts_from(self, states: States) -> bool:
        return all(any(state in wanted for state in states) for wanted in (self.sources, self.only_if) if wanted)


def _reported(status: DisputeStatus) -> Row:
    return Row((None, *(earlier for earlier in DisputeStatus if status.follows(earlier))), (status,))


_P, _F, _D = PaymentState, FulfilmentState, DisputeStatus
_NOT_HELD: Final = (_F.WAITING, _F.TO_PACK, _F.READY)
UNSENT: Final = (*_NOT_HELD, _F.HELD)
WITH_CUSTOMER: Final = (_F.SHIPPED, _F.COLLECTED)

TRANSITIONS: Final = {
    Transition.APPROVE: Row((_P.PENDING,), (_P.DUE, _P.PAID, _P.TEST)),
    Transition.REJECT: Row((_P.PENDING,), (_P.REJECTED,)),
    Transition.GO_LIVE: Row((_P.PAID,), (_P.TEST,)),
    Transition.PAY: Row((_P.DUE, _P.CANCELLING), (_P.PAID,)),
    Transition.REVERSE_PAYMENT: Row((_P.PAID,), (_P.DUE,)),
    Transition.CANCEL: Row((_P.DUE,), (_P.CANCELLING,)),
    Transition.RESTOCK: Row((_P.CANCELLING,), (_P.CANCELLED,)),
    Transition.REFUND: Row((_P.PAID, _P.TEST), (_P.REFUNDED,)),
    Transition.REVERSE_REFUND: Row((_P.REFUNDED,), (_P.PAID,)),
    # Fulfilment.
    Transition.OPEN: Row((_F.NONE,), UNSENT),
    Transition.SELL_AT_COUNTER: Row((_F.NONE,), (_F.COLLECTED,), only_if=(_P.PENDING,)),
    Transition.BECOME_PAID: Row((_F.WAITING,), (_F.TO_PACK,)),
    Transition.BECOME_DUE: Row((_F.TO_PACK,), (_F.WAITING,)),
    Transition.HOLD: Row(_NOT_HELD, (_F.HELD,)),
    Transition.RELEASE: Row((_F.HELD,), _NOT_HELD),
    Transition.MARK_READY: Row((_F.TO_PACK,), (_F.READY,), needs_address=True),
    Transition.MARK_NOT_READY: Row((_F.READY,), (_F.WAITING, _F.TO_PACK)),
    Transition.HAND_OVER: Row((_F.TO_PACK, _F.READY), WITH_CUSTOMER, only_if=(_P.PAID,), needs_address=True),
    Transition.UNDO_HAND_OVER: Row(WITH_CUSTOMER, UNSENT, only_if=(_P.DUE, _P.PAID), needs_address=True),
    Transition.RETURN_UNPAID: Row(WITH_CUSTOMER, (_F.RETURNED,), only_if=(_P.DUE,)),
    Transition.CLOSE: Row(UNSENT, (_F.NONE,)),
    # One dispute. A report can skip states, because earlier reports may be late.
    # An inquiry is open again if the refund that closed it fails.
    Transition.INQUIRE: Row((None, _D.CLOSED), (_D.INQUIRY,)),
    Transition.CLOSE_INQUIRY: _reported(_D.CLOSED),
    Transition.CHARGE_BACK: _reported(_D.OPEN),
    Transition.RESOLVE: _reported(_D.RESOLVED),
    Transition.LOSE: _reported(_D.LOST),
    Transition.BLOCK: _reported(_D.BLOCKED),
    Transition.WIN: _reported(_D.WON),
    Transition.APPEAL: Row((_D.WON,), (_D.OPEN, _D.LOST)),
}
