"""Tables for the terminal. The tables of the rich library take longer to draw than a long list takes to read."""

import re
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from rich.cells import cell_len

from bookstore.cli.terminal import Style, echo, styled
from bookstore.launcher.state import SystemState
from utils.cluster.topology import HOST

_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")


class Cell(NamedTuple):
    text: str
    style: Style | None = None


class Table:
    """Rows of text under headings. Each row is one line, and no cell is truncated, whatever the terminal's width."""

    def __init__(self, columns: Sequence[str], numbers: Collection[str]) -> None:
        self._rows = [list(columns)]
        self._is_number = [column in numbers for column in columns]
        # Maps a row and a column to the style of that cell. Most cells have none.
        self._styles: dict[tuple[int, int], Style | None] = {}

    def add_row(self, *cells: str | Cell) -> None:
        """Missing cells are empty. A control character is shown as its escape sequence."""
        texts = [""] * len(self._is_number)
        for column, cell in enumerate(cells):
            if isinstance(cell, Cell):
                self._styles[len(self._rows), column] = cell.style
            texts[column] = _printable(cell.text if isinstance(cell, Cell) else cell)
        self._rows.append(texts)

    def lines(self) -> list[str]:
        """Returns the headings and the rows, with their styles if standard output shows styles."""
        columns = map(self._aligned, range(len(self._is_number)))
        headings, *rows = ("  ".join(row).rstrip() for row in zip(*columns, strict=True))
        return [styled(headings, "bold"), *rows]

    def _aligned(self, column: int) -> list[str]:
        texts = [row[column] for row in self._rows]
        widths = [len(text) if text.isascii() else cell_len(text) for text in texts]
        widest = max(widths)
        cells = []
        for row, (text, width) in enumerate(zip(texts, widths, strict=True)):
            gap = " " * (widest - width)
            shown = styled(text, self._styles.get((row, column)))
            cells.append(gap + shown if self._is_number[column] else shown + gap)
        return cells


def _printable(cell: str) -> str:
    return cell if cell.isprintable() else _CONTROL.sub(lambda found: repr(found[0])[1:-1], cell)


def table_of(*columns: str, numbers: Collection[str]) -> Table:
    """Returns an empty table. The columns in `numbers` are aligned to the right."""
    return Table(columns, numbers)


def print_table(table: Table) -> None:
    echo("\n".join(table.lines()))


def process_table(
    system: SystemState, memory: dict[str, int] | None = None, versions: dict[str, str] | None = None
) -> Table:
    """Returns a table of the processes. `memory` (PSS in bytes by process name) adds a column and a total."""
    columns = ["process", "address", "pid", "health", "restarts"]
    if memory is not None:
        columns.append("PSS MB")
    if versions is not None:
        columns.append("version")
    table = table_of(*columns, numbers=("pid", "restarts", "PSS MB"))
    for process in system.processes:
        row: list[str | Cell] = [
            process.name,
            f"{HOST}:{process.port}",
            str(process.pid or "-"),
            Cell("healthy", "green") if process.healthy else Cell("not healthy", "red"),
            str(process.restarts),
        ]
        if memory is not None:
            row.append(f"{memory.get(process.name, 0) / 2**20:.0f}")
        if versions is not None:
            row.append(versions[process.name])
        table.add_row(*row)
    if memory is not None:
        table.add_row(Cell("all", "bold"), "", "", "", "", Cell(f"{sum(memory.values()) / 2**20:.0f}", "bold"))
    return table
