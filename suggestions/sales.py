"""Counts how often this shop has sold each work lately.

| PostgreSQL | the suggestions | who is told |
|---|---|---|
| is down | use the last counts, or none after a restart | the indexer's log |
| is too slow for the query, or refuses it | the same, and the query is repeated less and less often | the log |
| is back without its data | use the orders that it has | the queue, which restores them |

No order waits for the counts. They are refreshed only after a suggestion has used them, so an idle shop counts nothing.
"""

import math
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from suggestions.book_store import BookStore
from suggestions.listings import Listing, Listings
from suggestions.postgres import StoreUnavailableError
from suggestions.ticks import until_next_tick_s
from suggestions.works import Works
from utils.runtime.retries import Backoff, repeat
from utils.storage.postgres import ServerDownError

REFRESH_INTERVAL_S: Final = 60.0
RETRY_INTERVAL_S: Final = 4.0
QUERY_TIMEOUT_S: Final = 5.0
_BACKOFF: Final = Backoff(first_s=RETRY_INTERVAL_S, longest_s=REFRESH_INTERVAL_S, jitter=0)
# This many books are candidates for every basket that they resemble.
BEST_SELLERS: Final = 40
# A work needs at least this many orders for full popularity, so a new shop's first sale makes no best seller.
_POPULAR_ORDERS_MIN: Final = 10


class WorkSales:
    """The orders of each work, summed over its editions."""

    def __init__(self, orders: Mapping[Listing, int] = {}) -> None:
        self._works = Works()
        self._orders: Counter[Listing] = Counter()
        for book, count in orders.items():
            edition = self._works.edition_of(book)
            if edition is None:
                self._works.add(book)
            self._orders[edition or book] += count
        self._orders_max = max((_POPULAR_ORDERS_MIN, *self._orders.values()))
        # Each best seller has its popularity.
        self.best_sellers = {book: self.popularity_of(book) for book, _ in self._orders.most_common(BEST_SELLERS)}

    def popularity_of(self, book: Listing) -> float:
        """Ranges from 0 to 1. It is a square root, so that a few best sellers do not fill every list."""
        edition = self._works.edition_of(book) if self._orders else None
        return 0.0 if edition is None else math.sqrt(self._orders[edition] / self._orders_max)


class SalesWatcher:
    """Counts the sales in a single background task."""

    def __init__(self, store: BookStore, listings: Listings, is_live: Callable[[], bool] = lambda: False) -> None:
        self._is_live = is_live
        self._store = store
        self._listings = listings
        self._sales = WorkSales()
        self._reads = 0

    def sales(self) -> WorkSales:
        self._reads += 1
        return self._sales

    async def run(self, is_catalogue_known: Callable[[], bool]) -> None:
        """Runs until it is cancelled."""
        state_at_last_count: tuple[int, bool] | None = None

        async def poll() -> float:
            nonlocal state_at_last_count
            # A count drops the books that are not listed yet, so it is repeated soon after the catalogue is known.
            interval_s = REFRESH_INTERVAL_S if is_catalogue_known() else RETRY_INTERVAL_S
            state = self._reads, is_catalogue_known()
            try:
                if state != state_at_last_count:
                    await self.refresh()
                    state_at_last_count = state
            except StoreUnavailableError as error:
                if not isinstance(error.__cause__, ServerDownError):
                    raise
                return until_next_tick_s(RETRY_INTERVAL_S)
            return until_next_tick_s(interval_s)

        await repeat(
            "count the sales", poll, every_s=REFRESH_INTERVAL_S, survives=StoreUnavailableError, backoff=_BACKOFF
        )

    async def refresh(self) -> None:
        """Raises StoreUnavailableError, and the previous counts then stay."""
        orders = await self._store.orders_by_book(is_live=self._is_live(), timeout_s=QUERY_TIMEOUT_S)
        self._sales = WorkSales({book: orders[book.key] for book in self._listings.of(orders)})
