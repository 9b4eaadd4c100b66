"""Tables for the terminal. The tables of the rich library take longer to draw than a long list takes to read."""

import re
from collections.abc import Callable, Collection, Sequence
from typing import Final

from rich.cells import cell_len
from rich.console import Console
from rich.text import Text

from bookstore.launcher.state import SystemState
from utils.cluster.topology import HOST

_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")


class Table:
    """Rows of text under headings. Each row is one line, and no cell is truncated, whatever the terminal's width."""

    def __init__(self, columns: Sequence[str], numbers: Collection[str]) -> None:
        self._rows = [columns]
        self._is_number = [column in numbers for column in columns]

    def add_row(self, *cells: str) -> None:
        """Missing cells are empty. A control character is shown as its escape sequence."""
        missing = [""] * (len(self._is_number) - len(cells))
        self._rows.append([*map(_printable, cells), *missing])

    def lines(self, width_of: Callable[[str], int]) -> list[str]:
        """Returns the headings and the rows. `width_of` measures a cell as the terminal shows it."""
        columns = []
        for cells, is_number in zip(zip(*self._rows, strict=True), self._is_number, strict=True):
            widths = list(map(width_of, cells))
            widest = max(widths)
            gaps = (" " * (widest - width) for width in widths)
            columns.append([gap + cell if is_number else cell + gap for cell, gap in zip(cells, gaps, strict=True)])
        return ["  ".join(row).rstrip() for row in zip(*columns, strict=True)]

    def __rich__(self) -> Text:
        """Lets a console print the table, with the markup in its cells."""
        headings, *rows = self.lines(lambda cell: Text.from_markup(cell, emoji=False).cell_len)
        return Text.from_markup("\n".join([f"[bold]{headings}[/]", *rows]), emoji=False)


def _printable(cell: str) -> str:
    return cell if cell.isprintable() else _CONTROL.sub(lambda found: repr(found[0])[1:-1], cell)


def table_of(*columns: str, numbers: Collection[str]) -> Table:
    """Returns an empty table. The columns in `numbers` are aligned to the right."""
    return Table(columns, numbers)


def print_table(table: Table, *, markup: bool = True) -> None:
    """Only a table without `markup` may be long."""
    console = Console(soft_wrap=True)
    if markup:
        console.print(table)
        return
    headings, *rows = table.lines(lambda cell: len(cell) if cell.isascii() else cell_len(cell))
    console.print(Text(headings, style="bold"))
    print("".join(f"{row}\n" for row in rows), end="")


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
        row = [
            process.name,
            f"{HOST}:{process.port}",
            str(process.pid or "-"),
            "[green]healthy[/]" if process.healthy else "[red]not healthy[/]",
            str(process.restarts),
        ]
        if memory is not None:
            row.append(f"{memory.get(process.name, 0) / 2**20:.0f}")
        if versions is not None:
            row.append(versions[process.name])
        table.add_row(*row)
    if memory is not None:
        table.add_row("[bold]all[/]", "", "", "", "", f"[bold]{sum(memory.values()) / 2**20:.0f}[/]")
    return table
