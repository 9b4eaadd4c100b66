"""The copies that are physically in a live shop, whatever its records say."""

import threading
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager

from tests.support.chaos.inventory import PLENTIFUL


class Shelf:
    """Copies by title. Thread-safe."""

    def __init__(self, copies: Mapping[str, int]) -> None:
        self.copies = Counter(copies)
        self._guard = threading.Lock()
        # The plentiful books are never counted, and waiting for them would leave only one owner at work.
        self._in_hand = {title: threading.Lock() for title in copies if title not in PLENTIFUL}

    @contextmanager
    def handling(self, titles: Iterable[str]) -> Iterator[None]:
        """Keeps other people away from these books, so that nobody counts between a move and its entry in the shop."""
        with ExitStack() as stack:
            for title in sorted(self._in_hand.keys() & set(titles)):
                stack.enter_context(self._in_hand[title])
            yield

    def has(self, copies: Mapping[str, int]) -> bool:
        return all(self.copies[title] >= count for title, count in copies.items())

    def put(self, copies: Mapping[str, int]) -> None:
        with self._guard:
            self.copies.update(copies)

    def take(self, copies: Mapping[str, int]) -> None:
        with self._guard:
            self.copies.subtract(copies)
