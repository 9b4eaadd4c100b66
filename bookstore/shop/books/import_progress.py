"""What the database remembers about the import of a book list.

Each list has a progress key in the database, named after a digest of the list's rows. The transaction that writes a
batch also advances the progress key by compare-and-set. An interrupted import can therefore resume where it stopped,
and a repeated import is recognised.
"""

import hashlib
from collections.abc import Callable, Iterable, Sequence
from typing import Final

import msgspec

from bookstore.shop import storage
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.rows import BookRow
from bookstore.shop.connection import Shop
from utils.db_client.keys import IMPORT_PREFIX

# This key is 1 from the import of one of the shop's own exports until the next export. An edited export can look
# exactly like a fresh one after its copies were sold, so the file alone cannot show that it is old.
EXPORT_IS_OLD_KEY: Final = f"{IMPORT_PREFIX}export-is-old"


class ImportProgress(msgspec.Struct, frozen=True):
    """The value of a list's progress key."""

    rows_done: int = 0
    # A resumed import keeps the options with which it was started.
    again: bool = False
    restore: bool = False
    written_at: str = ""
    counts: Counts | None = None
    # If the list is a delivery, or corrects one, this names its record in deliveries.py.
    delivery_id: str = ""


class Start(msgspec.Struct, frozen=True):
    """Where an import starts and with which options, given the earlier imports of the same list."""

    # The rows, in the order that the progress refers to.
    rows: Sequence[BookRow]
    # The list's progress key, with its version and value. The version is 0 if the list is new.
    key: str
    version: int
    stored: ImportProgress
    # The first row to write, and the options that apply.
    progress: ImportProgress
    # True if the list was imported completely, and the owner has not asked to apply it again.
    is_repeat: bool
    warnings: Sequence[str]


def find_start(shop: Shop, rows: Sequence[BookRow], requested: ImportProgress, *, is_correction: bool = False) -> Start:
    """Looks up the list's earlier imports. `requested` has the options that the owner has given this time.

    A correction is never a repeat, because it applies only what the delivery's record lacks.
    """
    rows, key = _identified(rows, lambda row: row)
    stored, version = storage.read_json(shop, key, ImportProgress)
    if not version and any(row.former_title for row in rows):
        former_rows, former_key = _identified(rows, BookRow.as_former)
        former, former_version = storage.read_json(shop, former_key, ImportProgress)
        if former_version:
            rows, key, stored, version = former_rows, former_key, former, former_version

    progress = requested
    is_repeat = False
    warnings = []
    if version and stored.rows_done < len(rows):
        progress = _resumed(stored, requested)
        warnings.append(f"An interrupted import of this list resumes after {stored.rows_done:,} of {len(rows):,} rows.")
        if stored.counts:
            warnings.append(f"Its quantities are still read as {stored.counts.phrase}.")
    elif version and rows and not is_correction:
        warnings.append(f"This list was already imported on {stored.written_at}.")
        is_repeat = not requested.again
        if is_repeat and shop.has_queue:
            progress = msgspec.structs.replace(requested, counts=requested.counts or stored.counts)
    return Start(
        rows=rows,
        key=key,
        version=version,
        stored=stored,
        progress=progress,
        is_repeat=is_repeat,
        warnings=warnings,
    )


def is_delivery(rows: Iterable[BookRow]) -> bool:
    return any(row.copies_added for row in rows)


def is_own_export(rows: Iterable[BookRow]) -> bool:
    return any(row.copies_exported is not None for row in rows)


def export_is_old(shop: Shop) -> bool:
    entry = storage.read_entry(shop, EXPORT_IS_OLD_KEY)
    return bool(entry and entry.value)


def _identified(rows: Sequence[BookRow], as_read: Callable[[BookRow], BookRow]) -> tuple[Sequence[BookRow], str]:
    """Returns the rows in the order that their progress refers to, and the key of that progress."""
    if not is_delivery(rows):
        return rows, _progress_key(_cells(as_read(row)) for row in rows)
    # A delivery is identified by its books and quantities, not by the order of its rows. Sort the rows, so that an
    # interrupted import resumes at the right place even if the file has been reordered.
    rows = sorted(rows, key=lambda row: _delivered(as_read(row)))
    return rows, _progress_key(_delivered(as_read(row)) for row in rows)


def _resumed(stored: ImportProgress, requested: ImportProgress) -> ImportProgress:
    return ImportProgress(
        rows_done=stored.rows_done,
        again=requested.again or stored.again,
        restore=requested.restore or stored.restore,
        counts=stored.counts or requested.counts,
        delivery_id=stored.delivery_id,
    )


def _delivered(row: BookRow) -> tuple[str, int]:
    return row.book_id or row.isbn or row.sku or row.title, row.copies_added or 0


def _cells(row: BookRow) -> dict[str, object]:
    """Returns the row's non-empty fields without its row number, so that the list's digest ignores the file format."""
    cells = msgspec.structs.asdict(row).items()
    # Earlier releases lacked the last two fields, and the lists that they imported must keep their digests.
    left_out = ("row", "counts", "former_title")
    return {name: value for name, value in cells if name not in left_out and value not in (None, "", ())}


def _progress_key(rows: Iterable[object]) -> str:
    digest = hashlib.sha256()
    for row in rows:
        digest.update(msgspec.json.encode(row))
    return IMPORT_PREFIX + digest.hexdigest()[:32]
