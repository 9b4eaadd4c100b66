"""Suggests books for a basket and a customer.

The candidates are the books by the same authors, and similar books: by vector, or by subject if PostgreSQL is
unavailable. ranking.py keeps those for which there is a reason, and sorts them. If a generative model is configured, it
chooses among the best. If they are too few, fillers.py adds others.

All work fits within the caller's deadline:

| peer | the caller gets | who is told |
|---|---|---|
| PostgreSQL is too slow for the deadline | expired results, or books by subject | nobody; the query fills the cache |
| PostgreSQL fails or hangs | the same, and soon without a wait | the log, and the health check |
| the model is too slow, or fails | the candidates, and soon without a wait | the log, and `status` |
"""

import asyncio
import math
from collections.abc import Callable, Collection, Container, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Final, Literal

from cachetools import LRUCache

from suggestions.book_store import BookStore
from suggestions.cache import ReadThroughCache
from suggestions.chooser import Chooser
from suggestions.listings import Candidate, Listing, Listings, are_samples
from suggestions.postgres import StoreUnavailableError
from suggestions.ranking import SuggestionReason, ranked
from suggestions.sales import WorkSales
from suggestions.shortlist import Picks, Shortlist, Taste
from utils.domain.order import Book
from utils.generative_ai.config import AI_SHARE
from utils.generative_ai.errors import GenerativeAiError
from utils.observe.logging import get_logger
from utils.storage.postgres import Outage

log = get_logger()

# How many nearest books to fetch. Sold-out books and duplicates of a work are filtered out afterwards, so more are
# fetched than needed. If too few remain, the query is repeated with the next count.
NEAR_COUNTS: Final = (40, 160, 640)
# A best seller is a candidate only if it is at most this much less similar than the last of the nearest books. A fixed
# threshold is not enough, because a model finds all texts similar in a language that it does not know.
_BEST_SELLER_MARGIN: Final = 0.07
ENTRIES_CACHED_MAX: Final = 4_096
# There is a separate cache for each value in NEAR_COUNTS. Each cache holds the results of this many nearest books. The
# authors' books and the best sellers can double that, to about 20 MB.
NEAR_CACHED_MAX: Final = 25_600
# Cached nearest-neighbour results expire, because another replica may have stored new vectors, and sales change.
NEAR_AGE_S_MAX: Final = 60.0
# Cached purchase histories expire quickly, so that a customer's latest order soon affects suggestions.
BOUGHT_AGE_S_MAX: Final = 10.0
# PostgreSQL counts as unavailable if a query takes this long. A caller waits only until its own deadline.
QUERY_TIMEOUT_S: Final = 3.0
# After a failure, PostgreSQL is not queried for this long, so that other orders do not wait for a timeout.
RETRY_INTERVAL_S: Final = 1.0
# The number of books that the generative model chooses from.
CANDIDATES: Final = 20
# The model's choices are cached for a long time, because each call costs money.
CHOICE_AGE_S_MAX: Final = 3_600.0
# All waiting ends this long before the caller's deadline, which leaves time for the fallback and the response.
RESERVE_S: Final = 0.2

Source = Literal["ai", "vectors", "static"]


@dataclass(frozen=True)
class Suggestions:
    """`source` is the method that selected the books."""

    books: tuple[Book, ...]
    source: Source
    # Why each of the first books is suggested. The others fill the list. Only `recommend` gives reasons, because an
    # order does not store them.
    reasons: tuple[SuggestionReason, ...] = field(default=(), compare=False)

    @classmethod
    def of(cls, listings: Sequence[Listing], source: Source) -> "Suggestions":
        return cls(tuple(listing.book for listing in listings), source)


@dataclass(frozen=True)
class _Near:
    """The candidates of a query by vector. `is_complete` means that a larger query would find no more related books."""

    shortlist: Shortlist
    is_complete: bool
    has_vectors: bool

    def rules_out_all(self, sold_out: Container[str]) -> bool:
        """Given that no book is related, returns True unless stock or more candidates would help."""
        return self.is_complete and not self.shortlist.sold_out_books(sold_out)


