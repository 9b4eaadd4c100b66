"""Tables for the terminal."""

from collections.abc import Collection
from typing import Final

from rich.console import Console
from rich.table import Table

from bookstore.launcher.state import SystemState
from utils.cluster.topology import HOST

# The console is made wider than any table, so that the rich library never wraps or truncates a cell.
_WIDTH: Final = 10_000


def table_of(*columns: str, numbers: Collection[str]) -> Table:
    """Returns an empty table. The columns in `numbers` are aligned to the right."""
    table = Table(box=None, pad_edge=False)
    for column in columns:
        table.add_column(column, justify="right" if column in numbers else "left")
    return table


def print_table(table: Table, *, markup: bool = True) -> None:
    """Prints each row as one line, without truncating cells, whatever the terminal's width."""
    Console(width=_WIDTH, markup=markup, emoji=False).print(table)


def process_table(
    system: SystemState, memory: dict[str, int] | None = None, versions: dict[str, str] | None = None
) -> Table:
    """Returns a table of the processes. `memory` (PSS in bytes by process name) adds a column and a total."""
    columns = ("process", "address", "pid", "health", "restarts", *(("PSS MB",) if memory is not None else ()))
    table = table_of(*columns, numbers=("pid", "restarts", "PSS MB"))
    if versions is not None:
        table.add_column("version")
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
        table.add_row("all", "", "", "", "", f"{sum(memory.values()) / 2**20:.0f}", style="bold")
    return table
