"""The events that change a bill. The queue's log puts them in order, and bill_rules.py applies them.

Events come from executors that may have crashed or lost the leadership, so any event can be late or repeated. A
repeated event changes nothing. Each tag is part of the on-disk format, and names a field in utils/pb/bill.proto.
"""

import enum
import hashlib
from typing import Final

import msgspec

from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.disputes import Disputed as Disputed  # noqa: PLC0414 - one of this module's events
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from utils.domain.order import Tender
from utils.domain.personal import Personal

# The key of a request to refund everything that is left.
WHOLE: Final = "whole"
# Stripe lists an event for this long.
PROVIDER_EVENTS_KEPT_MS: Final = 30 * 86_400_000


class BillRefusedError(ChangeRefusedError):
    """The bill's state does not allow the event. The message is for the owner."""


class Opened(msgspec.Struct, frozen=True, tag="opened"):
    """The provider has created a payment page."""

    session_id: str = ""
    url: str = ""
    due_at_ms: int = 0


class NotOpened(msgspec.Struct, frozen=True, tag="not_opened", omit_defaults=True):
    """The provider refuses to create a payment page, or has not created one by the deadline."""

    # The cause and the remedy, for the owner only.
    reason: str = ""
    # Set by the queue's leader if another order has just alerted the owner for the same reason.
    is_repeat: bool = False


class Received(msgspec.Struct, frozen=True, tag="received"):
    """Money has arrived. `amount_cents` is the total so far. The ids are empty if the owner recorded the money."""

    amount_cents: int = 0
    session_id: str = ""
    payment_id: str = ""


class Expired(msgspec.Struct, frozen=True, tag="expired"):
    """The provider guarantees that this payment page can no longer be paid."""

    session_id: str = ""


class Obstacle(enum.StrEnum):
    # The refund was refused or has failed, because the payment is disputed.
    DISPUTE = "dispute"
    # The refund is pending, because the balance at the provider is too low.
    FUNDS = "funds"


class RefundReported(msgspec.Struct, frozen=True, tag="refund_reported"):
    """`refund_id` is empty for a refund that somebody made in the provider's dashboard."""

    state: RefundState
    refund_id: str = ""
    provider_id: str = ""
    amount_cents: int = 0
    detail: str = ""
    # The refunded payment, if the report comes from the provider's events. The queue checks it, and never stores it.
    payment_id: str | msgspec.UnsetType = msgspec.UNSET
    obstacle: Obstacle | msgspec.UnsetType = msgspec.UNSET


class Restocked(msgspec.Struct, frozen=True, tag="restocked"):
    """The copies of a refund are back in the inventory or, if `refund_id` is empty, those of a closed bill."""

    refund_id: str = ""


class Noticed(msgspec.Struct, frozen=True, tag="noticed"):
    key: str = ""
    text: str = ""


class Withdraw(msgspec.Struct, frozen=True, tag="withdraw"):
    """The customer gives up an unpaid Stripe order. This needs only the order's id."""


class CustomerCancel(msgspec.Struct, frozen=True, tag="customer_cancel"):
    """The customer gives up an unpaid order, whatever its payment method."""


class Cancel(msgspec.Struct, frozen=True, tag="cancel"):
    """The owner cancels an unpaid order."""


class Refund(msgspec.Struct, frozen=True, tag="refund"):
    """The owner refunds copies, the delivery or an amount. With none of them, everything that is left is refunded.

    The amount defaults to the price of the copies and the delivery. Only the first request with a `key` takes effect.
    """

    key: str = WHOLE
    operator: str = ""
    reason: Personal[str] = ""
    restock: bool = False
    copies: dict[str, int] = {}
    amount_cents: int | None = None
    delivery: bool | msgspec.UnsetType = msgspec.UNSET


class Repaid(msgspec.Struct, frozen=True, tag="repaid"):
    """The owner has returned the money of these refunds by hand."""

    refund_ids: tuple[str, ...] = ()
    # The default is the method of the order's largest payment.
    tender: Tender | msgspec.UnsetType = msgspec.UNSET


class Release(msgspec.Struct, frozen=True, tag="release"):
    """The owner has dealt with the notices that have these keys."""

    keys: tuple[str, ...] = ()


Report = Opened | NotOpened | Received | Expired | RefundReported | Disputed | Restocked | Noticed
OwnerRequest = Received | Cancel | Refund | Repaid | Release
BillEvent = Report | OwnerRequest | Withdraw | CustomerCancel


def refund_id_of(order_id: str, key: str) -> str:
    return hashlib.sha256(f"{order_id} {key}".encode()).hexdigest()[:32]
