"""Finds the books whose cover image PostgreSQL has lost. Only a backup or another upload brings an image back."""

import itertools
from collections.abc import Iterable, Sequence
from typing import Final

from suggestions.book_writer import BookWriter
from utils.catalogue import CatalogueBook
from utils.observe.logging import get_logger

log = get_logger()

_RECHECKED_MAX: Final = 500


class LostCovers:
    """An image is stored before its book refers to it, so an absent image is lost. May raise StoreUnavailableError."""

    def __init__(self, writer: BookWriter) -> None:
        self._writer = writer
        # The digest of each lost image, by the key of its book.
        self._lost: dict[str, str] = {}

    async def update(self, books: Sequence[CatalogueBook], removed: Iterable[str]) -> None:
        absent = await self._writer.absent_covers({book.cover for book in books if book.cover})
        lost = {book.key: book.cover for book in books if book.cover in absent}
        if lost:
            log.error("alarm: PostgreSQL has lost covers; restore them, or upload them again", books=list(lost))
        for key in (*removed, *(book.key for book in books)):
            self._lost.pop(key, None)
        self._lost |= lost

    async def recheck(self) -> bool:
        """Returns True if none is lost. Call it periodically, because a restored image changes no book."""
        some = dict(itertools.islice(self._lost.items(), _RECHECKED_MAX))
        absent = await self._writer.absent_covers(set(some.values()))
        for key, digest in some.items():
            if digest not in absent:
                del self._lost[key]
        return not self._lost
