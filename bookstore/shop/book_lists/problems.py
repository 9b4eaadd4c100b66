"""Errors in a book list: of the whole file, of a row, or of a cell."""

import msgspec


class ListError(Exception):
    """The whole file cannot be taken. The message says why, and what to do."""


class CellError(Exception):
    """A cell is invalid. The message continues a sentence that starts with the cell's text."""


class Remark(msgspec.Struct, frozen=True):
    """Why a row was rejected. `column` is the heading in the file, or empty if the whole row is at fault."""

    row: int
    column: str
    message: str

    def __str__(self) -> str:
        return f"row {self.row}{', ' if self.column else ''}{self.column}: {self.message}"
