"""The entries of the ledger. An entry never changes, and a correction is a new entry (docs/shop/accounts.md)."""

import enum
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

# The method of a card payment's refund that the owner made outside Stripe.
BY_HAND: Final = "byHand"
# The reference of the write-off that a lost dispute causes.
LOST_DISPUTE: Final = "lost dispute"


class EntryKind(enum.StrEnum):
    SALE = "sale"
    CANCELLATION = "cancellation"
    WRITE_OFF = "write-off"
    PAYMENT = "payment"
    REFUND = "refund"
    CHARGEBACK = "chargeback"

    @property
    def is_money(self) -> bool:
        """Whether such an entry changes the money received. The other kinds change the sales."""
        return self in (EntryKind.PAYMENT, EntryKind.REFUND, EntryKind.CHARGEBACK)


class LineKind(enum.StrEnum):
    BOOK = "book"
    # The charge for the delivery or the collection.
    DELIVERY = "delivery"
    ADJUSTMENT = "adjustment"
    # Money that the owner refunds for neither copies nor delivery.
    GOODWILL = "goodwill"
    # Money whose purpose the shop does not know, or that an earlier credit note has withheld.
    REFUND = "refund"
    # The part of the other lines that the shop keeps.
    WITHHELD = "withheld"
    # The part of the other lines that earlier credit notes have covered.
    CREDITED = "credited"
    WRITE_OFF = "write-off"
    OVERPAYMENT = "overpayment"
    CHARGEBACK = "chargeback"


class EntryLine(msgspec.Struct, frozen=True, omit_defaults=True):
    """A part of an entry's amount, with the same sign convention. Only a book has a quantity."""

    kind: LineKind
    cents: int = 0
    # A book's key, or an adjustment's label.
    name: str = ""
    quantity: int = 0

    @property
    def negated(self) -> "EntryLine":
        return EntryLine(self.kind, -self.cents, self.name, -self.quantity)

    def with_quantity(self, quantity: int) -> "EntryLine":
        return EntryLine(self.kind, self.cents // self.quantity * quantity, self.name, quantity)


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    """An order's entries are numbered from 1. Their currency, tax rate and country are the order's, which are fixed."""

    kind: EntryKind
    at_ms: int = 0
    # Includes tax, and is negative if it lowers the sales or the money received.
    amount_cents: int = 0
    # Always 0 for money.
    tax_cents: int = 0
    # A PaymentMethod, a Tender or BY_HAND.
    method: str = ""
    # Empty if an earlier version did not record it.
    author: str = ""
    # The id of the refund or dispute, or the key of the payment.
    reference: str = ""
    # The number of the entry that this one reverses, or 0. A reversal has the same kind, and the opposite amounts.
    reverses: int = 0
    # The number of the invoice or credit note, or empty.
    document: str = ""
    # What a cancellation is for. Read them with `entry_lines.lines_of`.
    lines: tuple[EntryLine, ...] = ()
    # Noon of the day on which a payment arrived, if the owner recorded it on a later day. Reports go by `at_ms`.
    arrived_at_ms: int = 0
    # When the books of a sale left the shop. 0 if they were paid for in advance.
    supplied_at_ms: int = 0

    @property
    def is_credit(self) -> bool:
        """Whether the entry's document is a credit note, and not an invoice."""
        if self.kind is EntryKind.WRITE_OFF:
            return self.amount_cents < 0
        return (self.kind is EntryKind.CANCELLATION) != bool(self.reverses)


class EntrySum(msgspec.Struct, frozen=True):
    """The sum of the entries that agree in all fields before `count`. A reversal counts as -1."""

    kind: EntryKind
    period: int = 0
    currency: str = ""
    is_simulated: bool = False
    method: str = ""
    tax_percent: str = ""
    country: str = ""
    count: int = 0
    amount_cents: int = 0
    tax_cents: int = 0


def document_number(prefix: str, number: int) -> str:
    return f"{prefix}-{number:06d}"


def merged(sums: Iterable[EntrySum]) -> list[EntrySum]:
    """Returns one sum for each group, sorted."""
    groups: dict[EntrySum, list[tuple[int, int, int]]] = {}
    for one in sums:
        group = msgspec.structs.replace(one, count=0, amount_cents=0, tax_cents=0)
        groups.setdefault(group, []).append((one.count, one.amount_cents, one.tax_cents))
    totals = []
    for group in sorted(groups, key=msgspec.structs.astuple):
        count, amount_cents, tax_cents = map(sum, zip(*groups[group], strict=True))
        totals.append(msgspec.structs.replace(group, count=count, amount_cents=amount_cents, tax_cents=tax_cents))
    return totals


def standing(entries: Sequence[Entry]) -> dict[int, Entry]:
    """Returns the entries that are neither reversals nor reversed, by number."""
    undone = {entry.reverses for entry in entries}
    return {number: entry for number, entry in enumerate(entries, 1) if not entry.reverses and number not in undone}


def receipt_correction(entries: Sequence[Entry]) -> Entry | None:
    """Returns the latest reversal of a payment that the receipt for the standing sale has listed."""
    sale = next((number for number, entry in standing(entries).items() if entry.kind is EntryKind.SALE), 0)
    return next(
        (it for it in reversed(entries[sale:]) if it.kind is EntryKind.PAYMENT and 0 < it.reverses < sale), None
    )


def total_cents(entries: Iterable[Entry], *kinds: EntryKind) -> int:
    """Adds up the entries of these kinds. A reversal counts under the kind that it reverses."""
    return sum(entry.amount_cents for entry in entries if entry.kind in kinds)


def lost_cents(entries: Iterable[Entry]) -> int:
    """The sales that lost disputes have written off."""
    return -total_cents((entry for entry in entries if entry.reference == LOST_DISPUTE), EntryKind.WRITE_OFF)
