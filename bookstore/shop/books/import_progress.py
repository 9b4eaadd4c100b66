"""What the database remembers about the import of a book list.

Each list has a progress key in the database, named after a digest of the list's rows. The transaction that writes a
batch also advances the progress key by compare-and-set. An interrupted import can therefore resume where it stopped,
and a repeated import is recognised.
"""

import hashlib
from collections.abc import Iterable
from typing import Final

import msgspec

from bookstore.shop import storage
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.rows import BookRow
from bookstore.shop.connection import Shop

# The 1 in this prefix is the format version of the stored `Progress`.
PROGRESS_PREFIX: Final = "import:1:"
# This key is 1 from the import of one of the shop's own exports until the next export. An edited export can look
# exactly like a fresh one after its copies were sold, so the file alone cannot show that it is old.
EXPORT_IS_OLD_KEY: Final = f"{PROGRESS_PREFIX}export-is-old"


class Progress(msgspec.Struct, frozen=True):
    rows_done: int = 0
    # A resumed import keeps the options with which it was started.
    again: bool = False
    restore: bool = False
    written_at: str = ""
    counts: Counts | None = None


def export_is_old(shop: Shop) -> bool:
    entry = storage.read_entry(shop, EXPORT_IS_OLD_KEY)
    return bool(entry and entry.value)


def delivered(row: BookRow) -> tuple[str, int]:
    return row.book_id or row.isbn or row.sku or row.title, row.copies_added or 0


def filled_cells(row: BookRow) -> dict[str, object]:
    """Returns the row's non-empty fields without its row number, so that the list's digest ignores the file format."""
    cells = msgspec.structs.asdict(row).items()
    # Earlier releases had no `counts`, and the lists that they imported must keep their digests.
    return {name: value for name, value in cells if name not in ("row", "counts") and value not in (None, "", ())}


def progress_key(rows: Iterable[object]) -> str:
    digest = hashlib.sha256()
    for row in rows:
        digest.update(msgspec.json.encode(row))
    return PROGRESS_PREFIX + digest.hexdigest()[:32]
