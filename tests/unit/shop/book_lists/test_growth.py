"""An import's work and memory grow linearly. Function calls are counted, because timings depend on the machine."""

import io
import sys
import tracemalloc
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from stdnum import ean

from bookstore.shop.books import imports
from bookstore.shop.connection import Shop
from utils.db_client.client import DatabaseClient, DatabaseEntry, Operation
from utils.rpc.errors import NotFound

FEW, MANY = 100, 1_000
# The tolerance allows for the fixed overhead of importing a book list.
TOLERANCE = 1.2
CALLS_PER_COLUMN_MAX = 100


class FakeDatabase(DatabaseClient):
    def __init__(self) -> None:
        self.calls = 0
        self.values = 0

    async def read(self, key: str, *, timeout_s: float) -> DatabaseEntry:
        raise NotFound(key)

    async def read_all(self, prefix: str, *, timeout_s: float) -> tuple[DatabaseEntry, ...]:
        return ()

    async def find_book_keys(self, names: object, title_part: str, *, timeout_s: float) -> None:
        """Has no index, so that imports of both sizes read the whole catalogue."""

    async def transact(self, operations: Sequence[Operation], *, timeout_s: float, cause: object) -> None:
        self.calls += 1
        self.values += sum(operation.key.startswith(("book:", "price:", "stock:")) for operation in operations)


def import_books(folder: Path, books: int) -> FakeDatabase:
    file, database = folder / f"{books}.csv", FakeDatabase()
    if not file.exists():
        # All books have the same title, which is the worst case for matching.
        isbns = (f"978{number:09d}" for number in range(books))
        rows = (f"Été,Zoë {isbn},{isbn}{ean.calc_check_digit(isbn)},12.50,{books}" for isbn in isbns)
        file.write_text("\n".join(["Title,Author,ISBN,Price,Copies", *rows]))
    with Shop() as shop, file.open("rb") as opened:
        shop.database = database
        preview = imports.preview_import(shop, imports.read_list(opened))
        assert len(preview.changes) == books
        imports.apply_import(shop, preview)
    return database


def memory(folder: Path, books: int) -> int:
    """Returns the peak memory of an import, in bytes."""
    tracemalloc.start()
    try:
        import_books(folder, books)
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def function_calls(folder: Path, books: int) -> int:
    return calls_of(lambda: import_books(folder, books))


def calls_of(work: Callable[[], object]) -> int:
    count = 0

    def note(_frame: Any, event: str, _argument: Any) -> None:
        nonlocal count
        count += event in ("call", "c_call")

    sys.setprofile(note)
    try:
        work()
    finally:
        sys.setprofile(None)
    return count


def test_work_and_memory_of_an_import_grow_no_faster_than_its_rows(tmp_path: Path) -> None:
    # Warm up, so that lazy imports and caches are not measured.
    import_books(tmp_path, FEW)
    for needed in (memory, function_calls):
        assert needed(tmp_path, MANY) < needed(tmp_path, FEW) * MANY / FEW * TOLERANCE, needed.__name__


def test_the_empty_columns_of_a_very_wide_table_take_little_work() -> None:
    def calls(columns: int) -> int:
        text = "Title,Price" + "".join(f",Column{number}" for number in range(columns)) + "\nKelp,9"
        return calls_of(lambda: imports.read_list(io.BytesIO(text.encode())))

    calls(MANY)
    assert (calls(3 * MANY) - calls(MANY)) / (2 * MANY) < CALLS_PER_COLUMN_MAX


def test_a_call_to_the_database_writes_many_books(tmp_path: Path) -> None:
    database = import_books(tmp_path, MANY)
    assert database.values == 3 * MANY
    assert database.calls <= MANY / 25
