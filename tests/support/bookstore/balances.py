"""What an order's ledger entries add up to."""

from collections.abc import Iterable

from bookstore.shop.rules.record.entries import Entry


def balance_cents(entries: Iterable[Entry]) -> int:
    """The money received less the sales, which is what the shop holds for the customer. It is 0 once it is settled."""
    return sum(entry.amount_cents if entry.kind.is_money else -entry.amount_cents for entry in entries)
