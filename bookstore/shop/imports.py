"""Imports a book list in three steps: `read_list`, `preview_import` and `apply_import`."""

import time
from collections.abc import Callable, Sequence
from typing import IO, Final

import msgspec

from bookstore.shop import catalogue
from bookstore.shop.book_lists.changes import Change
from bookstore.shop.book_lists.problems import RowProblem
from bookstore.shop.book_lists.rows import BookRows, read_rows
from bookstore.shop.book_lists.tables import read_tables
from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import RefusedError
from utils.observe.counters import BOOKS_WITHOUT_VECTOR
from utils.pb.introspection_pb2 import GetCountersRequest

_POLL_INTERVAL_S: Final = 1.0
# The suggestions service detects newly imported books within this time.
_DETECTION_DELAY_S: Final = 5.0
OnProgress = Callable[[int], None]


class ImportPreview(msgspec.Struct, frozen=True):
    """`problems` explains each rejected row. `notes` are warnings that do not prevent the import."""

    changes: Sequence[Change]
    unchanged: int
    problems: Sequence[RowProblem]
    notes: Sequence[str]


def read_list(file: IO[bytes], *, sheet: str | None = None, encoding: str | None = None) -> BookRows:
    """Parses a CSV, TSV, Excel or JSON file. Raises InvalidInputError if the file as a whole is unusable."""
    return read_rows(read_tables(file, encoding), sheet)


def preview_import(shop: Shop, rows: BookRows) -> ImportPreview:
    """Returns what the import would change, without writing anything."""
    compared = catalogue.compare(shop, rows.rows)
    problems = sorted((*rows.problems, *compared.problems), key=lambda problem: problem.row)
    return ImportPreview(compared.changes, compared.unchanged, problems, [*rows.notes, *compared.notes])


def apply_import(
    shop: Shop, preview: ImportPreview, *, skip_problems: bool = False, on_progress: OnProgress = lambda _: None
) -> None:
    """Writes the changes, and reports the number of books written so far. After an error, repeat the import."""
    if preview.problems and not skip_problems:
        raise RefusedError("nothing was imported, because some rows have problems", argument="skip_problems")
    # Call write_changes even if nothing changed, so that it publishes any books that an interrupted import wrote.
    catalogue.write_changes(shop, preview.changes, on_progress)


def wait_until_indexed(shop: Shop, on_progress: Callable[[int, int], None] = lambda _done, _total: None) -> None:
    """Blocks until semantic search has indexed every book, and reports (done, total) while it waits."""
    detected_by, total = time.monotonic() + _DETECTION_DELAY_S, 0
    while True:
        counters = shop.run(shop.suggestions.GetCounters, GetCountersRequest(), timeout=TIMEOUT_S).counters
        left = int(counters.get(BOOKS_WITHOUT_VECTOR, 0))
        if not left and (total or time.monotonic() >= detected_by):
            return
        total = max(total, left)
        on_progress(total - left, total)
        time.sleep(_POLL_INTERVAL_S)
