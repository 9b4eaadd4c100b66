"""Reads a record's price and number of copies, and whether the book is for sale."""

import contextlib
import datetime as dt
import functools
import re
import time
from decimal import ROUND_HALF_UP, Decimal
from typing import Final

import msgspec

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import Cell
from bookstore.shop.book_lists.columns import Header
from bookstore.shop.book_lists.count_columns import counts_of
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.currencies import shop_currency
from bookstore.shop.book_lists.headings import has_phrase, is_in_cents, words_of
from bookstore.shop.book_lists.layouts import DATA, status_of
from bookstore.shop.book_lists.numbers import DecimalMark, read_number, read_price
from bookstore.shop.book_lists.problems import CellError
from bookstore.shop.book_lists.records import Entry, RowRecord
from bookstore.shop.book_lists.remarks import is_withdrawing
from bookstore.shop.book_lists.shop_time import shop_today
from bookstore.shop.book_lists.value_meanings import NOT_FOR_SALE
from utils.domain.money import format_cents
from utils.domain.order import QUANTITY_MAX

PRICE_CENTS_MAX: Final = 1_000_000
# PRICE_CENTS_MAX applies to these currencies. In some others, an ordinary book costs millions.
_STRONG_CURRENCIES: Final = ("EUR", "GBP", "USD", "CHF")
_PRICE_MAX_IN_OTHERS: Final = 100_000_000

_UNIT: Final = re.compile(r"(?<=\d) ?(?:pcs?|copy|copies|stk|stück|tk)\.?\s*$", re.IGNORECASE)
# What "yes" and "no" mean in a column, depending on the column's role.
_FLAGS: Final = {
    "status": {"yes": "for sale", "no": "not for sale"},
    "withdrawn": {"yes": "not for sale"},
    "in_stock": {"yes": "in stock", "no": "out of stock"},
}
# Some sellers overwrite these attributes with "sold".
_MAY_HOLD_STATUS: Final = {"location": "a shelf", "condition": "a condition"}


class Offer(msgspec.Struct, frozen=True, gc=False):
    """The fields have the same meanings as in BookRow."""

    price_cents: int | None
    copies: int | None
    copies_added: int | None
    copies_exported: int | None
    for_sale: bool | None
    counts: Counts | None = None
    copies_on_hand: int | None = None


class OfferReader:
    """Reads the offers of one table. It adds the problems of invalid cells to their record."""

    def __init__(self, header: Header, mark: DecimalMark | None, *, ignores_copies: bool = False) -> None:
        self._ignores_copies = ignores_copies
        self._mark = mark
        self._currency = shop_currency()
        self._unit = 10**self._currency.decimals
        is_strong = self._currency.code in _STRONG_CURRENCIES
        self._cents_max = PRICE_CENTS_MAX if is_strong else _PRICE_MAX_IN_OTHERS * self._unit
        self._is_foreign = header.layout.is_foreign
        self._has_tracker = "tracker" in header.columns
        prices = header.columns_of("price", "sale_price")
        self._in_cents = {column.index for column in prices if is_in_cents(column.name)}
        self._counts = {column.index: counts_of(column.name) for column in header.columns.get("copies", ())}
        self._today = shop_today()

    def read(self, record: RowRecord) -> Offer:
        if not record.is_strict:
            _move_stock_word(record)
        statuses = _statuses(record)

        earlier_problems = len(record.problems)
        price_cents = self._price_cents(record)
        copies = None if self._ignores_copies else self._copies(record, statuses.get("out of stock"))
        offer = Offer(
            price_cents=price_cents,
            copies=copies,
            copies_added=record.first("received", self._delivery),
            copies_exported=record.first("exported", self._count),
            copies_on_hand=record.first("on_hand", self._count),
            for_sale=_is_for_sale(statuses),
            counts=None if copies is None else self._meaning_of_copies(record),
        )
        _reject_conflicting_quantities(record, offer)

        withdrawn = statuses.get("not for sale")
        if withdrawn and not record.is_strict:
            # Drafts and sold books often lack a valid price or stock, and they need neither.
            del record.problems[earlier_problems:]
            record.remark(withdrawn, "means that the book is not for sale", "The shop will not offer the book")
        return offer

    def _meaning_of_copies(self, record: RowRecord) -> Counts | None:
        if "copies" not in record.cells:
            # The total comes from a status such as "sold out", which is about the available copies.
            return Counts.AVAILABLE
        column, _ = record.cells["copies"][0]
        return self._counts.get(column.index)

    def _price_cents(self, record: RowRecord) -> int | None:
        role = "sale_price" if "sale_price" in record.cells and self._is_sale_on(record) else "price"
        if role not in record.cells:
            return None
        if "currency" in record.cells and sum(record.each("currency", _own_currency)) < len(record.cells["currency"]):
            return None
        entry = record.cells[role][0]
        if role == "sale_price":
            record.remark(entry, "is a sale price", "The shop keeps that price until you change it")
        column, _ = entry
        factor = 1 if column.index in self._in_cents else self._unit
        return record.parse(entry, functools.partial(self._cents, factor=factor))

    def _is_sale_on(self, record: RowRecord) -> bool:
        starts = record.first("sale_starts", _date) or self._today
        ends = record.first("sale_ends", _date) or self._today
        if starts <= self._today <= ends:
            return True
        record.remark(record.cells["sale_price"][0], "is a sale price for other dates", "The regular price is used")
        return False

    def _cents(self, cell: Cell, factor: int) -> int:
        exact = read_price(cell, self._mark) * factor
        cents = int(exact.to_integral_value(ROUND_HALF_UP))
        # A workbook formula can yield 13.6395, displayed as 13.64, so numeric cells are rounded. A text cell is rounded
        # only to remove a floating-point error, as in 12.990000000000002.
        is_computed = isinstance(cell, Decimal) and factor > 1
        if abs(exact - cents) > Decimal("0.0001") and not is_computed:
            if factor > 1:
                raise CellError(f"has more than {'two' if factor == 100 else 'three'} decimals: round it")
            raise CellError(f"is not a whole number of {'cents' if self._unit > 1 else self._currency.name}")
        if not 1 <= cents <= self._cents_max:
            lowest = format_cents(1, self._currency.code)
            raise CellError(f"is not a price from {lowest} to {self._cents_max // self._unit:,}")
        return cents

    def _copies(self, record: RowRecord, out_of_stock: Entry | None) -> int | None:
        if self._is_foreign and _is_negative(record.text("copies")):
            record.remark(record.cells["copies"][0], "means that the book was oversold", "The stock is read as 0")
            return 0
        copies = record.first("copies", self._count)
        if copies == 0 and self._has_tracker and "tracker" not in record.cells:
            record.remark(record.cells["copies"][0], "is not a count, because stock is not tracked", "It is left out")
            return None
        if out_of_stock is None:
            return copies
        if copies:
            record.reject(out_of_stock, f"means out of stock, but the row has {copies:,} in stock: correct one of them")
        return None if "received" in record.cells else 0

    def _count(self, cell: Cell) -> int:
        if str(cell).strip(" '").startswith("+"):
            raise CellError("looks like a delivery: write the total in stock, or choose the column as received")
        return self._delivery(cell)

    def _delivery(self, cell: Cell) -> int:
        copies = read_number(_UNIT.sub("", cell) if isinstance(cell, str) else cell, self._mark)
        if copies != int(copies) or not 0 <= copies <= QUANTITY_MAX:
            raise CellError(f"is not a number of copies from 0 to {QUANTITY_MAX:,}")
        return int(copies)


