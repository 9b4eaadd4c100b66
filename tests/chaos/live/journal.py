"""What the owner did in a live run, and what the world outside the shop holds afterwards."""

import enum
from collections import Counter
from dataclasses import dataclass, field

from tests.support.fake_stripe import Entry
from utils.domain.bill_events import Refund
from utils.domain.order_record import OrderRecord


class Deed(enum.StrEnum):
    """A run is conclusive only if each of these has happened."""

    PAID = "customer paid"
    PAID_LATE = "customer paid late"
    TOO_LATE = "customer found the page closed"
    LEFT = "customer left"
    WITHDREW = "customer withdrew"
    TRANSFER = "owner recorded the right amount"
    WRONG_TRANSFER = "owner recorded a wrong amount"
    LATE_TRANSFER = "owner recorded money for a cancelled order"
    CANCELLED = "owner cancelled"
    PACKED = "owner packed"
    NOT_PACKED = "owner was not allowed to pack"
    WHOLE_REFUND = "owner refunded everything"
    PARTIAL_REFUND = "owner refunded a part"
    REPAID = "owner repaid by hand"
    DASHBOARD_REFUND = "owner refunded in the dashboard"
    REFUND_FAILED = "bank returned a refund"
    DISPUTED = "bank disputed a payment"


@dataclass
class Account:
    """The owner's own notes on one order. They do not depend on what the shop says."""

    # Money that came by transfer or at the counter, and money that went back in one of these ways.
    received_cents: int = 0
    repaid_cents: int = 0
    # The refunds that were requested, by key, and the keys of those that the shop accepted.
    requests: dict[str, Refund] = field(default_factory=dict)
    accepted: set[str] = field(default_factory=set)
    # The money that had arrived when the order was packed, or None if it never was.
    paid_when_packed_cents: int | None = None
    # Empty unless the bank has disputed the payment.
    dispute_id: str = ""


@dataclass(frozen=True)
class ProviderRefund:
    order_id: str
    # The shop's id. Empty for a refund in the dashboard.
    refund_id: str


@dataclass(frozen=True)
class Letter:
    message_id: str
    recipients: tuple[str, ...]


@dataclass
class Outcome:
    """The state after a run. `records` and `stock` are the shop's. Dictionaries other than `stock` are by order id."""

    records: dict[str, OrderRecord]
    stock: dict[str, int]
    accounts: dict[str, Account]
    ledger: dict[str, Entry]
    refunds: list[ProviderRefund]
    letters: list[Letter]


class Deeds:
    """Counts deeds. Thread-safe, because appending to a list is atomic."""

    def __init__(self) -> None:
        self._done: list[Deed] = []

    def add(self, deed: Deed) -> None:
        self._done.append(deed)

    def counts(self) -> Counter[str]:
        return Counter(self._done.copy())
