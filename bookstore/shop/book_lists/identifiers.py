"""Parses ISBNs, barcodes and SKUs, and detects damage by spreadsheets. The parsers raise CellError."""

import re
from decimal import Decimal
from typing import Final

from stdnum import ean, isbn as isbn_numbers

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import Cell
from bookstore.shop.book_lists.problems import CellError
from utils.domain import spelling

ISBN_PREFIXES: Final = ("978", "979")

_EXPONENT: Final = re.compile(r"(\d)(?:[.,](\d+))?e\+?(\d{1,2})", re.IGNORECASE)
# A spreadsheet displays an ISBN as 9.78161E+12. If the column is then formatted as a number, the spreadsheet saves the
# rounded value 9781610000000.
_ROUNDED: Final = re.compile(r"97[89]\d{4}0{6}(?:[.,]0+)?")
_ROUNDED_SKU: Final = re.compile(r"\d[.,]\d+E\+\d\d")
# Matches the extra characters in an ISBN cell: an "ISBN" label, brackets, apostrophes, commas, and a final ".0" or
# "(pbk.)".
_DECORATION: Final = re.compile(r"isbn(-?1[03](?!\d))?:?|\.0+$|\([a-z. ]+\)$|[,'\[\]]", re.IGNORECASE)
_NO_ISBN: Final = re.compile(r"none|n\.?a\.?|(?:no|pre|ohne|keine|sans)[ -]?isbn", re.IGNORECASE)
_LOST_DIGITS: Final = "has lost its last digits in a spreadsheet: format the column as text, and enter the number again"


class NoIsbnError(CellError):
    """The barcode is not an ISBN. For example, it may be a UPC or an ASIN."""


def read_isbn(cell: Cell) -> str:
    """Returns the ISBN, or another EAN, as 13 digits."""
    if _NO_ISBN.fullmatch(texts.line(cell)):
        raise NoIsbnError("is not an ISBN")
    digits = _digits(cell)
    # Spreadsheets drop the leading zeros of an ISBN-10.
    return _validated(digits.zfill(10) if len(digits) >= 7 else digits)


def read_barcode(cell: Cell) -> str:
    """Returns an ISBN or another EAN as 13 digits.

    Raises CellError for a damaged ISBN, and NoIsbnError for any other invalid barcode.
    """
    digits = _digits(cell)
    try:
        return _validated(digits.zfill(10) if len(digits) == 9 else digits)
    except CellError:
        if digits.startswith(ISBN_PREFIXES):
            raise
        raise NoIsbnError("is not an ISBN") from None


def is_isbn(text: str) -> bool:
    """Returns whether the text is a valid ISBN or another EAN. A shorter number may have lost zeros, or be no code."""
    try:
        return len(text) >= 10 and bool(read_barcode(text))
    except CellError:
        return False


def read_sku(cell: Cell) -> str:
    sku = texts.line(cell)
    if _ROUNDED_SKU.fullmatch(sku):
        raise CellError(_LOST_DIGITS)
    # Shopify puts an apostrophe before a number, so that spreadsheets treat the number as text.
    return sku[1:] if sku.startswith("'") and sku[1:].isdecimal() else sku


def _digits(cell: Cell) -> str:
    text = spelling.code(texts.line(cell))
    if found := _EXPONENT.fullmatch(text):
        # Count the digits, because one rounded number in ten has a valid check digit by chance. Scientific notation may
        # omit only a final 0.
        if len(found[2] or "") < min(int(found[3]), 11):
            raise CellError(_LOST_DIGITS)
        text = texts.plain(Decimal(text.replace(",", ".")))
    if _ROUNDED.fullmatch(text):
        raise CellError(_LOST_DIGITS)
    digits = text if text.isdecimal() else spelling.compact(_DECORATION.sub("", text)).upper()
    # Programs that need a number write zeros for a book without one. Thirteen zeros even have a valid check digit.
    if set(digits) == {"0"}:
        raise NoIsbnError("is not an ISBN")
    # A GTIN-14 is an EAN with a leading zero.
    return digits.removeprefix("0") if len(digits) == 14 else digits


def _validated(digits: str) -> str:
    if len(digits) == 13 and digits.isdecimal() and ean.calc_check_digit(digits[:12]) == digits[12]:
        return digits
    if len(digits) == 10 and digits.strip("0") and isbn_numbers.is_valid(digits):
        return str(isbn_numbers.to_isbn13(digits))
    raise CellError("is not a valid ISBN: look for a wrong digit")
