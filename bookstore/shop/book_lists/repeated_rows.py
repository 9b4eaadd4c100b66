"""Adds up the rows that are about the same item, or rejects them if their sum would be a guess."""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.book_row import BookRow
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.problems import Notes, RowProblem
from utils.domain.order import QUANTITY_MAX


class Part(msgspec.Struct, frozen=True, gc=False):
    """One of the rows that differ only in their quantity and their place."""

    book: BookRow
    place: str
    is_valid: bool


def added_up(parts: Sequence[Part], is_delivery: bool, notes: Notes, problems: list[RowProblem]) -> list[BookRow]:
    """Merges the rows of one item, such as two scans of an ISBN, or its stock on two shelves. Adds to `problems`."""
    books = [part.book for part in parts if part.is_valid]
    if len(parts) == 1 or not books:
        return books
    first, totals = books[0], [book for book in books if book.copies is not None]
    copies = sum(book.copies or 0 for book in totals) if totals else None
    added = [book.copies_added for book in books if book.copies_added is not None]
    meanings = {book.counts for book in totals}
    if added and totals:
        return books
    if not added and len(books) < len(parts) and not is_delivery:
        notes.add(first.row, "the row is left out, because another row of the same book has a problem")
        return []
    has_row_per_copy = all(book.copies == 1 and "copies" in book.defaulted for book in books)
    if not added and not has_row_per_copy and len({part.place for part in parts}) < len(parts):
        # A repeated row of a catalogue is imported once. Any other single row would give the wrong stock.
        if first.for_sale is False or (len({book.copies for book in totals}) < 2 and Counts.ON_HAND not in meanings):
            return books
        advice = "is one of several totals for the same book: add them up in one row"
        problems += (RowProblem(book.row, "", advice) for book in books)
        return []
    if (copies or 0) > QUANTITY_MAX:
        problems.append(RowProblem(books[-1].row, "", f"brings the stock to more than {QUANTITY_MAX:,} copies"))
        return []
    for book in books[1:]:
        notes.add(book.row, f"the copies are added to the same book in row {first.row}", kind="added up")
    location = ", ".join(dict.fromkeys(book.location for book in books if book.location))
    location = location if len(location) <= texts.LENGTHS_MAX["location"] else first.location
    counts = meanings.pop() if len(meanings) == 1 else None
    return [replace(first, copies=copies, copies_added=sum(added) if added else None, counts=counts, location=location)]
