"""What the owner did in a live run, and what the world outside the shop holds afterwards."""

import enum
from collections import Counter
from dataclasses import dataclass, field

from bookstore.shop.books.levels import Level
from bookstore.shop.checks.audit_stock import StockReport
from bookstore.shop.rules.billing.bill_events import Refund
from bookstore.shop.rules.record.disputes import DisputeStatus
from bookstore.shop.rules.record.entries import EntrySum
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.fake_stripe import Entry, FakeStripe
from utils.domain.movements import MovementKind
from utils.domain.order import Tender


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
    ESCALATED = "bank turned an inquiry into a chargeback"
    LOST = "shop lost a dispute"
    LOST_CONVERTED = "shop lost a dispute with a converted amount"
    RESOLVED = "Stripe resolved a dispute"
    BLOCKED = "Stripe blocked a dispute"
    SOLD = "cashier sold"
    TENDER_CORRECTED = "cashier corrected the tender"
    RETURNED = "cashier recorded a return"
    DELIVERY = "owner took a delivery"
    COUNTED = "owner counted a shelf"
    FOUND_MISSING = "owner found committed copies missing"


@dataclass
class BankCase:
    """The bank's own notes on a dispute."""

    dispute_id: str
    status: DisputeStatus
    # The disputed part of the payment. Stripe shows another amount if it has converted the money.
    share_cents: int = 0
    is_converted: bool = False

    @property
    def is_undecided(self) -> bool:
        return self.status in (DisputeStatus.INQUIRY, DisputeStatus.OPEN)

    @property
    def returned_cents(self) -> int:
        return self.share_cents if self.status in (DisputeStatus.LOST, DisputeStatus.RESOLVED) else 0

    def drop(self, stripe: FakeStripe) -> None:
        """Decides for the shop."""
        is_inquiry = self.status is DisputeStatus.INQUIRY
        stripe.close_dispute(self.dispute_id, "warning_closed" if is_inquiry else "won")
        self.status = DisputeStatus.CLOSED if is_inquiry else DisputeStatus.WON


@dataclass
class CounterSale:
    """The cashier's own notes on a sale. One that the shop has refused has no money."""

    # How the customer has paid, after any correction.
    tender: Tender
    paid_cents: int = 0
    # The copies that the customer has not brought back, by title.
    kept: Counter[str] = field(default_factory=Counter)
    returned_cents: Counter[Tender] = field(default_factory=Counter)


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
    dispute: BankCase | None = None
    # The keys of the notices that the owner has released.
    released: set[str] = field(default_factory=set)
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

    records: dict[str, ShopRecord]
    stock: dict[str, int]
    accounts: dict[str, Account]
    ledger: dict[str, Entry]
    refunds: list[ProviderRefund]
    letters: list[Letter]
    # None if nobody took deliveries or counted.
    stockroom: Stockroom | None = None
    reports: list[Report] = field(default_factory=list)
    counter_sales: dict[str, CounterSale] = field(default_factory=dict)


class Deeds:
    """Counts deeds. Thread-safe, because appending to a list is atomic."""

    def __init__(self) -> None:
        self._done: list[Deed] = []

    def add(self, deed: Deed) -> None:
        self._done.append(deed)

    def counts(self) -> Counter[str]:
        return Counter(self._done.copy())
