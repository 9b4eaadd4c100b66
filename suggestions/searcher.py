"""Semantic and full-text search of the catalogue."""

import re
from collections.abc import Awaitable, Callable, Container
from dataclasses import dataclass
from difflib import get_close_matches
from itertools import zip_longest
from typing import Final, Literal

from stdnum import isbn

from suggestions.book_store import BookStore
from suggestions.encoder import ENGLISH
from suggestions.query_encoder import EncoderBusyError, QueryEncoder
from suggestions.topic import topic_of
from utils.catalogue import placeholders
from utils.domain.order import Book
from utils.domain.spelling import code, without_accents
from utils.observe.counters import count

QUERY_TIMEOUT_S: Final = 1.0
DISTANCE_MAX: Final = ENGLISH.distance_max
_ISBN: Final = re.compile(r"(?:isbn(?:-?1[03])?:? *)?([0-9][0-9 -]{8,}[0-9x])")
_WORD: Final = re.compile(r"\w+")
# Shorter words are not spell-corrected, because they resemble too many names.
_NAME_LENGTH_MIN: Final = 5
# The minimum similarity ratio (difflib) for a spelling correction.
_SIMILARITY_MIN: Final = 0.8


@dataclass(frozen=True)
class Found:
    """Search results, best match first."""

    books: tuple[Book, ...]
    ranking: Literal["semantic", "full-text"]


class Searcher:
    """Searches by vector. Uses full-text search if the encoder is busy, and for books that have no vector yet."""

    def __init__(
        self,
        store: BookStore,
        encoder: QueryEncoder,
        sold_out: Callable[[], Container[str]],
        on_semantic: Callable[[bool], Awaitable[None]],
        distance_max: float = DISTANCE_MAX,
    ) -> None:
        """`on_semantic` is called with True if semantic search covers all books, and with False otherwise."""
        self._store = store
        self._encoder = encoder
        self._sold_out = sold_out
        self._on_semantic = on_semantic
        self._distance_max = distance_max
        self._complete: bool | None = None

    async def set_vectors(self, complete: bool) -> None:
        """Records whether every book has a vector.

        Call this periodically, because the encoder loads in the background.
        """
        complete = complete and self._encoder.is_loaded
        if complete != self._complete:
            self._complete = complete
            await self._on_semantic(complete)

    async def search(self, query: str, limit: int) -> Found:
        """Returns at most `limit` books. A placeholder must match exactly. Raises StoreUnavailableError."""
        # Normalise case and whitespace, which the model ignores, so that such variants share a cached vector.
        text = " ".join(query.lower().split())
        number = _ISBN.fullmatch(code(text))
        exact = await self._exactly(text, isbn.compact(number[1], convert=True) if number else "")
        if number:
            # An ISBN needs an exact match, so semantic search is skipped.
            found = Found((), "full-text")
        else:
            text = text if exact else await self._respelt(text)
            # The extra books take the places of any placeholders.
            wanted = limit + len(placeholders())
            found = await self._by_meaning(text, wanted) or Found(
                await self._store.by_words(topic_of(text), wanted, timeout_s=QUERY_TIMEOUT_S), "full-text"
            )
        count(f"suggestions.search.{found.ranking}")
        similar = (book for book in found.books if book not in placeholders())
        return Found(tuple(dict.fromkeys((*exact, *similar)))[:limit], found.ranking)

    async def _exactly(self, text: str, isbn_digits: str) -> list[Book]:
        """Copies in stock come first, because a second-hand shop may still list many sold copies."""
        copies = await self._store.exactly(text, isbn_digits, timeout_s=QUERY_TIMEOUT_S)
        sold_out = self._sold_out()
        return [copy.book for copy in sorted(copies, key=lambda copy: copy.key in sold_out)]

    async def _respelt(self, text: str) -> str:
        """Spell-corrects the topic's longest word against titles and authors: "leo tolstoi" becomes "leo tolstoy"."""
        word = max(topic_of(text).split(), key=len, default="")
        plain = without_accents(word)
        if len(plain) < _NAME_LENGTH_MIN or not plain.isalpha():
            return text
        names = await self._store.names_near(plain, timeout_s=QUERY_TIMEOUT_S)
        words = _WORD.findall(without_accents(" ".join(names)).lower())
        like = get_close_matches(plain, {word for word in words if word[0] == plain[0]}, n=1, cutoff=_SIMILARITY_MIN)
        return text.replace(word, like[0]) if like else text

    async def _by_meaning(self, text: str, limit: int) -> Found | None:
        """Searches by vector. Returns None if the encoder is busy, or if indexing is unfinished and nothing matches."""
        try:
            vector = await self._encoder.vector_of(text)
        except EncoderBusyError:
            return None
        # Embeddings represent names poorly, so exact matches on title and author are added.
        named = await self._store.by_name(text, limit, timeout_s=QUERY_TIMEOUT_S)
        near = await self._store.nearest_to_vector(
            vector, limit, distance_max=self._distance_max, timeout_s=QUERY_TIMEOUT_S
        )
        if not self._complete:
            if not near:
                return None
            others = await self._store.by_words(
                topic_of(text), limit, only_without_vector=True, timeout_s=QUERY_TIMEOUT_S
            )
            # Interleave the two lists, because vector distances and full-text ranks are not comparable.
            near = tuple(book for pair in zip_longest(near, others) for book in pair if book is not None)
        return Found((*named, *near), "semantic")
