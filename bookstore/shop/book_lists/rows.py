"""Parses and validates the rows of a book list."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from typing import Final

import msgspec

from bookstore.shop.book_lists import attributes, texts
from bookstore.shop.book_lists.cells import ROWS_MAX, FileTable, FileTables, Row, is_empty
from bookstore.shop.book_lists.columns import Column, Header
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.currencies import shop_currency
from bookstore.shop.book_lists.headers import find_table
from bookstore.shop.book_lists.identifiers import read_isbn
from bookstore.shop.book_lists.layouts import FIELDS, field_of
from bookstore.shop.book_lists.numbers import decimal_mark
from bookstore.shop.book_lists.offers import OfferReader
from bookstore.shop.book_lists.problems import FieldsError, Notes, RowProblem
from bookstore.shop.book_lists.records import Record, RecordMaker
from bookstore.shop.book_lists.surroundings import check_surroundings
from bookstore.shop.book_lists.variants import Variants
from bookstore.shop.errors import InvalidInputError
from utils.catalogue.attributes import TEXT_FIELDS, AddedAttributes
from utils.domain import spelling
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import QUANTITY_MAX

__all__ = ["BookRow", "BookRows", "read_fields", "read_isbn", "read_rows"]

_IDENTIFIERS: Final = ("title", "isbn", "sku", "id")
_TOTALS: Final = frozenset({"total", "totals", "subtotal", "grandtotal", "sum", "summe", "gesamt", "kokku"})
# Matches two adjacent cells that may be the halves of a price such as 12,50 that was written without quotes.
_SPLIT_PRICE: Final = re.compile(r"\D{0,4}\d+(\.\d{3})*,\d\d\D{0,4}")


class BookRow(AddedAttributes, frozen=True):
    """One parsed row. A field is None or empty if the file has no value for it."""

    row: int
    title: str = ""
    author: str = ""
    isbn: str = ""
    price_cents: int | None = None
    copies: int | None = None
    year: int | None = None
    subjects: tuple[str, ...] = ()
    description: str = ""
    # The book's id, if the file is this shop's own export.
    book_id: str = ""
    sku: str = ""
    format: str = ""
    condition: str = ""
    publisher: str = ""
    language: str = ""
    location: str = ""
    # A change of stock, such as a delivery. A row has either this field or `copies`.
    copies_added: int | None = None
    # The book's stock when this shop exported the file.
    copies_exported: int | None = None
    # False for a status such as draft, sold or archived.
    for_sale: bool | None = None
    # The fields whose values come from defaults rather than from the file.
    defaulted: tuple[str, ...] = ()
    # What `copies` means, if the file says so.
    counts: Counts | None = None
    # The count in the On hand column of this shop's export. It takes the place of `copies`.
    copies_on_hand: int | None = None


class BookRows(msgspec.Struct, frozen=True):
    """`rows` holds the valid rows, and `problems` explains each rejected row."""

    rows: Sequence[BookRow]
    problems: Sequence[RowProblem]
    notes: Sequence[str]
    is_encoding_guessed: bool = False
    # For each field, the column or default that its values came from, as shown in the preview.
    sources: Mapping[str, str] = {}
    # The name of the recognised layout, such as "Shopify".
    layout: str = ""
    # The currency in which the prices were read.
    currency: str = CURRENCY_CODE


def read_rows(
    tables: FileTables, sheet: str | None = None, *, columns: Mapping[str, str] = {}, defaults: Mapping[str, str] = {}
) -> BookRows:
    """Parses the books in a file. Raises InvalidInputError if the file as a whole is unusable or unclear.

    `columns` maps a field to the header of its column, or to "" to ignore the field. `defaults` maps a field to the
    text to use for a missing column or an empty cell. The keys of both mappings are in `layouts.FIELDS`.
    """
    _check_fields(columns, FIELDS, "column")
    default_values = _default_values(defaults)
    table, header = find_table(tables.tables, sheet, columns, defaults)
    check_surroundings(table, header, tables.file_name, columns.keys())
    if len(table.rows) - header.row > ROWS_MAX:
        raise InvalidInputError(f"the file has more than {ROWS_MAX:,} rows: import it in parts")
    notes = Notes()
    body, problems = _body(table, header, notes)
    numeric = [column.index for role in ("price", "copies", "received") for column in header.columns.get(role, ())]
    mark = decimal_mark(row[index] for _, row in body for index in numeric if index < len(row))
    offers = OfferReader(header, mark, ignores_copies=columns.get("copies") == "")
    variants = Variants(header, RecordMaker(header, notes), columns.keys())
    rows = []
    books = ((record, _book(record, header, offers)) for record in variants.records(body))
    for record, book in _merged_places(books) if "place" in header.columns else books:
        if record.problems:
            problems += record.problems
        elif book.title or book.isbn or book.sku or book.book_id:
            rows.append(_with_defaults(book, default_values) if default_values else book)
        else:
            problems.append(RowProblem(book.row, "", "has no title, ISBN or SKU: add one, or delete the row"))
    return BookRows(
        _merged_deliveries(rows, notes),
        sorted(problems, key=lambda problem: problem.row),
        [*filter(None, [tables.warning]), *tables.notes, *_header_notes(header), *notes.summary()],
        bool(tables.warning),
        _sources(header, variants.sources, defaults),
        tables.layout or header.layout.name,
        shop_currency().code,
    )


def read_fields(fields: Mapping[str, object]) -> BookRow:
    """Parses one book from a form, given as text for each field name. Raises InvalidInputError for any flaw."""
    _check_fields(fields, FIELDS, "")
    header = Header(0, list(fields), {name: [Column(index, name)] for index, name in enumerate(fields)})
    record = RecordMaker(header, Notes(), is_strict=True).make(1, [str(text) for text in fields.values()])
    mark = decimal_mark(str(fields.get(name, "")) for name in ("price", "copies"))
    book = _book(record, header, OfferReader(header, mark))
    if record.problems:
        raise FieldsError({each.column: each.message for each in record.problems})
    return book


def _book(record: Record, header: Header, offers: OfferReader) -> BookRow:
    # Marketplaces allow longer titles than this shop does. Shorten those, so that their exports can be imported as is.
    title = attributes.title(record, may_shorten=header.layout.is_foreign)
    offer = offers.read(record)
    return BookRow(
        row=record.number,
        title=title,
        author=attributes.author(record),
        isbn=attributes.isbn(record),
        price_cents=offer.price_cents,
        copies=offer.copies,
        year=record.first("year", texts.year, is_optional=True),
        subjects=attributes.subjects(record),
        description=attributes.optional_text(record, "description"),
        book_id=attributes.identifier(record, "id"),
        sku=attributes.identifier(record, "sku"),
        **{name: attributes.optional_text(record, name) for name in TEXT_FIELDS if name in record.cells},
        copies_added=offer.copies_added,
        copies_exported=offer.copies_exported,
        for_sale=offer.for_sale,
        defaulted=(),
        counts=offer.counts,
        copies_on_hand=offer.copies_on_hand,
    )


def _check_fields(names: Iterable[str], valid: Sequence[str], argument: str) -> None:
    for name in names:
        if name not in valid:
            raise InvalidInputError(f"“{name}” is not one of the fields {', '.join(valid)}", argument=argument)


def _default_values(defaults: Mapping[str, str]) -> dict[str, object]:
    """Returns the parsed default values, keyed by the attribute names of BookRow."""
    _check_fields(defaults, [field for field in FIELDS if field not in _IDENTIFIERS], "default")
    try:
        book = read_fields(defaults)
    except InvalidInputError as error:
        raise InvalidInputError(f"a default is invalid: {error}", argument="default") from None
    values = msgspec.structs.asdict(book).items()
    return {name: value for name, value in values if name not in ("row", "counts") and _is_set(value)}


def _with_defaults(book: BookRow, values: Mapping[str, object]) -> BookRow:
    missing = {name: value for name, value in values.items() if not _is_set(getattr(book, name))}
    if (book.copies, book.copies_added, book.copies_on_hand) != (None, None, None):
        missing.pop("copies", None)
        missing.pop("copies_added", None)
    return msgspec.structs.replace(book, **missing, defaulted=tuple(sorted(missing)))


def _merged_places(books: Iterable[tuple[Record, BookRow]]) -> list[tuple[Record, BookRow]]:
    """Merges the rows that give one item's stock at different locations. A problem in one row rejects the item."""
    merged: dict[object, tuple[Record, BookRow]] = {}
    repeats: Counter[object] = Counter()
    for record, book in books:
        item = record.text("key"), book.sku, book.format, book.condition
        # Two rows for the same location are not added up.
        repeats[item, record.text("place")] += 1
        key = item, repeats[item, record.text("place")]
        first, total = merged.setdefault(key, (record, book))
        if first is record:
            continue
        first.problems += record.problems
        copies, added = _sum(total.copies, book.copies), _sum(total.copies_added, book.copies_added)
        if (copies or 0) > QUANTITY_MAX:
            first.problems.append(RowProblem(book.row, "", f"brings the stock to more than {QUANTITY_MAX:,} copies"))
        meanings = {each.counts for each in (total, book) if each.copies is not None}
        counts = meanings.pop() if len(meanings) == 1 else None
        merged[key] = first, msgspec.structs.replace(total, copies=copies, copies_added=added, counts=counts)
        places = f"“{record.text('place')}” is added to the stock at “{first.text('place')}”"
        record.notes.add(book.row, f"the stock at {places} in row {total.row}", kind=places)
    return list(merged.values())


