"""The rules by which orders, money and stock must agree. `bookstore audit` and the chaos run share them.

Each function compares settled data, and yields the rules that it breaks. The caller leaves out what is in flight.
utils/domain/charge_audit.py has the rules for simulated payments.
"""

import enum
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.entries import EntryKind, document_number, lost_cents, total_cents
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.charge_audit import ChargeRule
from utils.domain.movements import StockHistory


class Rule(enum.StrEnum):
    """Each value is the message that reports a violation."""

    NOT_REFUNDED = "a refund was requested but not completed"
    REFUNDED_FOR_NOTHING = "an order was refunded without a request"
    REFUND_CONTRADICTED = "a refund was reported with two codes"
    RESERVED = "a reservation is left"
    HELD = "a hold is left"
    NOT_RECORDED = "a completed order has no record"
    LEDGER = "the provider's ledger differs from the shop's"
    UNKNOWN_PAYMENT = "the provider has a payment that no order knows"
    WRONGLY_PAID = "a bill was called paid without its money"
    SHIPPED_UNPAID = "an order was shipped unpaid"
    REFUNDED_TOO_MUCH = "more money was returned than was paid"
    MOVEMENTS = "a book's stock differs from its movements"
    ENTRIES = "an order's entries differ from its bill"
    NUMBERS = "the numbers of invoices or credit notes are not consecutive"


# A broken rule, and the values that show it.
Broken = tuple[Rule | ChargeRule, str]


def check_refund(reported: Sequence[str] | None, made: str) -> Iterator[Broken]:
    """Compares the code with which the payment service has `made` a refund, or "", with the `reported` codes.

    `reported` is None if no refund was requested.
    """
    codes = sorted({made, *(reported or ())})
    if reported is None:
        if made:
            yield Rule.REFUNDED_FOR_NOTHING, made
    elif not reported or "" in codes:
        yield Rule.NOT_REFUNDED, ", ".join(filter(None, codes))
    elif len(codes) > 1:
        yield Rule.REFUND_CONTRADICTED, ", ".join(codes)


def through_provider(record: ShopRecord) -> tuple[int, int]:
    """Returns the money that the payment provider has received and returned, according to the shop."""
    if record.bill is None or record.order is None or not record.order.instrument.method.is_hosted:
        return 0, 0
    made = (RefundState.PENDING, RefundState.SUCCEEDED)
    return record.bill.received_cents, sum(it.amount_cents for it in record.bill.refunds if it.state in made)


def check_ledger(ours: tuple[int, int], payments: Sequence[int], refunded_cents: int) -> Iterator[Broken]:
    """Compares the result of `through_provider` with the amounts that the provider has for the order."""
    if len(payments) > 1:
        yield ChargeRule.CHARGED_TWICE, f"{len(payments)} payments at the provider"
    for what, in_shop, theirs in zip(("paid", "refunded"), ours, (sum(payments), refunded_cents), strict=True):
        if in_shop != theirs:
            yield Rule.LEDGER, f"{theirs} cents {what} at the provider, and {in_shop} in the shop"


def check_bill(record: ShopRecord) -> Iterator[Broken]:
    """Checks an order against its own bill. These rules hold at all times."""
    if (bill := record.bill) is None:
        return
    if bill.is_paid and (bill.difference_cents < 0 or bill.closing):
        yield Rule.WRONGLY_PAID, f"{bill.received_cents} of {bill.amount_cents} cents, {bill.state}"
    # If the owner has reversed a payment, the order is among those that need attention.
    if record.is_sent and not bill.is_paid and not any(entry.kind is EntryKind.SALE for entry in record.entries):
        yield Rule.SHIPPED_UNPAID, f"{bill.received_cents} of {bill.amount_cents} cents"
    if bill.refunded_cents > bill.received_cents:
        yield Rule.REFUNDED_TOO_MUCH, f"{bill.received_cents} cents paid, {bill.refunded_cents} returned"


def check_entries(record: ShopRecord) -> Iterator[Broken]:
    """Compares the entries with the bill, which `check_ledger` compares with the provider. This holds at all times."""
    if (bill := record.bill) is None:
        return
    entries = entries_of(record)
    cancelled = min(bill.cancelled_cents, bill.price_cents) if bill.is_paid else 0
    # The write-off of a lost dispute stands in for a later cancellation.
    covered = min(lost_cents(entries), max(0, cancelled + total_cents(entries, EntryKind.CANCELLATION)))
    for kind, in_bill in (
        (EntryKind.SALE, bill.amount_cents if bill.is_paid else 0),
        (EntryKind.CANCELLATION, covered - cancelled),
        (EntryKind.PAYMENT, bill.received_cents),
        (EntryKind.REFUND, -bill.refunded_cents),
    ):
        if (entered := total_cents(entries, kind)) != in_bill:
            yield Rule.ENTRIES, f"{kind} entries of {entered} cents, and {in_bill} in the bill"


def misnumbered(documents: Iterable[str]) -> dict[str, int]:
    """Returns how often each missing or repeated number occurs. Empty texts are ignored."""
    times, last = Counter(filter(None, documents)), Counter[str]()
    for prefix, _, number in (document.rpartition("-") for document in times):
        last[prefix] = max(last[prefix], int(number))
    expected = (document_number(prefix, number) for prefix in last for number in range(1, last[prefix] + 1))
    return {document: times[document] for document in expected if times[document] != 1}


def check_stock(copies: int, history: StockHistory, taken: int) -> Iterator[Broken]:
    """`copies` are available less missing. `taken` are those of the orders from the history's position on."""
    if copies != history.total - taken:
        yield Rule.MOVEMENTS, f"a stock of {copies:,}, but its movements and orders leave {history.total - taken:,}"
