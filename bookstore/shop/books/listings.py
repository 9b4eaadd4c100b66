"""The sorted lists and the counts that the catalogue cache keeps, so that a page does not visit every book."""

from collections import Counter, defaultdict
from collections.abc import Iterator

from sortedcontainers import SortedList

from bookstore.shop.books import lookup
from bookstore.shop.shop_book import ShopBook
from utils.catalogue import works

# A book with its search text and its key. The text begins with the title, so rows sort by title.
Row = tuple[str, str, ShopBook]


class SortedBooks:
    def __init__(self) -> None:
        self.on_sale: SortedList[Row] = SortedList()
        self.removed: SortedList[Row] = SortedList()
        # The books whose committed copies a count did not find, whether or not they are on sale.
        self.missing: SortedList[Row] = SortedList()
        # The books on sale that can be ordered again, by their available copies.
        self._by_copies: defaultdict[int, SortedList[Row]] = defaultdict(SortedList)
        # The books on sale, by the spelling of their publisher.
        self.publishers = Counter[str]()

    def add(self, row: Row) -> None:
        for rows in self._lists_of(row[2]):
            rows.add(row)
        self._count_publisher(row[2], 1)

    def remove(self, row: Row) -> None:
        for rows in self._lists_of(row[2]):
            rows.remove(row)
        self._count_publisher(row[2], -1)

    def running_low(self, copies_max: int) -> list[SortedList[Row]]:
        """Returns a list for each number of copies up to `copies_max`, starting with the fewest."""
        return [self._by_copies[copies] for copies in sorted(self._by_copies) if copies <= copies_max]

    def with_title_like(self, book: ShopBook) -> Iterator[ShopBook]:
        """Yields the books on sale whose title differs from this one's at most in case and accents."""
        title = lookup.search_text(book).partition("\n")[0]
        # A line feed ends the title in a search text, and the vertical tab is the next character.
        return (other for _, _, other in self.on_sale.irange((f"{title}\n", "", book), (f"{title}\v", "", book)))

    def _lists_of(self, book: ShopBook) -> Iterator[SortedList[Row]]:
        yield self.removed if book.details.removed else self.on_sale
        if book.missing:
            yield self.missing
        if not (book.details.removed or works.is_one_off(book.details.condition)):
            yield self._by_copies[book.copies]

    def _count_publisher(self, book: ShopBook, difference: int) -> None:
        if book.details.removed:
            return
        name = book.details.publisher
        self.publishers[name] += difference
        if not self.publishers[name]:
            del self.publishers[name]
