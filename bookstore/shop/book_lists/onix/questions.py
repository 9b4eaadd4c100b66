"""Asks before a supplier's stock or availability replaces the shop's own."""

from collections.abc import Collection, Sequence

from bookstore.shop.book_lists.cells import Row
from bookstore.shop.book_lists.columns import Header, values_of
from bookstore.shop.book_lists.onix.supply import NOT_FOR_SALE
from bookstore.shop.book_lists.questions import Answer, Ask, Question


def ask_about_supply(header: Header, body: Sequence[Row], chosen: Collection[str], ask: Ask) -> None:
    """`chosen` holds the fields whose columns the owner chose for this file.

    A remembered choice does not count, because the files of all suppliers have the same header row.
    """
    for role in ("copies", "received"):
        stocks = [column for column in header.columns_of(role) if values_of(column, body)]
        if stocks and role not in chosen:
            keep = Answer(
                "keep your stock, and add new books with 0 copies", columns={"copies": ""}, defaults={"copies": "0"}
            )
            reason = "the copies in an ONIX file are your supplier's stock"
            ask(Question("copies", reason, stocks, others=[keep], may_add=False))

    statuses = [column for column in header.columns_of("status") if NOT_FOR_SALE in values_of(column, body)]
    if statuses and "status" not in chosen:
        keep = Answer("keep your books on sale", columns={"status": ""})
        reason = "your supplier or the publisher does not offer some of these books, but you may still have copies"
        ask(Question("status", reason, statuses, others=[keep]))
