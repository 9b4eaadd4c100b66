"""What is wrong with a list of books."""

import msgspec


class ListError(Exception):
    """The whole file cannot be taken. The message says why, and what to do."""


class CellError(Exception):
    """A cell cannot be taken. The message follows the cell's text, and says what to do."""


class Remark(msgspec.Struct, frozen=True):
    """About one row. `column` is its name in the file, or empty."""

    row: int
    column: str
    message: str

    def __str__(self) -> str:
        return f"row {self.row}{', ' if self.column else ''}{self.column}: {self.message}"