def _sum(first: int | None, second: int | None) -> int | None:
    return first if second is None else (first or 0) + second


def _merged_deliveries(rows: Iterable[BookRow], notes: Notes) -> list[BookRow]:
    """Merges delivery rows that differ only in quantity, such as two scans of one ISBN, and sums the quantities."""
    merged: dict[BookRow | int, BookRow] = {}
    for row in rows:
        key = row.row if row.copies_added is None else msgspec.structs.replace(row, row=0, copies_added=0)
        if (first := merged.setdefault(key, row)) is not row:
            merged[key] = msgspec.structs.replace(first, copies_added=_sum(first.copies_added, row.copies_added))
            notes.add(row.row, f"the delivery is added to the same book in row {first.row}", kind="repeated delivery")
    return list(merged.values())


def _is_set(value: object) -> bool:
    return value not in (None, "", ())


def _body(table: FileTable, header: Header, notes: Notes) -> tuple[list[tuple[int, Row]], list[RowProblem]]:
    """Returns (row number, row) for each row that may be a book. Also returns a problem for each misaligned row."""
    body, problems = [], []
    header_cells = table.rows[header.row - 1]
    used = {column.index for columns in header.columns.values() for column in columns}
    named = 1 + max(index for index, heading in enumerate(header.headings) if heading or index in used)
    for number, row in enumerate(table.rows[header.row :], header.row + 1):
        if is_empty(row) or row == header_cells:
            continue
        if _is_total(row, header):
            notes.add(number, "the row looks like a total and is left out")
        elif len(row) > named and not table.name and _is_shifted(row, header, named):
            message = "has more cells than the header: put quotation marks around a value that contains the separator"
            problems.append(RowProblem(number, "", message))
        else:
            if len(row) > named and not is_empty(row[named:]):
                notes.add(number, "a cell to the right of the last header is not used")
            body.append((number, row))
    return body, problems


