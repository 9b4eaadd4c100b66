"""Errors in the rows and cells of a book list."""

import msgspec

from bookstore.shop.errors import InvalidInputError

# The released name of the error that rejects a whole file.
ListError = InvalidInputError


class CellError(Exception):
    """A cell is invalid. The message is written to follow the cell's text, so that the two form one sentence."""


class RowProblem(msgspec.Struct, frozen=True):
    """Why a row was rejected. `column` is the heading in the file, or empty if the whole row is at fault."""

    row: int
    column: str
    message: str

    def __str__(self) -> str:
        return f"row {self.row}{', ' if self.column else ''}{self.column}: {self.message}"
