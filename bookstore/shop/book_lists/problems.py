"""Errors and notes about the rows and cells of a book list."""

from collections.abc import Mapping
from typing import Final

import msgspec

from bookstore.errors import InvalidInputError

_ROWS_NAMED: Final = 5


class FieldsError(InvalidInputError):
    """Fields of one book are invalid. `problems` has a message for each of them."""

    def __init__(self, problems: Mapping[str, str]) -> None:
        super().__init__("; ".join(f"{field}: {message}" for field, message in problems.items()))
        self.problems = problems


class CellError(Exception):
    """A cell is invalid. The cell's text followed by this error's message forms one sentence."""


class TooLongError(CellError):
    """A cell holds more than the shop can store. `kept` is the part that fits."""

    def __init__(self, message: str, kept: str | tuple[str, ...]) -> None:
        super().__init__(message)
        self.kept = kept


class RowProblem(msgspec.Struct, frozen=True):
    """Explains why a row was rejected. `column` is the heading in the file, or empty if the whole row is at fault."""

    row: int
    column: str
    message: str

    def __str__(self) -> str:
        return f"row {self.row}{', ' if self.column else ''}{self.column}: {self.message}"


class Notes:
    """Collects remarks about rows. Similar remarks are merged into one note that shows the first remark and a count."""

    def __init__(self) -> None:
        self._kinds: dict[str, tuple[str, list[int]]] = {}

    def add(self, row: int, text: str, *, column: str = "", kind: str = "") -> None:
        """Remarks are merged if they have the same column and `kind`. `kind` defaults to the remark's text."""
        first = f"Row {row}{', ' if column else ''}{column}: {text}."
        rows = self._kinds.setdefault(f"{column}: {kind or text}", (first, []))[1]
        if row not in rows[-1:]:
            rows.append(row)

    def summary(self) -> list[str]:
        return [first + _more(rows[1:]) for first, rows in self._kinds.values()]


def _more(rows: list[int]) -> str:
    if len(rows) < 2:
        return f" The same applies to row {rows[0]}." if rows else ""
    named = ", ".join(map(str, rows[:_ROWS_NAMED])) + (", …" if len(rows) > _ROWS_NAMED else "")
    return f" The same applies to {len(rows):,} more rows ({named})."