def _is_shifted(row: Row, header: Header, named: int) -> bool:
    """Returns whether an unquoted separator may have pushed cells past the last column that has a heading."""
    extra = row[len(header.headings) :]
    # An export's last cell is usually empty, so a shift shows only in the number of cells.
    if not is_empty(extra) or (extra and "on_hand" in header.columns):
        return True
    if len(row) <= len(header.headings) and is_empty(row[named:]):
        return False
    # The extra cells are empty or lie under an empty heading. That is harmless, unless the price was split in two.
    prices = (row[column.index : column.index + 2] for column in header.columns.get("price", ()))
    return any(_SPLIT_PRICE.fullmatch(",".join(map(str, two))) for two in prices)


def _is_total(row: Row, header: Header) -> bool:
    label = next((str(cell) for cell in row if not isinstance(cell, Decimal) and str(cell).strip()), "")
    if len(label) > 20 or spelling.key(label) not in _TOTALS:
        return False
    indexes = [
        column.index for role in ("author", "isbn", "barcode", "sku", "id") for column in header.columns.get(role, ())
    ]
    return is_empty(row[index] for index in indexes if index < len(row) and row[index] != label)


def _header_notes(header: Header) -> list[str]:
    used = {column.index for columns in header.columns.values() for column in columns}
    unused = [heading for index, heading in enumerate(header.headings) if heading and index not in used]
    notes = [f"These columns are not used: {', '.join(unused)}."] if unused else []
    notes += (
        f"The column “{each.name}” may say that a book is not for sale, but it is ignored." for each in header.overruled
    )
    if header.layout.is_foreign and "price" in header.columns and "currency" not in header.columns:
        notes.append(f"The file does not name its currency, so the prices are read as {shop_currency().name}.")
    return notes


def _sources(header: Header, options: Mapping[str, Iterable[str]], defaults: Mapping[str, str]) -> dict[str, str]:
    names: dict[str, list[str]] = {field: [] for field in (*FIELDS, "currency")}
    headings = [(role, column.name) for role, columns in header.columns.items() for column in columns]
    for role, heading in [*headings, *((role, heading) for role, each in options.items() for heading in each)]:
        names.get(field_of(role), []).append(heading)
    for field, text in defaults.items():
        names[field].append(f"default “{text}”")
    return {field: ", ".join(each) for field, each in names.items() if each}
