"""Parses and validates the rows of a book list."""

import contextlib
import datetime as dt
import re
from collections.abc import Callable, Mapping, Sequence
from decimal import ROUND_HALF_UP, Decimal
from typing import Final, TypeVar

import msgspec
from stdnum import ean, isbn as isbn_numbers
from stdnum.exceptions import ValidationError

from bookstore.shop.book_lists.headers import Column, Header, find_table
from bookstore.shop.book_lists.numbers import DecimalMark, decimal_mark, read_number
from bookstore.shop.book_lists.problems import CellError, RowProblem
from bookstore.shop.book_lists.tables import ROWS_MAX, Cell, FileTables, Row, is_empty
from bookstore.shop.errors import InvalidInputError
from utils.domain import spelling
from utils.domain.order import QUANTITY_MAX, TITLE_LENGTH_MAX

PRICE_CENTS_MAX: Final = 1_000_000
SUBJECTS_MAX: Final = 8
SUBJECT_LENGTH_MAX: Final = 60
DESCRIPTION_LENGTH_MAX: Final = 2_000

_T = TypeVar("_T")

_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")
# Excel saves letters that the file's encoding lacks as question marks: "Stanis?aw", or "????? ? ???".
_LOST_LETTER: Final = re.compile(r"(.?)\?([^\W\d_])")
_LOST_WORDS: Final = re.compile(r"\?[? ]*\?")
# Wrongly decoded text is repaired only if the result is Western text. This keeps a correct "CAFÉ’S" unchanged.
_WESTERN_TEXT: Final = re.compile(r"[\x00-\x7f\xa0-\xff\u2010-\u20ac]*")
_YEAR: Final = re.compile(r"(?<!\d)(1\d{3}|20\d\d)(?!\d)")
_ANCIENT: Final = re.compile(r"(-?)(\d{1,4})(?:\.0+)?\s*(bce?)?", re.IGNORECASE)
_BETWEEN_AUTHORS: Final = re.compile(r"\s*(?:[;|\n]|\s&\s)\s*")
_BETWEEN_SUBJECTS: Final = re.compile(r"\s*[;|,\n>]\s*")
# Matches a year that a spreadsheet formatted with a thousands separator, such as 1,862.
_GROUPED_YEAR: Final = re.compile(r"([12])[.,' ](\d{3})")
# These texts mean "no value", but only in optional fields. Elsewhere "?" can be a title, and "-" can mean 0 copies.
_PLACEHOLDERS: Final = frozenset({"-", "--", "–", "—", "?", "n/a", "#n/a", "nan", "null"})
_OPTIONAL: Final = ("author", "isbn", "year", "subjects", "description")
_TOTALS: Final = frozenset({"total", "totals", "subtotal", "grandtotal", "sum", "summe", "kokku"})
# CSV exports put an apostrophe before text that looks like a formula. See files.py.
_ESCAPED_FORMULA: Final = re.compile(r"'+[=+\-@]")


class BookRow(msgspec.Struct, frozen=True):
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
    # The id from this shop's own export.
    book_id: str = ""
    sku: str = ""
    format: str = ""
    condition: str = ""
    publisher: str = ""
    language: str = ""
    location: str = ""
    # A change of stock, such as a delivery. A row has either this field or `copies`.
    copies_added: int | None = None
    # The stock at the time of this shop's own export.
    copies_exported: int | None = None
    # False for a status such as draft, sold or archived.
    for_sale: bool | None = None


class BookRows(msgspec.Struct, frozen=True):
    """`rows` holds the valid rows, and `problems` explains each rejected row."""

    rows: Sequence[BookRow]
    problems: Sequence[RowProblem]
    notes: Sequence[str]
    is_encoding_guessed: bool = False
    # For each field, the column or default value that it was read from, as the preview shows it.
    sources: Mapping[str, str] = {}
    # The name of the recognised layout, such as "Shopify".
    layout: str = ""


def read_rows(
    tables: FileTables, sheet: str | None = None, *, columns: Mapping[str, str] = {}, defaults: Mapping[str, str] = {}
) -> BookRows:
    """`columns` maps a field to the header to use, and `defaults` maps a field to the text for its empty cells."""
    table, header = find_table(tables.tables, sheet)
    if len(table.rows) - header.row > ROWS_MAX:
        raise InvalidInputError(f"the file has more than {ROWS_MAX:,} rows: import it in parts")
    notes = [tables.warning] if tables.warning else []
    if header.unused:
        notes.append(f"These columns are not used: {', '.join(header.unused)}.")
    below = [(number, row) for number, row in enumerate(table.rows, 1) if number > header.row and not is_empty(row)]
    numbers = [column for field in ("price", "copies") for column in header.columns.get(field, ())]
    reader = _RowReader(header, decimal_mark(_cell(row, column) for _, row in below for column in numbers))
    rows = []
    for number, row in below:
        if reader.is_total(row):
            notes.append(f"Row {number} looks like a total and is left out.")
        elif (book := reader.read(number, row)) is not None:
            rows.append(book)
    return BookRows(rows, reader.problems, notes + reader.notes, bool(tables.warning))


