"""Finds the rows of a table that may be books, and leaves out empty rows, repeated headers and totals."""

import re
from collections.abc import Iterable
from decimal import Decimal
from typing import Final

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import FileTable, Row, is_empty
from bookstore.shop.book_lists.columns import Header
from bookstore.shop.book_lists.layouts import IDENTIFIERS, field_of, status_of
from bookstore.shop.book_lists.problems import Notes, RowProblem
from utils.domain import spelling

_TOTALS: Final = frozenset({"total", "totals", "subtotal", "grandtotal", "sum", "summe", "gesamt", "kokku"})
# Matches two adjacent cells that may be the halves of a price such as 12,50 that was written without quotes.
_SPLIT_PRICE: Final = re.compile(r"\D{0,4}\d+(\.\d{3})*,\d\d\D{0,4}")


def body_of(table: FileTable, header: Header, notes: Notes) -> tuple[list[tuple[int, Row]], list[RowProblem]]:
    """Returns (row number, row) for each row that may be a book. Also returns a problem for each misaligned row."""
    header_cells = table.rows[header.row - 1] if any(header.headings) else None
    identifiers = _identifier_indexes(header)
    width = _width(header)
    is_text_file = not table.name

    body = []
    problems = []
    for number, row in enumerate(table.rows[header.row :], start=header.row + 1):
        if is_empty(row) or row == header_cells or _is_unticked(row, identifiers):
            continue
        if _is_total(row, header):
            notes.add(number, "the row looks like a total and is left out")
            continue
        is_too_wide = len(row) > width
        if is_too_wide and is_text_file and _is_shifted(row, header, width):
            message = "has more cells than the header: put quotation marks around a value that contains the separator"
            problems.append(RowProblem(number, "", message))
            continue
        if is_too_wide and not is_empty(row[width:]):
            notes.add(number, "a cell to the right of the last header is not used")
        body.append((number, row))
    return body, problems


def _identifier_indexes(header: Header) -> list[int]:
    roles = [role for role in header.columns if field_of(role) in IDENTIFIERS]
    return [column.index for column in header.columns_of(*roles)]


def _width(header: Header) -> int:
    """Returns the number of columns up to the last one that has a heading or a role."""
    with_role = {column.index for column in header.columns_of(*header.columns)}
    indexes = [index for index, heading in enumerate(header.headings) if heading or index in with_role]
    return max(indexes, default=0) + 1


def _is_unticked(row: Row, identifiers: Iterable[int]) -> bool:
    """A spreadsheet saves an unticked checkbox as FALSE, also in a row without a book."""
    if not is_empty(row[index] for index in identifiers if index < len(row)):
        return False
    return all(status_of(texts.plain(cell)) == "no" for cell in row if not is_empty([cell]))


def _is_shifted(row: Row, header: Header, width: int) -> bool:
    """Returns whether an unquoted separator may have pushed cells past the last column that has a heading."""
    extra = row[len(header.headings) :]
    # An export's last cell is usually empty, so a shift shows only in the number of cells.
    if not is_empty(extra) or (extra and "on_hand" in header.columns):
        return True
    if len(row) <= len(header.headings) and is_empty(row[width:]):
        return False
    # The extra cells are empty or lie under an empty heading. That is harmless, unless the price was split in two.
    prices = (row[column.index : column.index + 2] for column in header.columns.get("price", ()))
    return any(_SPLIT_PRICE.fullmatch(",".join(map(str, two))) for two in prices)


def _is_total(row: Row, header: Header) -> bool:
    label = next((str(cell) for cell in row if not isinstance(cell, Decimal) and str(cell).strip()), "")
    if len(label) > 20 or spelling.key(label) not in _TOTALS:
        return False
    indexes = [column.index for column in header.columns_of("author", "isbn", "barcode", "sku", "id")]
    return is_empty(row[index] for index in indexes if index < len(row) and row[index] != label)
