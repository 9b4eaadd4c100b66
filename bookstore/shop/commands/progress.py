"""A progress bar for the terminal."""

import contextlib
from collections.abc import Callable, Iterator

from rich.progress import BarColumn, MofNCompleteColumn, Progress


@contextlib.contextmanager
def progress_bar(name: str, *, disable: bool = False) -> Iterator[Callable[[int, int], None]]:
    """Yields a function that takes the work done and its total, which is 0 while it is unknown."""
    with Progress(name, BarColumn(), MofNCompleteColumn(), transient=True, disable=disable) as bar:
        task = bar.add_task(name, total=None)
        yield lambda done, total: bar.update(task, completed=done, total=total or None)