def read_fields(fields: Mapping[str, object]) -> BookRow:
    """Parses one book from text by field name, as entered in a form. Raises InvalidInputError."""
    header = Header(0, {name: [Column(index, name)] for index, name in enumerate(fields)}, [])
    reader = _RowReader(header, decimal_mark(str(fields.get(name, "")) for name in ("price", "copies")))
    if (book := reader.read(1, [str(text) for text in fields.values()])) is None:
        raise InvalidInputError("; ".join(f"{each.column or 'book'}: {each.message}" for each in reader.problems))
    return book


class _RowReader:
    def __init__(self, header: Header, mark: DecimalMark | None) -> None:
        self._columns = header.columns
        self._mark = mark
        self.problems: list[RowProblem] = []
        self.notes: list[str] = []
        self._has_garbled = False

    def is_total(self, row: Row) -> bool:
        texts = [str(cell).strip() for cell in row if not isinstance(cell, Decimal) and str(cell).strip()]
        authors = (str(_cell(row, column)).strip() for column in self._columns.get("author", ()))
        return bool(texts) and spelling.key(texts[0]) in _TOTALS and not any(authors)

    def read(self, number: int, row: Row) -> BookRow | None:
        """Returns None if the row is invalid, and records why in `problems`."""
        problems = len(self.problems)
        book = BookRow(
            row=number,
            title=self._value(number, row, "title", _title) or "",
            author=", ".join(self._values(number, row, "author", _author)),
            isbn=self._isbn(number, row),
            price_cents=self._price_cents(number, row),
            copies=self._value(number, row, "copies", self._copies),
            year=self._value(number, row, "year", _year),
            subjects=self._value(number, row, "subjects", _subjects) or (),
            description=self._value(number, row, "description", _line) or "",
            book_id=self._value(number, row, "id", _line) or "",
            sku=self._value(number, row, "sku", _line) or "",
            format=self._value(number, row, "format", _line) or "",
            condition=self._value(number, row, "condition", _line) or "",
            publisher=self._value(number, row, "publisher", _line) or "",
            language=self._value(number, row, "language", _line) or "",
            location=self._value(number, row, "location", _line) or "",
            copies_added=self._value(number, row, "received", self._copies),
        )
        if not book.title and not book.isbn and len(self.problems) == problems:
            self.problems.append(RowProblem(number, "", "has neither a title nor an ISBN: add one, or delete the row"))
        if len(book.description) > DESCRIPTION_LENGTH_MAX:
            self.notes.append(f"Row {number}: the description is truncated to {DESCRIPTION_LENGTH_MAX:,} characters.")
            book = msgspec.structs.replace(book, description=book.description[: DESCRIPTION_LENGTH_MAX - 1] + "…")
        return book if len(self.problems) == problems else None

    def _values(self, number: int, row: Row, field: str, read: Callable[[Cell], _T]) -> list[_T]:
        """Parses the field's non-empty cells, and records a problem for each invalid one."""
        values = []
        for column in self._columns.get(field, ()):
            cell = _cell(row, column)
            if isinstance(cell, str) and not cell.strip(" \0\t\n\xa0"):
                continue
            if field in _OPTIONAL and str(cell).strip().casefold() in _PLACEHOLDERS:
                continue
            cell = self._repair_mojibake(number, cell)
            try:
                values.append(read(cell))
            except CellError as error:
                self.problems.append(RowProblem(number, column.name, f"“{str(cell)[:60]}” {error}"))
        return values

    def _repair_mojibake(self, number: int, cell: Cell) -> Cell:
        if not isinstance(cell, str) or cell.isascii() or (text := _repair_mojibake(cell)) == cell:
            return cell
        if not self._has_garbled:
            self._has_garbled = True
            self.notes.append(f"Accents were damaged when the file was saved: row {number} is read as “{text[:60]}”.")
        return text

    def _value(self, number: int, row: Row, field: str, read: Callable[[Cell], _T]) -> _T | None:
        return next(iter(self._values(number, row, field, read)), None)

    def _isbn(self, number: int, row: Row) -> str:
        found = dict.fromkeys(self._values(number, row, "isbn", read_isbn))
        if len(found) > 1:
            names = " and ".join(column.name for column in self._columns["isbn"])
            self.problems.append(RowProblem(number, names, "are numbers of different books: correct one of them"))
        return next(iter(found), "")

    def _price_cents(self, number: int, row: Row) -> int | None:
        cents = self._value(number, row, "price_cents", lambda cell: self._cents(cell, 1))
        return cents if cents is not None else self._value(number, row, "price", lambda cell: self._cents(cell, 100))

    def _cents(self, cell: Cell, factor: int) -> int:
        exact = read_number(cell, self._mark) * factor
        cents = int(exact.to_integral_value(ROUND_HALF_UP))
        # A workbook formula can yield 13.6395, displayed as 13.64, so numeric cells are rounded. A text cell is rounded
        # only to remove a floating-point error, as in 12.990000000000002.
        is_computed = isinstance(cell, Decimal) and factor > 1
        if abs(exact - cents) > Decimal("0.0001") and not is_computed:
            raise CellError("has more than two decimals: round it")
        if not 1 <= cents <= PRICE_CENTS_MAX:
            raise CellError(f"is not a price from 0.01 to {PRICE_CENTS_MAX // 100:,}")
        return cents

    def _copies(self, cell: Cell) -> int:
        copies = read_number(cell, self._mark)
        if str(cell).strip().startswith("+"):
            raise CellError("looks like a delivery: write the total number in stock")
        if copies != int(copies) or not 0 <= copies <= QUANTITY_MAX:
            raise CellError(f"is not a number of copies from 0 to {QUANTITY_MAX:,}")
        return int(copies)


