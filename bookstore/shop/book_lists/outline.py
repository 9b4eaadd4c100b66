"""Shows the sheets and columns of a file, with their values and meanings, even if the file was refused."""

import contextlib
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import FileTables, Row
from bookstore.shop.book_lists.choices import QUANTITIES, Choices
from bookstore.shop.book_lists.columns import (
    COLUMNS_MAX,
    VALUES_MAX,
    Column,
    Header,
    filled_columns,
    selector,
    system_columns,
    values_of,
)
from bookstore.shop.book_lists.count_columns import counts_of
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.headers import ROWS_SEARCHED, likely_header
from bookstore.shop.book_lists.layouts import QUALIFYING, field_of
from bookstore.shop.book_lists.remarks import hint_examples, hints_in, is_for_remarks, is_withdrawing, may_withdraw

# These roles belong to a field, but do not hold its value.
_HELPERS: Final = ("tracker", "barcode_kind", "sale_starts", "sale_ends", *QUALIFYING)


class OutlineColumn(msgspec.Struct, frozen=True):
    """`name` selects the column in `imports.read_list`. `example` has its first values, with " · " between them."""

    name: str
    heading: str
    example: str
    # The field or other role that the column is read as, or "values" if its values have meanings. It is "" if the
    # column is not read, and None if the file is refused.
    field: str | None = None
    # The distinct values, with "" for an empty cell. They are cut off after VALUES_MAX + 1 values.
    values: tuple[str, ...] = ()
    # True if the column has data, or a value, whose meaning nobody has stated.
    is_open: bool = False
    # The values that an earlier answer about this column did not cover.
    new_values: tuple[str, ...] = ()
    # For an open column, the values that may mean "not for sale" or "used". Of many, there is one of each kind.
    doubtful_values: tuple[str, ...] = ()

    @property
    def has_few_values(self) -> bool:
        return len(self.values) <= VALUES_MAX

    @property
    def may_matter(self) -> bool:
        """Whether an open column is read in part, or has a value with a word such as "sold" or "reserved"."""
        return bool(self.field) or any(map(may_withdraw, self.doubtful_values))

    @property
    def listing(self) -> str:
        """All distinct values, or the first few of many and the doubtful ones."""
        if self.has_few_values:
            return _joined(self.values)
        doubtful = " · ".join(self.doubtful_values)
        return f"{_joined(self.values[:5])} and many more" + (doubtful and f", including {doubtful}")

    @property
    def news(self) -> str:
        return f"New since your last answer: {_joined(self.new_values)}" if self.new_values else ""

    def chosen_as(self, meaning: str, others: Iterable["OutlineColumn"]) -> Choices:
        """`meaning` is a field, or one of Counts. Any of the `others` that has this field so far is ignored."""
        counts = Counts(meaning) if meaning in list(Counts) else None
        if counts and (stated := counts_of(self.heading)) and stated != counts:
            raise InvalidInputError(f"“{self.heading}” means {stated.phrase}: correct that header if it is wrong")
        field = "copies" if counts else meaning
        # Ignoring another status could put a withdrawn book on sale.
        rivals = QUANTITIES if field in QUANTITIES else {field} - {"status"}
        ignored = tuple(each.name for each in others if each.field in rivals)
        return Choices(columns={field: self.name}, ignored=ignored, counts=counts)


class Outline(msgspec.Struct, frozen=True):
    sheets: Sequence[str] = ()
    columns: Sequence[OutlineColumn] = ()


def outline_of(tables: FileTables, sheet: str | None) -> Outline:
    """The columns are those of `sheet`, or else of the table that looks most like a list of books."""
    found = []
    for table in tables.tables:
        # A text file has a table for each possible separator, and most of those may be unreadable.
        with contextlib.suppress(InvalidInputError):
            if sheet is None or table.name.casefold() == sheet.casefold():
                score, index, headings = likely_header(table)
                found.append((score, headings, table.rows[index + 1 : ROWS_SEARCHED]))
    _, headings, body = max(found, key=lambda each: each[0], default=((0, 0), [], []))
    columns = describe(Header(0, headings[:COLUMNS_MAX], {}), body)
    return Outline([table.name for table in tables.tables if table.name], columns)


def describe(header: Header, body: Sequence[Row], unseen: Mapping[str, Sequence[str]] = {}) -> list[OutlineColumn]:
    """Returns the columns that are read or have data. `unseen` has the new values of columns that were ignored."""
    fields = _fields_by_index(header)
    filled = {index for index in filled_columns(body) if index < len(header.headings)}
    of_system = system_columns(header.layout, header.headings)
    described = []
    for index in sorted(filled.union(fields)):
        values = _distinct(index, body)
        if any(values) or index in fields:
            column = _describe_column(header, body, index, values, field=fields.get(index, ""), unseen=unseen)
            if index in of_system and not column.may_matter:
                column = replace(column, is_open=False, new_values=(), doubtful_values=())
            described.append(column)
    return described


def _fields_by_index(header: Header) -> dict[int, str]:
    """Returns `OutlineColumn.field` for each column that is read. If a column has several roles, the first counts."""
    fields = {column.index: "values" for column in header.values}
    for role, columns in header.columns.items():
        field = role if role in _HELPERS else field_of(role)
        for column in columns:
            fields.setdefault(column.index, field)
    return fields


def _describe_column(
    header: Header,
    body: Sequence[Row],
    index: int,
    values: tuple[str, ...],
    *,
    field: str,
    unseen: Mapping[str, Sequence[str]],
) -> OutlineColumn:
    heading = header.headings[index]
    name = selector(header.headings, index)
    column = Column(index, heading or f"#{index + 1}")
    if _has_unread_remarks(header, column, body):
        field = ""

    if column in header.values:
        meanings = header.values[column]
        new_values = tuple(value for value in values if value not in meanings)
        is_open = bool(new_values) or len(values) > VALUES_MAX
    else:
        new_values = tuple(unseen.get(name, ()))
        is_open = not field and column not in header.ignored

    examples = [value for value in values if value][:3]
    return OutlineColumn(
        name=name,
        heading=heading,
        example=_joined(examples),
        field=field if header.columns else None,
        values=values,
        is_open=is_open,
        new_values=new_values[:VALUES_MAX] if is_open else (),
        doubtful_values=_doubtful_values(column, values, body) if is_open else (),
    )


def _has_unread_remarks(header: Header, column: Column, body: Sequence[Row]) -> bool:
    """One "sold" among notes does not say what the other notes mean."""
    if column in header.ignored or column not in header.columns.get("remarks", ()):
        return False
    return is_for_remarks(column.name) and not all(map(is_withdrawing, values_of(column, body)))


def _doubtful_values(column: Column, values: Sequence[str], body: Sequence[Row]) -> tuple[str, ...]:
    if len(values) <= VALUES_MAX:
        return tuple(filter(hints_in, values))
    examples = dict.fromkeys(hint_examples(values_of(column, body)).values())
    return tuple(texts.shown(example, len(example)) for example in examples)


def _distinct(index: int, body: Sequence[Row]) -> tuple[str, ...]:
    values: dict[str, None] = {}
    for cell in dict.fromkeys(row[index] if index < len(row) else "" for row in body):
        values[texts.shown(cell)] = None
        if len(values) > VALUES_MAX:
            break
    return tuple(values)


def _joined(values: Iterable[str]) -> str:
    return " · ".join(texts.shown(value, 30) or "(empty)" for value in values)
