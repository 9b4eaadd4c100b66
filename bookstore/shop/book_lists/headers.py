"""Finds the table of books in a file, and its header row if it has one."""

import re
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import FileTable, Row
from bookstore.shop.book_lists.columns import (
    COLUMNS_MAX,
    Header,
    filled_columns,
    find_heading,
    isbn_columns,
    layout_columns,
)
from bookstore.shop.book_lists.headings import meaning_of
from bookstore.shop.book_lists.identifiers import is_isbn
from bookstore.shop.book_lists.layouts import IDENTIFIERS, TITLE_PARTS, field_of, find_layout
from bookstore.shop.book_lists.texts import shown
from utils.domain import spelling

# The header may not be the first row, because a title or notes can come before it.
ROWS_SEARCHED: Final = 30
_HEADING_LENGTH_MAX: Final = 120
# Matches an amount or a code, even a damaged ISBN. A year or a date may be a heading.
_NUMBER: Final = re.compile(r"(?!(19|20)\d\d\b|\d\d?[./]\d\d?[./]\d)[^\w#]{0,2}\d[\d.,+ EX-]*\W{0,2}|.*\d{10}.*")


class _Candidate(NamedTuple):
    """A table, with what `likely_header` says about it."""

    table: FileTable
    score: int
    width: int
    header_index: int
    headings: list[str]


def locate_table(
    tables: Sequence[FileTable], sheet: str | None, chosen: Mapping[str, str], defaults: Mapping[str, str]
) -> tuple[FileTable, int, list[str]]:
    """Returns the table that contains the books, the number of its header row, and its headings."""
    if sheet is not None:
        tables = [table for table in tables if table.name.casefold() == sheet.casefold()]
        if not tables:
            raise InvalidInputError(f"there is no sheet {sheet!r}")

    candidates = []
    failure = None
    for table in tables:
        try:
            (score, width), header_index, headings = likely_header(table, chosen)
            candidates.append(_Candidate(table, score, width, header_index, headings))
        except InvalidInputError as error:
            failure = error

    shortlist = _shortlist(candidates, has_choices=bool(defaults) or any(chosen.values()))
    if not shortlist:
        raise failure or InvalidInputError("no header row found: the file is empty")
    best = max(shortlist, key=lambda each: (each.score, each.width))
    if failure and not best.score and best.width == 1:
        # One meaningless column suggests a wrong separator, so the table that failed was probably the right one.
        raise failure
    if best.table.name and len(shortlist) > 1:
        names = ", ".join(each.table.name for each in shortlist)
        raise InvalidInputError(f"several sheets have books ({names}): choose one", argument="sheet")
    return best.table, best.header_index + 1, _real_headings(best)


def _shortlist(candidates: Sequence[_Candidate], *, has_choices: bool) -> list[_Candidate]:
    """Returns the tables with a convincing header, or else those with any sign of books, or else those with cells."""
    # Two known headings are convincing. One is enough if the user has supplied another field.
    convincing_score = 2 if has_choices else 4
    for score in (convincing_score, 1, 0):
        shortlist = [each for each in candidates if (each.score, each.width) >= (score, 1)]
        if shortlist:
            return shortlist
    return []


def _real_headings(candidate: _Candidate) -> list[str]:
    """Blanks the thousands of headings that a spreadsheet generates if a table reaches its last column."""
    if len(candidate.headings) <= COLUMNS_MAX:
        return candidate.headings
    body = candidate.table.rows[candidate.header_index + 1 :]
    kept = {*range(COLUMNS_MAX), *filled_columns(body)}
    return [heading if index in kept else "" for index, heading in enumerate(candidate.headings)]


def likely_header(table: FileTable, chosen: Mapping[str, str] = {}) -> tuple[tuple[int, int], int, list[str]]:
    """Returns the score, the index and the headings of the row that looks most like a header, even an unusable one.

    If the table has no header, the headings are empty, and the index is that of the row before the first book. The
    score is 2 for each known heading or else 1 for a column of ISBNs, and then the table's width.
    """
    whole = [_headings(row) for row in table.rows[:ROWS_SEARCHED]] or [[]]
    rows = [row[:COLUMNS_MAX] for row in whole]
    # A position such as "#1" fits every row, so it cannot show which one is the header.
    named = {field: name for field, name in chosen.items() if not re.fullmatch(r"#\d+", name)}
    has_isbn = [any(map(is_isbn, row)) for row in rows]
    is_data = [found or any(map(_NUMBER.fullmatch, row)) for row, found in zip(rows, has_isbn, strict=True)]
    fields = [set() if found else _fields(row, named) for row, found in zip(rows, has_isbn, strict=True)]
    known = []
    for index, row_fields in enumerate(fields):
        # Among the books, a single known word such as "Book" is just a value.
        is_among_books = is_data[index] or any(has_isbn[:index])
        is_plausible = len(row_fields) > 1 or named or not is_among_books
        known.append(len(row_fields) if is_plausible and row_fields & IDENTIFIERS else 0)
    widths = [sum(map(bool, row)) for row in rows]
    if any(known):
        index = known.index(max(known))
        return (2 * known[index], widths[index]), index, whole[index]
    # A line with few cells is a title or a note.
    starts = [index for index, width in enumerate(widths) if is_data[index] or 2 * width > max(widths)] or [0]
    index = max(starts, key=lambda at: not is_data[at] and len(fields[at]) > 1)
    headings = whole[index]
    if is_data[index]:
        index -= 1
        headings = [""] * max(map(len, whole))
    isbns = isbn_columns(Header(0, headings, {}).unused(), rows[index + 1 :])
    return (int(bool(isbns)), max(widths)), index, headings


def _headings(row: Row) -> list[str]:
    lines = (cell != "" and spelling.line(str(cell)[:_HEADING_LENGTH_MAX]) for cell in row)
    return [shown(line, _HEADING_LENGTH_MAX) if line else "" for line in lines]


def _fields(headings: Sequence[str], chosen: Mapping[str, str]) -> set[str]:
    """Returns the fields that the row would provide if it were the header.

    The result is empty if the row lacks a heading that the user chose.
    """
    if any(name and find_heading(headings, name) is None for name in chosen.values()):
        return set()
    roles = {meaning.role for heading in headings if (meaning := meaning_of(heading))}
    roles.update(layout_columns(find_layout(headings), headings))
    return set(map(field_of, roles.difference(TITLE_PARTS))) | {field for field, name in chosen.items() if name}
