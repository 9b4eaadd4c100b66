"""Searches the books and their vectors in PostgreSQL (pgvector), and reads what customers have bought."""

from collections.abc import Collection, Sequence
from typing import Any, Final

from pgvector import Vector
from psycopg.rows import TupleRow

from suggestions import queries
from suggestions.book_rows import plain_sku, plain_title
from suggestions.encoder import ENGLISH, Model
from suggestions.listings import DESCRIPTION_LENGTH_MIN, Candidate, Listing
from suggestions.postgres import Postgres, TableMissingError
from utils.domain.order import Book
from utils.domain.spelling import without_accents

# Recommendations use only this many of a customer's latest orders, because older orders barely improve them.
_ORDERS_MAX: Final = 50
# Sales are counted in this many of the shop's latest orders, and for this many of their books.
_SALES_ORDERS_MAX: Final = 5_000
_SALES_BOOKS_MAX: Final = 1_000
# The cosine similarity below which a book has little to do with a basket.
_RELATED_SIMILARITY_MIN: Final = 0.35
# Spelling correction assumes that at least this many letters at the start of a word are correct, because typos there
# are rare.
_PREFIX_LENGTH_MIN: Final = 3
_PREFIX_LENGTH_MAX: Final = 8


class BookStore(Postgres):
    """Use it from a single event loop. Every query can raise StoreUnavailableError."""

    def __init__(self, database_url: str, model: Model = ENGLISH) -> None:
        self._model = model.name
        super().__init__(database_url, connections_max=2, spares_max=2, session=queries.SESSION)
        self._has_orders_table = False

    async def nearest_to_taste(
        self,
        basket: Collection[str],
        bought: Collection[str],
        limit: int,
        *,
        also: Collection[str] = (),
        timeout_s: float,
    ) -> list[Candidate]:
        """Returns the `limit` books nearest to the mean vector of the books in `basket` and `bought`, nearest first.

        The books whose ids are in `also` are added if they are related to that vector. The books in `basket` and
        `bought` are excluded. The result is empty if none of them has a vector.
        """
        parameters = {
            "model": self._model,
            "basket": list(basket),
            "bought": list(bought),
            "limit": limit,
            "also": list(also),
            "also_similarity_min": _RELATED_SIMILARITY_MIN,
        }
        rows = await self.fetch(queries.NEAREST_TO_TASTE, parameters, timeout_s)
        return [
            Candidate(
                Listing(key, book_id, title, author, isbn, tuple(subjects), length >= DESCRIPTION_LENGTH_MIN), cosine
            )
            for key, book_id, title, author, isbn, subjects, length, cosine in rows
        ]

    async def nearest_to_vector(
        self, vector: Sequence[float], limit: int, *, distance_max: float, timeout_s: float
    ) -> tuple[Book, ...]:
        """Returns the nearest books, up to a cosine distance of `distance_max`."""
        parameters = {
            "model": self._model,
            # As text, the vector needs no adapter, whose registration would take longer than a search may.
            "vector": Vector(list(vector)).to_text(),
            "limit": limit,
            "distance_max": distance_max,
        }
        return await self._books(queries.NEAREST_TO_VECTOR, parameters, timeout_s)

    async def exactly(self, text: str, isbn: str = "", *, timeout_s: float) -> tuple[Listing, ...]:
        """Returns exact matches: first by SKU, then by ISBN, then by title."""
        parameters = {"sku": plain_sku(text), "isbn": isbn, "title": plain_title(text)}
        return tuple(Listing(*row) for row in await self.fetch(queries.EXACTLY, parameters, timeout_s))

    async def by_name(self, text: str, limit: int, *, timeout_s: float) -> tuple[Book, ...]:
        """Returns the books whose title, author and ISBN together contain every word of `text`."""
        return await self._books(queries.BY_NAME, {"words": without_accents(text), "limit": limit}, timeout_s)

    async def by_words(
        self, text: str, limit: int, *, only_without_vector: bool = False, timeout_s: float
    ) -> tuple[Book, ...]:
        """Returns the books that contain any word of `text` after stemming, best match first."""
        lacked_model = self._model if only_without_vector else None
        parameters = {"words": without_accents(text), "limit": limit, "lacked_model": lacked_model}
        return await self._books(queries.BY_WORDS, parameters, timeout_s)

    async def names_near(self, word: str, *, timeout_s: float) -> tuple[str, ...]:
        """Returns the titles and author names in which a correctly spelt version of `word` may appear.

        The result is empty if any book contains `word` itself. `word` must consist of at least three letters.
        """
        lengths = range(min(len(word), _PREFIX_LENGTH_MAX), _PREFIX_LENGTH_MIN - 1, -1)
        parameters = {"beginnings": [word[:length] for length in lengths], "word": word}
        rows = await self.fetch(queries.NAMES_NEAR, parameters, timeout_s)
        return tuple(name for row in rows for name in row)

    async def bought(self, customer_hash: str, *, timeout_s: float) -> frozenset[str]:
        """Returns the keys of the books in a customer's latest approved orders with a simulated payment.

        Orders that are not in PostgreSQL yet are left out.
        """
        parameters = {"customer_hash": customer_hash, "orders": _ORDERS_MAX}
        return frozenset(key for (key,) in await self._from_orders(queries.BOUGHT, parameters, timeout_s))

    async def orders_by_book(self, *, is_live: bool = False, timeout_s: float) -> dict[str, int]:
        """Returns the keys of the books that sold best lately, best first, each with its number of paid orders.

        Orders under review do not count. Nor do simulated ones, if the shop `is_live`.
        """
        parameters = {"orders": _SALES_ORDERS_MAX, "books": _SALES_BOOKS_MAX, "is_live": is_live}
        return dict(await self._from_orders(queries.ORDERS_BY_BOOK, parameters, timeout_s))

    async def _from_orders(self, query: str, parameters: dict[str, Any], timeout_s: float) -> list[TupleRow]:
        # The order queue may not have created its table yet, and PostgreSQL would log the failed query as an error.
        if not self._has_orders_table:
            ((self._has_orders_table,),) = await self.fetch(queries.HAS_ORDERS, {}, timeout_s)
        try:
            return await self.fetch(query, parameters, timeout_s) if self._has_orders_table else []
        except TableMissingError:
            # PostgreSQL has come back without its data.
            self._has_orders_table = False
            return []

    async def _books(self, query: str, parameters: dict[str, Any], timeout_s: float) -> tuple[Book, ...]:
        return tuple(Book(*row) for row in await self.fetch(query, parameters, timeout_s))