def _cell(row: Row, column: Column) -> Cell:
    return row[column.index] if column.index < len(row) else ""


def _repair_mojibake(text: str) -> str:
    """Repairs mojibake such as "BrontÃ«", which Excel saves after opening UTF-8 in another encoding."""
    for encoding in ("cp1252", "cp1257"):
        with contextlib.suppress(UnicodeError):
            repaired = text.encode(encoding).decode()
            if _WESTERN_TEXT.fullmatch(repaired):
                return repaired
    return text


def _line(cell: Cell) -> str:
    """Returns the cell as one line of normalized text. Raises CellError."""
    text = format(cell.normalize(), "f") if isinstance(cell, Decimal) and cell.is_finite() else str(cell)
    if _ESCAPED_FORMULA.match(text):
        text = text[1:]
    # Exports from fixed-width columns may be padded with NUL.
    line = " ".join(spelling.line(text.rstrip("\0 ")).split())
    if _CONTROL.search(line):
        raise CellError("has control characters: type it again")
    return line


def _name(cell: Cell) -> str:
    name = _line(cell)
    # A question mark between a lower-case and an upper-case letter, as in "Who?What?", is real punctuation.
    lost = [after for before, after in _LOST_LETTER.findall(name) if not (before.islower() and after.isupper())]
    if lost or _LOST_WORDS.match(name):
        raise CellError("has a question mark for a letter that was lost: save the file as UTF-8, or type it again")
    return name


def _title(cell: Cell) -> str:
    title = _name(cell)
    if len(title) > TITLE_LENGTH_MAX:
        raise CellError(f"has more than {TITLE_LENGTH_MAX} characters: shorten it")
    return title


def _author(cell: Cell) -> str:
    """Joins authors with commas. "Last, First" is reordered only in a list of several such names."""
    names = [_name(name) for name in _BETWEEN_AUTHORS.split(str(cell)) if name.strip()]
    if len(names) > 1 and all(name.count(",") == 1 for name in names):
        names = [" ".join(reversed(name.split(", "))) for name in names]
    author = ", ".join(names)
    if len(author) > TITLE_LENGTH_MAX:
        raise CellError(f"has more than {TITLE_LENGTH_MAX} characters: name fewer authors")
    return author


def read_isbn(cell: Cell) -> str:
    """Returns the ISBN as 13 digits. Raises CellError."""
    text = _line(cell)
    if re.fullmatch(r"\d+([.,]\d+)?e\+?\d+", text, re.IGNORECASE):
        text = format(Decimal(text.replace(",", ".")).normalize(), "f")
        cause = "has lost its last digits in a spreadsheet: format the column as text, and enter the ISBN again"
    else:
        cause = "is not a valid ISBN: look for a wrong digit"
    # Strip an "ISBN" label, and the ".0" and thousands separators that spreadsheets add.
    digits = re.sub(r"isbn(-?1[03])?:?|\.0+$|,", "", spelling.code(text), flags=re.IGNORECASE)
    digits = spelling.compact(digits).upper()
    if re.fullmatch(r"\d{8}[\dX]", digits):
        # Spreadsheets drop the leading zero of an ISBN-10.
        digits = f"0{digits}"
    try:
        return str(isbn_numbers.validate(digits, convert=True)) if len(digits) < 13 else str(ean.validate(digits))
    except ValidationError:
        raise CellError(cause) from None


def _year(cell: Cell) -> int:
    if isinstance(cell, dt.date):
        return cell.year
    text = _line(cell)
    if grouped := _GROUPED_YEAR.fullmatch(text):
        text = grouped[1] + grouped[2]
    if ancient := _ANCIENT.fullmatch(text):
        year = int(ancient[2])
        if year and year <= 2100:
            return -year if ancient[1] or ancient[3] else year
    years = set(_YEAR.findall(text))
    if len(years) != 1:
        raise CellError("is not a clear year: write it with four digits")
    return int(years.pop())


def _subjects(cell: Cell) -> tuple[str, ...]:
    subjects = [_line(subject) for subject in _BETWEEN_SUBJECTS.split(str(cell)) if subject.strip()]
    if len(subjects) > SUBJECTS_MAX:
        raise CellError(f"names more than {SUBJECTS_MAX} subjects: keep the most important ones")
    if any(len(subject) > SUBJECT_LENGTH_MAX for subject in subjects):
        raise CellError(f"has a subject of more than {SUBJECT_LENGTH_MAX} characters: separate subjects by commas")
    return tuple(dict.fromkeys(subjects))
