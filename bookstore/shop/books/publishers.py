"""Counts the books on sale by publisher, to find the publishers whose addresses the settings lack."""

from collections import Counter
from collections.abc import Iterable, Mapping

from bookstore.shop.books import catalogue_cache
from bookstore.shop.connection import Shop
from utils.settings.schema import ShopSettings, publisher_key


class BooksByPublisher:
    def __init__(self, publishers: Iterable[str] | Mapping[str, int]) -> None:
        """Takes the publisher of each book, which may be empty, or the number of books of each."""
        spellings = Counter(publishers)
        self.without_publisher = spellings.pop("", 0)
        self._counts: Counter[str] = Counter()
        # The most frequent spelling stands for the others.
        self._names: dict[str, str] = {}
        for name, count in spellings.most_common():
            self._names.setdefault(publisher_key(name), name)
            self._counts[publisher_key(name)] += count

    def count(self, name: str) -> int:
        return self._counts[publisher_key(name)]

    def without_address(self, settings: ShopSettings) -> list[str]:
        """Returns the names, starting with the publisher of the most books."""
        known = {publisher_key(each.name) for each in settings.publishers}
        keys = sorted(self._counts.keys() - known, key=lambda key: (-self._counts[key], key))
        return [self._names[key] for key in keys]


def books_by_publisher(shop: Shop) -> BooksByPublisher:
    with catalogue_cache.current(shop) as cache:
        return BooksByPublisher(cache.listings.publishers)
