"""Turns the rows of a table into records, which hold each row's non-empty cells by role."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, TypeVar

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import BrokenCell, Cell, Row
from bookstore.shop.book_lists.columns import Column, Header
from bookstore.shop.book_lists.garbled import is_garbled, with_windows_characters
from bookstore.shop.book_lists.layouts import TITLE_PARTS
from bookstore.shop.book_lists.problems import CellError, Notes, RowProblem
from utils.catalogue.attributes import DETAIL_FIELDS

_T = TypeVar("_T")

# These texts mean "no value", but only in the roles listed below. Elsewhere, "?" can be a title, and "-" can mean 0
# copies.
_PLACEHOLDERS: Final = frozenset({"-", "--", "–", "—", "?", "n/a", "#n/a", "nan", "null", "[]"})
_WITH_PLACEHOLDERS: Final = frozenset({*DETAIL_FIELDS, "barcode", "sold_on", "first_name", "last_name", *TITLE_PARTS})

Entry = tuple[Column, Cell]


class RowRecord:
    """Holds one row's cells and their problems.

    A strict record holds text that a person has just typed. In a strict record, even a minor flaw is an error.
    """

    def __init__(self, number: int, cells: dict[str, list[Entry]], notes: Notes, *, is_strict: bool) -> None:
        self.number = number
        self.cells = cells
        self.notes = notes
        self.is_strict = is_strict
        self.problems: list[RowProblem] = []

    def text(self, role: str) -> str:
        """Returns the text of the first cell with this role, or "" if there is none."""
        return texts.plain(self.cells[role][0][1]).strip() if role in self.cells else ""

    def first(self, role: str, parse: Callable[[Cell], _T], *, is_optional: bool = False) -> _T | None:
        """Parses the role's first cell. Returns None if the role has no cell, or if the cell is invalid."""
        return self.parse(self.cells[role][0], parse, is_optional=is_optional) if role in self.cells else None

    def each(self, role: str, parse: Callable[[Cell], _T], *, is_optional: bool = False) -> Iterator[_T]:
        """Parses the cell of every column that has this role, and yields the valid values."""
        for entry in self.cells.get(role, ()):
            if (value := self.parse(entry, parse, is_optional=is_optional)) is not None:
                yield value

    def parse(self, entry: Entry, parse: Callable[[Cell], _T], *, is_optional: bool = False) -> _T | None:
        try:
            return parsed(entry[1], parse)
        except CellError as error:
            if is_optional or (isinstance(entry[1], BrokenCell) and entry in self.cells.get("author", ())):
                self.remark(entry, str(error), "The value is left out")
            else:
                self.reject(entry, str(error))
        return None

    def reject(self, entry: Entry, reason: str) -> None:
        self.problems.append(RowProblem(self.number, entry[0].name, f"{_quoted(entry[1])} {reason}"))

    def remark(self, entry: Entry, reason: str, consequence: str) -> None:
        """Notes a flaw that does not prevent the import."""
        if self.is_strict:
            self.reject(entry, reason)
        else:
            text = f"{_quoted(entry[1])} {reason}. {consequence}"
            self.notes.add(self.number, text, column=entry[0].name, kind=reason)


class RecordMaker:
    def __init__(
        self, header: Header, notes: Notes, *, is_strict: bool = False, former_titles: Mapping[int, str] = {}
    ) -> None:
        self._former_titles = former_titles
        self._columns = [(role, column) for role, columns in header.columns.items() for column in columns]
        self._layout = layout = header.layout
        self._notes = notes
        self._is_strict = is_strict
        # Typed text and the shop's own export are taken literally, even a sequence such as "&amp;".
        self._is_literal = is_strict or layout.is_own or "id" in header.columns

    def make(self, number: int, row: Row) -> RowRecord:
        cells: dict[str, list[Entry]] = {}
        for role, column in self._columns:
            cell = row[column.index] if column.index < len(row) else ""
            if cell != "" and self._layout.name:
                cell = self._decoded(role, cell)
            if cell != "" and isinstance(cell, str):
                cell = self._cleaned(role, cell)
            if cell != "" or (cell := self._layout.blanks.get(role, "")):
                cells.setdefault(role, []).append((column, cell))
        if "title" in cells and (former := self._former_titles.get(number)):
            cells["former_title"] = [(cells["title"][0][0], self._cleaned("title", former))]
        return RowRecord(number, cells, self._notes, is_strict=self._is_strict)

    def _decoded(self, role: str, cell: Cell) -> Cell:
        layout = self._layout
        if isinstance(cell, str):
            for escape, replacement in layout.escapes.items():
                cell = cell.replace(escape, replacement)
            if role in layout.patterns and (found := re.search(layout.patterns[role], cell)):
                cell = found[1]
        if role in layout.values:
            return layout.values[role].get(texts.plain(cell).strip().casefold(), cell)
        return cell

    def _cleaned(self, role: str, text: str) -> Cell:
        """Strips markup. Returns "" for a placeholder that means "no value"."""
        if not self._is_literal:
            # Except in a description, an unclosed tag is probably literal text, as in "The <br> Element".
            is_html = role == "description" or "</" in text
            text = texts.without_html(text) if is_html else texts.without_entities(text)
            text = with_windows_characters(text)
            if is_garbled(text):
                return BrokenCell(text, "has garbled accents: type it again")
        stripped = text.strip(" \0\t\n\xa0\u200b\ufeff")
        is_placeholder = len(stripped) < 5 and role in _WITH_PLACEHOLDERS and stripped.casefold() in _PLACEHOLDERS
        return "" if is_placeholder or not stripped else text


def parsed(cell: Cell, parse: Callable[[Cell], _T]) -> _T:
    """Calls `parse` unless the cell is broken. Raises CellError."""
    if isinstance(cell, BrokenCell):
        raise CellError(cell.reason)
    return parse(cell)


def column_names(entries: Sequence[Entry]) -> str:
    return " and ".join(column.name for column, _ in entries)


def _quoted(cell: Cell) -> str:
    return f"“{texts.shown(cell)}”"
