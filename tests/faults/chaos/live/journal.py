"""What the owner did in a live run, and what the world outside the shop holds afterwards."""

import enum
from collections import Counter
from dataclasses import dataclass, field

from bookstore.shop.books.levels import Level
from bookstore.shop.checks.audit_stock import StockReport
from tests.support.fake_stripe import Entry
from utils.domain.bill_events import Refund
from utils.domain.copies import MovementKind
from utils.domain.entries import EntrySum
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
    REVERSED = "owner reversed a mistyped transfer"
    WROTE_OFF = "owner wrote off a difference"
    REPORTED = "owner printed the report of a past period"
    CANCELLED = "owner cancelled"
    PACKED = "owner packed"
    NOT_PACKED = "owner was not allowed to pack"
    WHOLE_REFUND = "owner refunded everything"
    PARTIAL_REFUND = "owner refunded a part"
    REPAID = "owner repaid by hand"
    DASHBOARD_REFUND = "owner refunded in the dashboard"
    REFUND_FAILED = "bank returned a refund"
    DISPUTED = "bank disputed a payment"
    DELIVERY = "owner took a delivery"
    COUNTED = "owner counted a shelf"
    FOUND_MISSING = "owner found committed copies missing"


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
    # The copies of the refunds that the shop accepted, by title.
    refunded_copies: Counter[str] = field(default_factory=Counter)
    written_off_cents: int = 0
    # How often a record left the bill partly paid. The customer is told each time.
    shortfalls: int = 0


@dataclass(frozen=True)
class ProviderRefund:
    order_id: str
    # The shop's id. Empty for a refund in the dashboard.
    refund_id: str


@dataclass(frozen=True)
class Letter:
    message_id: str
    recipients: tuple[str, ...]


@dataclass(frozen=True)
class StockEntry:
    """A delivery, or a count that changed the stock. No two have the same author."""

    title: str
    kind: MovementKind
    difference: int
    author: str


@dataclass(frozen=True)
class Count:
    """The copies on hand according to the shop, and on the shelf, before the owner noticed any loss."""

    title: str
    on_hand: int
    on_shelf: int


@dataclass
class Stockroom:
    """The true shelf and the owner's notes on it, and then the shop's view. Dictionaries are by title."""

    shelf: dict[str, int]
    entries: list[StockEntry]
    counts: list[Count]
    levels: dict[str, Level]
    movements: list[StockEntry]
    audit: StockReport


@dataclass(frozen=True)
class Report:
    """The sums that the shop reported as soon as the period had ended."""

    start_ms: int
    end_ms: int
    sums: list[EntrySum]


@dataclass
class Outcome:
    """The state after a run. `records` and `stock` are the shop's. Dictionaries other than `stock` are by order id."""

    records: dict[str, OrderRecord]
    stock: dict[str, int]
    accounts: dict[str, Account]
    ledger: dict[str, Entry]
    refunds: list[ProviderRefund]
    letters: list[Letter]
    # None if nobody took deliveries or counted.
    stockroom: Stockroom | None = None
    reports: list[Report] = field(default_factory=list)


class Deeds:
    """Counts deeds. Thread-safe, because appending to a list is atomic."""

    def __init__(self) -> None:
        self._done: list[Deed] = []

    def add(self, deed: Deed) -> None:
        self._done.append(deed)

    def counts(self) -> Counter[str]:
        return Counter(self._done.copy())
