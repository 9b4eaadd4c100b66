"""Decides which of the owner's choices also apply to a later file with the same header row."""

import functools
import hashlib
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
from bookstore.shop.book_lists.remarks import hint_examples, is_for_remarks
from bookstore.shop.book_lists.surroundings import Context
from bookstore.shop.book_lists.texts import plain

# Among a column's checksums, this marks free text, in which new values are normal.
_FREE_TEXT: Final = -1
_NUMBER: Final = re.compile(r"\d")
_FLAGS: Final = ("0", "1", "-1")


class Memory(msgspec.Struct, frozen=True, omit_defaults=True):
    choices: Choices = Choices()
    # The values that each ignored column has had. They are checksums, because such a column may name customers.
    seen: Mapping[str, frozenset[int]] = {}

    def applied_to(self, headings: Sequence[str], body: Sequence[Row]) -> tuple[Choices, dict[str, list[str]]]:
        """Returns the choices that still hold, and the new values of each column that is no longer ignored."""
        # A column without a heading at the end of the row may be gone.
        gone = tuple(name for name in self.choices.names if find_heading(headings, name) is None)
        choices, unseen = self.choices.updated(Choices(ignored=gone)), {}
        # Releases up to 1.0 did not always record the values of notes.
        notes = filter(is_for_remarks, _unread_columns(choices))
        for name in {*self.seen, *notes}.difference(gone):
            seen = self.seen.get(name, frozenset())
            checksums = _checksums(named_column(headings, name), body, is_free_text=_FREE_TEXT in seen)
            if new := {value for checksum, value in checksums.items() if checksum not in seen}:
                unseen[name] = sorted(new)
        choices = choices.updated(Choices(ignored=tuple(unseen)))
        return replace(choices, ignored=tuple(name for name in choices.ignored if name not in (*gone, *unseen))), unseen

    def with_choices(self, choices: Choices, header: Header, body: Sequence[Row], context: Context) -> "Memory":
        """Returns what to remember after the list has been imported with these choices."""
        # The same few headings can stand above a stocktake and a delivery, so they must not settle which it is.
        if not context.is_document and meaning_of(choices.columns.get("received", "")):
            columns = {field: name for field, name in choices.columns.items() if field not in QUANTITIES}
            others = (name for name in choices.ignored if not (each := meaning_of(name)) or each.role not in QUANTITIES)
            choices = replace(choices, columns=columns, ignored=tuple(others))
        seen = {}
        of_layout = {column for each in layout_columns(header.layout, header.headings).values() for column in each}
        for name in _unread_columns(choices):
            column, earlier = named_column(header.headings, name), self.seen.get(name, frozenset())
            # If the owner has ignored a recognised column, its values do not matter.
            meaning = meaning_of_column(column, body)
            is_recognised = column in of_layout or (meaning and meaning.fit < Fit.UNCLEAR)
            if is_for_remarks(column.name) or not is_recognised:
                seen[name] = earlier.union(_checksums(column, body, is_free_text=_FREE_TEXT in earlier))
                if len(seen[name]) > VALUES_MAX:
                    seen[name] = earlier.union([_FREE_TEXT], _checksums(column, body, is_free_text=True))
        return Memory(replace(choices, defaults={}, counts=choices.counts if choices.names else None), seen)


# Returns what is remembered under a key.
Recall = Callable[[str], Memory]


def memory_key(headings: Collection[str], context: Context) -> str:
    """Returns "" for a list without a header. A delivery note does not share the choices for a stock list."""
    row = "\n".join(headings).casefold().rstrip()
    return row and hashlib.sha256(msgspec.json.encode([row, context])).hexdigest()[:32]


def _checksums(column: Column, body: Sequence[Row], *, is_free_text: bool) -> dict[int, str]:
    """Maps a checksum to each value that may say something about a book's sale."""
    values = {plain(cell).strip() for cell in {row[column.index] if column.index < len(row) else "" for row in body}}
    kinds = hint_examples(values)
    if any(values) and not is_free_text:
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
