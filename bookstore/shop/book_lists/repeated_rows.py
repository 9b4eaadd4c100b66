"""Adds up the rows that are about the same item, or rejects them if their sum would be a guess."""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.book_row import BookRow
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.problems import Notes, RowProblem
from utils.domain.order import QUANTITY_MAX


class RepeatedRow(msgspec.Struct, frozen=True, gc=False):
    """One of the rows that differ only in their quantity and their place."""

    book: BookRow
    place: str
    is_valid: bool


def added_up(
    parts: Sequence[RepeatedRow], is_delivery: bool, notes: Notes, problems: list[RowProblem]
) -> list[BookRow]:
    """Merges the rows of one item, such as two scans of an ISBN, or its stock on two shelves. Adds to `problems`."""
    books = [part.book for part in parts if part.is_valid]
    if len(parts) == 1 or not books:
        return books
    first = books[0]
    has_totals = any(book.copies is not None for book in books)
    has_deliveries = any(book.copies_added is not None for book in books)
    if has_totals and has_deliveries:
        return books

    if not has_deliveries:
        if len(books) < len(parts) and not is_delivery:
            notes.add(first.row, "the row is left out, because another row of the same book has a problem")
            return []
        if _may_count_twice(parts, books):
            if _is_plain_repeat(books):
                # The comparison with the catalogue takes the first of these rows.
                return books
            advice = "is one of several totals for the same book: add them up in one row"
            problems += (RowProblem(book.row, "", advice) for book in books)
            return []

    total = _sum_of(books)
    if (total.copies or 0) > QUANTITY_MAX:
        problems.append(RowProblem(books[-1].row, "", f"brings the stock to more than {QUANTITY_MAX:,} copies"))
        return []
    for book in books[1:]:
        notes.add(book.row, f"the copies are added to the same book in row {first.row}", kind="added up")
    return [total]


def _may_count_twice(parts: Sequence[RepeatedRow], books: Sequence[BookRow]) -> bool:
    """Whether two totals are for the same place, so that they may be about the same copies."""
    has_row_per_copy = all(book.copies == 1 and "copies" in book.defaulted for book in books)
    places = {part.place for part in parts}
    return len(places) < len(parts) and not has_row_per_copy


def _is_plain_repeat(books: Sequence[BookRow]) -> bool:
    """Whether one of the rows alone gives the right stock. In a stocktake, two equal counts may be of two piles."""
    if books[0].for_sale is False:
        return True
    totals = [book for book in books if book.copies is not None]
    totals_agree = len({book.copies for book in totals}) <= 1
    is_stocktake = any(book.counts is Counts.ON_HAND for book in totals)
    return totals_agree and not is_stocktake


def _sum_of(books: Sequence[BookRow]) -> BookRow:
    totals = [book.copies for book in books if book.copies is not None]
    deliveries = [book.copies_added for book in books if book.copies_added is not None]
    meanings = {book.counts for book in books if book.copies is not None}
    location = ", ".join(dict.fromkeys(book.location for book in books if book.location))
    if len(location) > texts.LENGTHS_MAX["location"]:
        location = books[0].location
    return replace(
        books[0],
        copies=sum(totals) if totals else None,
        copies_added=sum(deliveries) if deliveries else None,
        counts=meanings.pop() if len(meanings) == 1 else None,
        location=location,
    )
