"""The queue of books that need a vector."""

import asyncio
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager

from utils.observe.counters import BOOKS_WITHOUT_VECTOR, count


class Backlog:
    """A last-in, first-out queue of book keys, in which sold-out books come last. Use it from a single event loop."""

    def __init__(self) -> None:
        self._waiting: dict[str, None] = {}
        # Books that were sold out when they reached the front of the queue. They wait here until the other books are
        # done.
        self._postponed: dict[str, None] = {}
        self._taken = 0
        self._reported = 0
        self.has_books = asyncio.Event()

    def __len__(self) -> int:
        """The length includes the books in the batch that is being processed."""
        return len(self._waiting) + len(self._postponed) + self._taken

    def add(self, keys: Iterable[str]) -> None:
        for key in keys:
            self._postponed.pop(key, None)
            self._waiting[key] = None
        self._report()

    def restock(self, key: str) -> None:
        """Moves a postponed book to the front."""
        if key in self._postponed:
            self.add((key,))

    @contextmanager
    def batch(self, size: int, sold_out: Container[str]) -> Iterator[list[str]]:
        """Yields up to `size` keys, and requeues them if the `with` block raises. Take only one batch at a time."""
        keys: list[str] = []
        while self._waiting and len(keys) < size:
            key, _ = self._waiting.popitem()
            if key in sold_out:
                self._postponed[key] = None
            else:
                keys.append(key)
        while self._postponed and len(keys) < size:
            keys.append(self._postponed.popitem()[0])
        self._taken = len(keys)
        try:
            yield keys
        except BaseException:
            self.add(reversed(keys))
            raise
        finally:
            self._taken = 0
            self._report()

    def _report(self) -> None:
        count(BOOKS_WITHOUT_VECTOR, len(self) - self._reported)
        self._reported = len(self)
        if self._reported:
            self.has_books.set()
        else:
            self.has_books.clear()