class Recommender:
    """Caches query results. While PostgreSQL is unavailable, expired results are served too."""

    def __init__(
        self,
        store: BookStore,
        listings: Listings,
        sold_out: Callable[[], Container[str]],
        chooser: Chooser | None = None,
        sales: Callable[[], WorkSales] = WorkSales,
    ) -> None:
        self._store = store
        self._listings = listings
        self._sold_out = sold_out
        self._chooser = chooser
        self._sales = sales
        self._near = {
            count: ReadThroughCache(
                partial(self._query_near, count), entries_max=NEAR_CACHED_MAX // count, age_s_max=NEAR_AGE_S_MAX
            )
            for count in NEAR_COUNTS
        }
        self._bought = ReadThroughCache(self._query_bought, entries_max=ENTRIES_CACHED_MAX, age_s_max=BOUGHT_AGE_S_MAX)
        self._paused_until = 0.0
        # The indexer's latest finding. While it is False, no order waits for a timeout to find out the same.
        self.is_store_available = True
        self._outage = Outage()
        self.invalidate_caches()

    async def close(self) -> None:
        for cache in self._near.values():
            await cache.close()
        await self._bought.close()

    def invalidate_caches(self) -> None:
        """Call this when books or vectors have changed."""
        for cache in self._near.values():
            cache.clear()
        # Replace the cache instead of clearing it. Model calls still in flight then write their outdated choices to the
        # old cache, which nobody reads. Each choice is stored with its expiry time.
        self._choices: LRUCache[tuple[Taste, int], tuple[Sequence[Listing], float]] = LRUCache(ENTRIES_CACHED_MAX)

    async def suggest(
        self,
        keys: Collection[str],
        limit: int,
        *,
        customer_hash: str = "",
        deadline: float = math.inf,
        without_model: bool = False,
    ) -> Suggestions:
        """Returns at most `limit` suggestions for an order. `deadline` is in event loop time. Never fails.

        The result excludes sold-out books. It also excludes all editions of the books that the customer has in the
        basket or is known to have bought. It has placeholders only if the basket has one.
        """
        if limit == 0:
            return Suggestions((), "static")
        loop = asyncio.get_running_loop()
        wait_until = deadline - RESERVE_S
        chooser = None if without_model else self._chooser
        store_share = 1 if chooser is None else 1 - AI_SHARE
        store_deadline = loop.time() + (wait_until - loop.time()) * store_share
        taste = Taste(frozenset(keys), await self._bought_by(customer_hash, store_deadline))
        if chooser is None:
            picks, source = await self._candidates(taste, limit, store_deadline)
            return Suggestions.of(picks.books, source)
        choices, sold_out = self._choices, self._sold_out()
        chosen, expires_at = choices.get((taste, limit), ((), -math.inf))
        if loop.time() >= expires_at or any(listing.key in sold_out for listing in chosen):
            picks, source = await self._candidates(taste, max(limit, CANDIDATES), store_deadline)
            if not picks.related:
                return Suggestions.of(picks.books[:limit], source)
            # Each order makes its own model call. If calls were shared, stopping one order could cancel another's call.
            by_book = {listing.book: listing for listing in picks.related}
            titles = sorted(listing.title for listing in self._listings.of(taste.basket))
            try:
                books = await chooser.choose(titles, list(by_book), limit, timeout_s=wait_until - loop.time())
            except GenerativeAiError:
                return Suggestions.of(picks.books[:limit], source)
            chosen = [*(by_book[book] for book in books), *picks.fillers][:limit]
            # If the model had to choose from fallback candidates, cache its choice only briefly, so that a better one
            # replaces it soon after PostgreSQL recovers.
            age_s_max = CHOICE_AGE_S_MAX if source == "vectors" else NEAR_AGE_S_MAX
            choices[taste, limit] = (chosen, loop.time() + age_s_max)
        return Suggestions.of(chosen, "ai")

    async def recommend(self, keys: Collection[str], limit: int, *, deadline: float = math.inf) -> Suggestions:
        """Returns books for a basket before checkout, without calling the generative model. Never fails."""
        picks, source = await self._candidates(Taste(frozenset(keys)), limit, deadline - RESERVE_S)
        return Suggestions(tuple(listing.book for listing in picks.books), source, picks.reasons)

    async def _bought_by(self, customer_hash: str, deadline: float) -> frozenset[str]:
        """Returns the customer's past purchases, or an empty set if there is no hash or PostgreSQL is unavailable."""
        try:
            return await self._bought.get(customer_hash, deadline=deadline) if customer_hash else frozenset()
        except (StoreUnavailableError, TimeoutError):
            return frozenset()

    async def _candidates(self, taste: Taste, limit: int, deadline: float) -> tuple[Picks, Source]:
        by_vector: Picks | None = None
        for cache in self._near.values():
            try:
                near = await cache.get(taste, deadline=deadline)
            except (StoreUnavailableError, TimeoutError):
                break
            if not near.has_vectors:
                break
            by_vector = near.shortlist.picks(limit, self._sold_out())
            # A search by subject would add only what the vectors have just ruled out.
            if not by_vector.related and near.rules_out_all(self._sold_out()):
                return by_vector, "vectors"
            if len(by_vector.related) >= limit or near.is_complete:
                break
        if by_vector and by_vector.related:
            return by_vector, "vectors"
        by_subject = self._by_subject(taste, limit)
        return (by_vector, "vectors") if by_vector and not by_subject.related else (by_subject, "static")

    def _by_subject(self, taste: Taste, limit: int) -> Picks:
        owned = self._listings.of(taste.keys)
        for count in NEAR_COUNTS:
            similar = self._listings.on_same_subjects(owned, self._sold_out(), count)
            shortlist = Shortlist(taste, self._ranked(taste, similar), (), self._listings, self._sales())
            picks = shortlist.picks(limit, self._sold_out())
            if len(picks.related) >= limit or len(similar) < count:
                break
        return picks

    def _ranked(self, taste: Taste, similar: Sequence[Candidate]) -> dict[Listing, SuggestionReason | None]:
        """Ranks the similar books together with the other books by the same authors."""
        basket = self._listings.of(sorted(taste.basket))
        bought = self._listings.of(sorted(taste.bought))
        candidates = {candidate.book.key: candidate for candidate in similar}
        # An author's book that is not among the similar ones can be at most as similar as the last of them.
        least = min((candidate.similarity for candidate in similar), default=0.0)
        for book in self._listings.by_same_authors([*basket, *bought], self._sold_out()):
            candidates.setdefault(book.key, Candidate(book, least))
        return ranked(candidates.values(), basket, bought, self._sales(), self._listings.is_broad)

    async def _query_near(self, count: int, taste: Taste) -> _Near:
        best_sellers = [book.book_id for book in self._sales().best_sellers]
        with self._pause_after_failure():
            similar = await self._store.nearest_to_taste(
                taste.basket, taste.bought, count, also=best_sellers, timeout_s=QUERY_TIMEOUT_S
            )
        if len(similar) > count:
            least = similar[count - 1].similarity - _BEST_SELLER_MARGIN
            similar = [candidate for candidate in similar if candidate.similarity >= least]
        books = self._ranked(taste, similar) if similar else {}
        # If most of the nearest books are unrelated, more distant ones will be too. Sample books need no relation.
        related = sum(reason in (SuggestionReason.SIMILAR, None) for reason in books.values())
        is_exhausted = related < count // 2 and not are_samples(self._listings.of(taste.basket))
        is_complete = len(similar) < count or is_exhausted
        kept = dict(islice(books.items(), 2 * count))
        unrelated = [candidate for candidate in similar if candidate.book not in books][: 2 * count - len(kept)]
        shortlist = Shortlist(taste, kept, unrelated, self._listings, self._sales())
        return _Near(shortlist, is_complete, has_vectors=bool(similar))

    async def _query_bought(self, customer_hash: str) -> frozenset[str]:
        with self._pause_after_failure():
            return await self._store.bought(customer_hash, timeout_s=QUERY_TIMEOUT_S)

    @contextmanager
    def _pause_after_failure(self) -> Iterator[None]:
        """A circuit breaker: raises StoreUnavailableError immediately for RETRY_INTERVAL_S after a failed query."""
        loop = asyncio.get_running_loop()
        if not self.is_store_available or loop.time() < self._paused_until:
            raise StoreUnavailableError("queries are paused after a recent failure")
        try:
            yield
        except StoreUnavailableError as error:
            self._paused_until = loop.time() + RETRY_INTERVAL_S
            if self._outage.should_log():
                log.warning("PostgreSQL is unavailable: using cached and static suggestions", cause=str(error))
            raise
        self._outage.end()
