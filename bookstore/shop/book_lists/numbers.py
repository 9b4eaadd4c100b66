"""Parses numbers in the formats of different locales, and rejects ambiguous ones."""

import re
from collections.abc import Iterable
from decimal import Decimal
from typing import Final, Literal

from bookstore.shop.book_lists.cells import Cell
from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency
from bookstore.shop.book_lists.problems import CellError
from utils.domain import spelling

DecimalMark = Literal[".", ","]

_SIMPLE: Final = re.compile(r"[0-9]+(\.[0-9]{1,2})?")
# Matches the dashes that stand for zero cents in "12,-" and "12.--".
_NO_CENTS: Final = re.compile(r"(?<=\d[.,])-+$")
_PLAIN: Final = re.compile(r"[+-]?\d+")
_EXPONENT: Final = re.compile(r"[+-]?\d+([.,]\d+)?e[+-]?\d{1,2}", re.IGNORECASE)
_GROUPED: Final = re.compile(r"[+-]?(?!0)\d{1,3}(?:([.,])\d{3})(?:\1\d{3})*")
_DECIMAL: Final = re.compile(r"[+-]?(\d+|\d{1,3}(?:([.,])\d{3})(?:\2\d{3})*)?([.,])(\d+)")
# Matches a space or apostrophe used as a thousands separator, as in 1 234 or 1'234.
_THOUSANDS_GAP: Final = re.compile(r"(?<=\d)[ '](?=\d{3}(?!\d))")


def decimal_mark(cells: Iterable[Cell]) -> DecimalMark | None:
    """Returns the decimal separator that the cells use, or None if they have none or are inconsistent."""
    marks = {_mark_of(_digits(cell)) for cell in set(cells) if isinstance(cell, str)} - {None}
    return marks.pop() if len(marks) == 1 else None


def read_number(cell: Cell, mark: DecimalMark | None) -> Decimal:
    """`mark` is the file's decimal separator, if known. Raises CellError."""
    if isinstance(cell, Decimal) and cell.is_finite():
        return cell
    if isinstance(cell, str) and _SIMPLE.fullmatch(cell):
        return Decimal(cell)
    if currency := foreign_currency(str(cell)):
        raise CellError(f"is in {currency}, and the shop's prices are in {shop_currency().name}")
    text = _digits(str(cell))
    if _PLAIN.fullmatch(text):
        return Decimal(text)
    if _EXPONENT.fullmatch(text):
        return Decimal(text.replace(",", "."))
    if grouped := _GROUPED.fullmatch(text):
        separator = grouped[1]
        if text.count(separator) > 1 or (mark is not None and mark != separator):
            return Decimal(text.replace(separator, ""))
        if mark is None:
            whole = text.replace(separator, "")
            raise CellError(f"is ambiguous: write {whole} without a separator, or use two decimals")
    found = _DECIMAL.fullmatch(text)
    if found is None or found[2] == found[3]:
        raise CellError("is not a number")
    whole, decimals = text[: found.start(3)], found[4]
    return Decimal(f"{re.sub('[.,]', '', whole) or 0}.{decimals}")


def read_price(cell: Cell, mark: DecimalMark | None) -> Decimal:
    """Like `read_number`, but the currency's decimals can settle what 1,200 or 1.200 means. Raises CellError."""
    currency = shop_currency()
    if currency.decimals != 2 and isinstance(cell, str) and (grouped := _GROUPED.fullmatch(_digits(cell))):
        separator = grouped[1]
        if not currency.decimals:
            # The separator groups thousands. If other cells use it for decimals, the number stays ambiguous.
            mark = None if mark == separator else "," if separator == "." else "."
        elif currency.shows_three_decimals and mark is None:
            if grouped[0].count(",") == 1:
                raise CellError("is ambiguous: write it with a decimal point, and without a thousands separator")
            mark = "."
    return read_number(cell, mark)


def _digits(text: str) -> str:
    number = shop_currency().affix.sub("", spelling.code(text))
    return _NO_CENTS.sub("00", _THOUSANDS_GAP.sub("", number).strip())


def _mark_of(text: str) -> DecimalMark | None:
    if grouped := _GROUPED.fullmatch(text):
        # In 1.234.567 the point must be a thousands separator, whereas 1.234 is ambiguous.
        if text.count(grouped[1]) == 1:
            return None
        return "," if grouped[1] == "." else "."
    if (found := _DECIMAL.fullmatch(text)) and found[2] != found[3]:
        return "." if found[3] == "." else ","
    return None