def _move_stock_word(record: RowRecord) -> None:
    """Treats a word such as "in stock" in the column of copies as a status. Some lists count only some books."""
    text = record.text("copies")
    if text[:1].isalpha() and status_of(text) in ("in stock", "out of stock"):
        entry = record.cells.pop("copies")[0]
        record.cells.setdefault("in_stock", []).append(entry)


def _reject_conflicting_quantities(record: RowRecord, offer: Offer) -> None:
    has_count = offer.copies_on_hand is not None
    if has_count and offer.copies not in (None, offer.copies_exported):
        reason = "is a count, but the row's copies were edited too: change only one of the two cells"
        record.reject(record.cells["on_hand"][0], reason)
    has_total = has_count or offer.copies is not None
    if has_total and offer.copies_added is not None:
        reason = "is a delivery, but the row also has a total: choose the column of either copies or received"
        record.reject(record.cells["received"][0], reason)


def _is_negative(text: str) -> bool:
    number = text.lstrip("'")
    return number.startswith("-") and number[1:].isdecimal()


def _is_for_sale(statuses: dict[str, Entry]) -> bool | None:
    """Returns None if the row does not say."""
    if "not for sale" in statuses:
        return False
    return True if "for sale" in statuses else None


def _statuses(record: RowRecord) -> dict[str, Entry]:
    """Maps each status that the record mentions to the first cell that mentions it."""
    statuses = {NOT_FOR_SALE: record.cells[NOT_FOR_SALE][0]} if NOT_FOR_SALE in record.cells else {}
    for role, flags in _FLAGS.items():
        for entry in record.cells.get(role, ()):
            if status := record.parse(entry, _status):
                statuses.setdefault(flags.get(status, status), entry)
    if record.first("sold_on", texts.line) and status_of(record.text("sold_on")) != "no":
        statuses.setdefault("not for sale", record.cells["sold_on"][0])
    # Do not look for a status in an attribute that was entered in this shop.
    attributes = {} if record.is_strict or "id" in record.cells else _MAY_HOLD_STATUS
    for role in ("remarks", *attributes):
        for entry in record.cells.get(role, ()):
            if is_withdrawing(str(entry[1])):
                statuses.setdefault("not for sale", entry)
            elif role in attributes and has_phrase(words_of(str(entry[1])), DATA.withdrawing_remarks):
                record.remark(entry, "may mean that the book is not for sale", f"It is read only as {attributes[role]}")
    return statuses


def _status(cell: Cell) -> str:
    if status := status_of(texts.line(cell)):
        return status
    raise CellError('is not a known status: write "for sale" or "not for sale", or ignore the column (status="")')


def _own_currency(cell: Cell) -> bool:
    if shop_currency().pattern.sub("", texts.line(cell)).strip(" ()"):
        raise CellError(f"is not the shop's currency: convert the price to {shop_currency().name}")
    return True


def _date(cell: Cell) -> dt.date:
    day = re.split(r"[ T]", texts.line(cell))[0]
    # The order of the day and the month in 01/02/2030 depends on the country, so that form is refused.
    for form in ("%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y"):
        with contextlib.suppress(ValueError):
            return dt.date(*time.strptime(day, form)[:3])
    raise CellError("is not a clear date: write it as 2030-12-31")
