"""Describes a table's columns, and infers each column's meaning from its heading and cells."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

import msgspec

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import Row
from bookstore.shop.book_lists.headings import Fit, Meaning, has_phrase, is_certain, meaning_of, words_of
from bookstore.shop.book_lists.identifiers import ISBN_PREFIXES, is_isbn, read_barcode
from bookstore.shop.book_lists.layouts import DATA, ExportLayout, has_name, is_listed, listed, name_key, status_of
from bookstore.shop.book_lists.remarks import is_withdrawing
from bookstore.shop.book_lists.titles import is_volume
from utils.catalogue import load_catalogue

# A column with more distinct values is free text, and not a status.
VALUES_MAX: Final = 20
# Nobody can be asked about more columns with data than this.
COLUMNS_MAX: Final = 400
_HEADINGS_SHOWN: Final = 80
_ROWS_SAMPLED: Final = 100
_POSITION: Final = re.compile(r"#(\d{1,4})")
_PUBLISHED: Final = "published, veroffentlicht, publie, publicado, pubblicato, gepubliceerd"
_NUMBER: Final = re.compile(r"\D{0,4}\d[\d.,' ]*\D{0,7}")
_WORD: Final = re.compile(r"[^\W\d_]{2,}")
_LINK: Final = re.compile(r"://|^www\.|^/\S+/|\w@\w+\.|\.(?:jpe?g|png|gif|webp|avif|tiff?|pdf|html?)\b", re.IGNORECASE)
# Titles tend to have more words than names do, and fewer than blurbs.
_NAME_WORDS: Final = 3
_TITLE_WORDS: Final = 8


class Column(msgspec.Struct, frozen=True, gc=False):
    index: int
    name: str


class Header(msgspec.Struct, frozen=True):
    """The books start after `row`, which is 1-based. `columns` maps each role to its columns, best first.

    If the table has no header, all headings are empty.
    """

    row: int
    headings: Sequence[str]
    columns: Mapping[str, Sequence[Column]]
    layout: ExportLayout = ExportLayout()
    # These columns may say that a book is not for sale, but the user's choice of the status leaves them out.
    overruled: Sequence[Column] = ()
    ignored: Collection[Column] = ()
    # The columns that are read by their values, as in `Choices.values`.
    values: Mapping[Column, Mapping[str, str]] = {}

    def columns_of(self, *roles: str) -> list[Column]:
        columns: list[Column] = []
        for role in roles:
            columns += self.columns.get(role, ())
        return columns

    def unused(self) -> list[Column]:
        """Returns the columns that are neither read nor ignored by the user."""
        used = {column.index for columns in (*self.columns.values(), self.ignored, self.values) for column in columns}
        return [Column(index, name or f"#{index + 1}") for index, name in enumerate(self.headings) if index not in used]


def find_heading(headings: Sequence[str], name: str) -> int | None:
    """Returns the index of the heading that the user gave by name, or by a position such as "#3"."""
    if position := _POSITION.fullmatch(name):
        return int(position[1]) - 1 if 1 <= int(position[1]) <= len(headings) else None
    for key in (str.strip, str.casefold, name_key):
        if key(name) and key(name) in (keys := list(map(key, headings))):
            return keys.index(key(name))
    return None


def named_column(headings: Sequence[str], name: str) -> Column:
    """Like `find_heading`, but raises InvalidInputError if there is no such column."""
    if (index := find_heading(headings, name)) is None:
        names = ", ".join(f"“{each or f'#{at}'}”" for at, each in enumerate(headings[:_HEADINGS_SHOWN], 1))
        raise InvalidInputError(f"there is no column “{name}”: the columns are {names}", argument="column")
    return Column(index, headings[index] or f"#{index + 1}")


def selector(headings: Sequence[str], index: int) -> str:
    """Returns the name by which a user chooses the column: its heading if that is unique, or else its position."""
    heading = headings[index]
    is_unique = index < COLUMNS_MAX and headings.count(heading) == 1 and find_heading(headings, heading) == index
    return heading if is_unique else f"#{index + 1}"


def layout_columns(layout: ExportLayout, headings: Sequence[str], place: str = "") -> dict[str, list[Column]]:
    columns: dict[str, list[Column]] = {}
    for role, names in layout.columns.items():
        for name in listed(layout.translated(names)):
            if place or "{place}" not in name:
                for index, heading in enumerate(headings):
                    if has_name(heading, name.replace("{place}", place)):
                        columns.setdefault(role, []).append(Column(index, heading))
    return columns


def system_columns(layout: ExportLayout, headings: Sequence[str]) -> set[int]:
    """Returns the indexes of the columns that another shop system has written, as opposed to its owner or a plugin."""
    if not layout.is_foreign:
        return set()
    names = listed(", ".join((*layout.columns.values(), layout.ignored)))
    untranslated = _indexes_of(names, headings)
    known = _indexes_of(listed(layout.translated(", ".join(names))), headings)
    # Translations change with the system's versions, but its columns stay together.
    return set(range(min(known), max(known) + 1)) if known - untranslated else known


def _indexes_of(names: Sequence[str], headings: Sequence[str]) -> set[int]:
    first = enumerate(headings[:COLUMNS_MAX])
    return {index for index, heading in first if any(has_name(heading, name) for name in names)}


def values_of(column: Column, body: Sequence[Row]) -> set[str]:
    cells = {row[column.index] for row in body if column.index < len(row)}
    return {texts.plain(cell).strip() for cell in cells} - {""}


def filled_columns(body: Sequence[Row]) -> set[int]:
    return {index for row in body for index, cell in enumerate(row) if cell != ""}


def texts_of(column: Column, body: Sequence[Row]) -> list[str]:
    return [texts.plain(row[column.index]).strip() if column.index < len(row) else "" for row in body]


def isbn_columns(columns: Iterable[Column], body: Sequence[Row]) -> list[Column]:
    """Returns the columns in which at least half of the first values are ISBNs."""
    values = {column: values_of(column, body[:_ROWS_SAMPLED]) for column in columns}
    return [column for column, each in values.items() if each and 2 * sum(map(is_isbn, each)) >= len(each)]


def identifies_rows(column: Column, body: Sequence[Row]) -> bool:
    """Returns whether the column has a different value in at least half of the first rows."""
    sample = body[:_ROWS_SAMPLED]
    return 2 * len(values_of(column, sample)) >= len(sample)


def have_different_isbns(columns: Sequence[Column], body: Sequence[Row]) -> bool:
    """Returns whether the columns disagree in most of the first rows that have several ISBNs."""
    compared = different = 0
    for cells in zip(*(texts_of(column, body[:_ROWS_SAMPLED]) for column in columns), strict=True):
        numbers = [read_barcode(cell) for cell in cells if is_isbn(cell)]
        isbns = [number for number in numbers if number.startswith(ISBN_PREFIXES)]
        compared += len(isbns) > 1
        different += len(set(isbns)) > 1
    return 2 * different > compared


def suggestions(field: str, columns: Iterable[Column], body: Sequence[Row]) -> list[Column]:
    """Returns the columns whose values suit the field, best first."""
    scores = {
        column: (score, sum(map(bool, texts_of(column, body))), is_certain(column.name))
        for column in columns
        if (score := suitability(field, values_of(column, body)))
    }
    return sorted(scores, key=scores.__getitem__, reverse=True)


def suitability(field: str, values: set[str]) -> float:
    if field == "title":
        return sum(map(_title_score, values))
    if field not in ("price", "copies", "received") or not values:
        return bool(values)
    if values == {"0", "1"}:
        # These may be counts, but they are just as likely to mean "no" and "yes".
        return 0
    share = sum(bool(_NUMBER.fullmatch(value)) for value in values) / len(values)
    if share < 0.5:
        return 0
    return 0.1 if values <= {"0", "1"} else share


def _title_score(value: str) -> float:
    if status_of(value) or _LINK.search(value):
        return 0
    # A slug such as "winter-ferry-paperback" is one word.
    words = sum(bool(_WORD.search(word)) for word in value.split())
    is_sentence = words > _NAME_WORDS and value.endswith((".", "…", ">"))
    return 0.5 if is_sentence or words > _TITLE_WORDS else min(words, _NAME_WORDS + 1)


def meaning_of_column(column: Column, body: Sequence[Row]) -> Meaning | None:
    """Returns the meaning of the column's heading. If the heading is ambiguous, the column's values decide."""
    meaning = meaning_of(column.name)
    if meaning and meaning.role == "remarks":
        return meaning if any(map(is_withdrawing, values_of(column, body))) else None
    if meaning and (meaning.role, meaning.fit) == ("status", Fit.FALLBACK):
        return meaning if any(map(status_of, values_of(column, body))) else None
    if meaning and meaning.role == "volume":
        return meaning if _are_volumes(column, values_of(column, body)) else None
    if meaning is None or meaning.role not in ("year", "copies", "received", "withdrawn", "in_stock", "id"):
        return meaning
    if meaning.fit >= Fit.UNCLEAR or not (values := values_of(column, body)):
        return meaning
    return _meaning_of_values(column, meaning, values)


def _meaning_of_values(column: Column, meaning: Meaning, values: Collection[str]) -> Meaning | None:
    is_status = all(map(status_of, values))
    has_numbers = any(value.lstrip("+-").replace(".", "", 1).isdecimal() for value in values)
    match meaning.role:
        case "year" if is_status and has_phrase(words_of(column.name), _PUBLISHED):
            return Meaning("status")
        case "copies" if is_status and not has_numbers:
            return Meaning("in_stock")
        case "copies" if name_key(column.name) == "units" and not re.search(r"\d", "".join(values)):
            # The cells hold a unit of measure, such as "pcs", rather than a quantity.
            return None
        case "received" if not has_numbers and len(column.name.split()) == 1:
            # The cells hold delivery dates or delivery types, rather than quantities.
            return None
        case "withdrawn" if has_numbers and has_phrase(words_of(column.name), DATA.qualifiers["copies"].other):
            # If a "Sold" column contains only 0 and 1, it could be either a flag or a count.
            return Meaning("status", Fit.UNCLEAR) if is_status else Meaning("copies", Fit.OTHER)
        case "withdrawn" if has_numbers and is_listed(column.name, "reserved, on hold"):
            # These may be copies that are included in the stock but are not available for sale.
            return Meaning("copies", Fit.UNCLEAR)
        case "in_stock" if has_numbers and not is_status:
            return Meaning("copies", Fit.FALLBACK)
        case "id" if not _are_own_ids(values):
            return Meaning("sku", Fit.FALLBACK)
    return meaning


def _are_volumes(column: Column, values: Collection[str]) -> bool:
    """A heading with a unit, such as "Volume (cm3)", is about a parcel's size."""
    return is_listed(column.name, DATA.names["volume"]) and 2 * sum(map(is_volume, values)) >= len(values)


def _are_own_ids(values: Collection[str]) -> bool:
    samples = {book.book_id for book in load_catalogue()}
    return any(value.startswith("own-") for value in values) or 2 * len(samples.intersection(values)) >= len(values)
