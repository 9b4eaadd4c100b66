"""Decides which of the owner's choices also apply to a later file with the same header row."""

import functools
import hashlib
import itertools
import re
import zlib
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

import msgspec
from babel.dates import get_day_names, get_month_names
from msgspec.structs import replace

from bookstore.shop.book_lists.cells import Row
from bookstore.shop.book_lists.choices import QUANTITIES, Choices
from bookstore.shop.book_lists.columns import (
    VALUES_MAX,
    Column,
    Header,
    find_heading,
    layout_columns,
    meaning_of_column,
    named_column,
)
from bookstore.shop.book_lists.headings import Fit, meaning_of
from bookstore.shop.book_lists.remarks import hint_examples, is_for_remarks, may_withdraw
from bookstore.shop.book_lists.surroundings import Context
from bookstore.shop.book_lists.texts import plain

# Among a column's checksums, this marks free text, in which new values are normal.
_FREE_TEXT: Final = -1
_NUMBER: Final = re.compile(r"\d")
_FLAGS: Final = ("0", "1", "-1")


class Memory(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the shop remembers about the files that have one header row."""

    choices: Choices = Choices()
    # The values that each ignored column has had. They are checksums, because such a column may name customers.
    seen: Mapping[str, frozenset[int]] = {}

    def applied_to(self, headings: Sequence[str], body: Sequence[Row]) -> tuple[Choices, dict[str, list[str]]]:
        """Returns the choices that still hold, and the new values of each column that is no longer ignored."""
        # A column without a heading at the end of the row may be gone.
        gone = tuple(name for name in self.choices.names if find_heading(headings, name) is None)
        choices = self.choices.updated(Choices(ignored=gone))
        unseen = {}
        # Releases up to 1.0 did not always record the values of notes.
        notes = filter(is_for_remarks, _unread_columns(choices))
        for name in {*self.seen, *notes}.difference(gone):
            seen = self.seen.get(name, frozenset())
            checksums = _checksums(named_column(headings, name), body, is_free_text=_FREE_TEXT in seen)
            if new := {value for checksum, value in checksums.items() if checksum not in seen}:
                unseen[name] = sorted(new)
        choices = choices.updated(Choices(ignored=tuple(unseen)))
        still_ignored = tuple(name for name in choices.ignored if name not in gone and name not in unseen)
        return replace(choices, ignored=still_ignored), unseen

    def with_choices(self, choices: Choices, header: Header, body: Sequence[Row], context: Context) -> "Memory":
        """Returns what to remember after the list has been imported with these choices."""
        # A stocktake and a delivery can have the same headings, so this answer must not apply to the next file.
        if not context.is_document and meaning_of(choices.columns.get("received", "")):
            choices = _without_quantities(choices)

        by_role = layout_columns(header.layout, header.headings)
        of_layout = set(itertools.chain.from_iterable(by_role.values()))
        seen = {}
        for name in _unread_columns(choices):
            column = named_column(header.headings, name)
            meaning = meaning_of_column(column, body)
            is_recognised = column in of_layout or (meaning and meaning.fit < Fit.UNCLEAR)
            # If the owner has ignored a recognised column, its values do not matter.
            if is_for_remarks(column.name) or not is_recognised:
                seen[name] = _with_values(self.seen.get(name, frozenset()), column, body)

        counts = choices.counts if choices.names else None
        # Without this default, the answer that leaves out a supplier's stock would reject the next file's new books.
        starts_empty = choices.columns.get("copies") == "" and choices.defaults.get("copies") == "0"
        defaults = {"copies": "0"} if starts_empty else {}
        lasting = replace(choices, defaults=defaults, counts=counts, corrects=None)
        return Memory(choices=lasting, seen=seen)


# Returns what is remembered under a key.
Recall = Callable[[str], Memory]


def memory_key(headings: Collection[str], context: Context) -> str:
    """Returns "" for a list without a header. A delivery note does not share the choices for a stock list."""
    row = "\n".join(headings).casefold().rstrip()
    return row and hashlib.sha256(msgspec.json.encode([row, context])).hexdigest()[:32]


def _without_quantities(choices: Choices) -> Choices:
    columns = {field: name for field, name in choices.columns.items() if field not in QUANTITIES}
    ignored = tuple(name for name in choices.ignored if not _is_quantity(name))
    return replace(choices, columns=columns, ignored=ignored)


def _is_quantity(heading: str) -> bool:
    meaning = meaning_of(heading)
    return meaning is not None and meaning.role in QUANTITIES


def _with_values(earlier: frozenset[int], column: Column, body: Sequence[Row]) -> frozenset[int]:
    """Adds the checksums of the column's values. A column with too many values is free text from now on."""
    seen = earlier.union(_checksums(column, body, is_free_text=_FREE_TEXT in earlier))
    if len(seen) <= VALUES_MAX:
        return seen
    return earlier.union([_FREE_TEXT], _checksums(column, body, is_free_text=True))


def _checksums(column: Column, body: Sequence[Row], *, is_free_text: bool) -> dict[int, str]:
    """Maps a checksum to each value that may say something about a book's sale."""
    cells = {row[column.index] if column.index < len(row) else "" for row in body}
    values = {plain(cell).strip() for cell in cells}
    kinds = hint_examples(values)
    if is_free_text:
        # To ignore "sold as seen" says nothing about "sold 3 May".
        values = set(filter(may_withdraw, values))
    if any(values):
        kinds |= {_kind(value): value for value in sorted(values)}
    return {zlib.crc32(kind.encode(errors="replace")): value for kind, value in kinds.items()}


def _kind(value: str) -> str:
    """Dates, weights and codes change with every file, so only the words beside them count. 0 and 1 may be flags."""
    if value in _FLAGS or not _NUMBER.search(value):
        return value.casefold()
    words = (word.strip(".,:;()") for word in value.casefold().split())
    return " ".join(["#", *(word for word in words if word.isalpha() and word not in _date_words())])


@functools.cache
def _date_words() -> frozenset[str]:
    names = ["am", "pm"]
    for language in ("en", "de", "fr", "es"):
        for width in ("wide", "abbreviated"):
            names += get_month_names(width, locale=language).values()
            names += get_day_names(width, locale=language).values()
    return frozenset(name.casefold().rstrip(".") for name in names)


def _unread_columns(choices: Choices) -> list[str]:
    """Returns the columns whose values the owner has declared meaningless, apart from a plain status among notes."""
    status = choices.columns.get("status", "")
    return [*choices.ignored, status] if is_for_remarks(status) else list(choices.ignored)
