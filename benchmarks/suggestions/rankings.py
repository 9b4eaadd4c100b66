"""The search methods to compare. They use the shop's own code, PostgreSQL indexes and numpy encoder."""

import asyncio
import tempfile
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

from benchmarks.processes import running_postgres
from orchestrator.catalogue.discovery import Discovery
from orchestrator.catalogue.index.book_query import BookQuery
from orchestrator.catalogue.index.catalogue import Catalogue
from suggestions.book_rows import text_of
from suggestions.book_store import BookStore
from suggestions.book_writer import BookWriter
from suggestions.encoder import Model
from suggestions.query_encoder import QueryEncoder, find_model, open_encoder
from suggestions.searcher import Found, Searcher
from suggestions.vectors import VectorWorker
from utils.catalogue import CatalogueBook
from utils.db_client.client import DatabaseEntry
from utils.db_client.keys import price_key, stock_key

# Each ranked list has this many books. An expected book that ranks lower adds nothing to the reciprocal rank.
LIMIT: Final = 20
TIMEOUT_S: Final = 10.0


class Rankings:
    """Each method takes a query, and returns book ids."""

    def __init__(self, books: Sequence[CatalogueBook], store: BookStore, searcher: Searcher) -> None:
        self._popular = [book.book_id for book in sorted(books, key=lambda book: -book.stock)]
        self._store = store
        self._searcher = searcher
        self._catalogue = Catalogue(books)
        for book in books:
            self._catalogue.apply(DatabaseEntry(price_key(book.key), book.price_cents, 1))
            self._catalogue.apply(DatabaseEntry(stock_key(book.key), book.stock, 1))

    async def search_as_storefront(self, query: str) -> Sequence[str]:
        """Runs the orchestrator's search, with a direct call in place of gRPC."""
        loop = asyncio.get_running_loop()
        client: Any = SimpleNamespace(
            search=lambda *request: asyncio.run_coroutine_threadsafe(self._semantic(*request), loop).result()
        )
        finder: Any = SimpleNamespace(cached=lambda: self._catalogue)
        found = await asyncio.to_thread(Discovery(client, finder).search, [query], [str(LIMIT)])
        return [book.book_id for book in found.books]

    async def search_by_words(self, query: str) -> Sequence[str]:
        """Returns the books that the storefront lists before its divider."""
        return [entry.book_id for entry in self._catalogue.search(BookQuery(text=query), range(LIMIT)).books]

    async def search_by_full_text(self, query: str) -> Sequence[str]:
        return [book.book_id for book in await self._store.by_words(query, LIMIT, timeout_s=TIMEOUT_S)]

    async def search_by_popularity(self, _query: str) -> Sequence[str]:
        return self._popular[:LIMIT]

    async def _semantic(self, query: str, limit: int) -> Found:
        async with asyncio.timeout(TIMEOUT_S):
            # Retry, because on a busy machine the search may fall back to full text at first.
            while (found := await self._searcher.search(query, limit)).ranking != "semantic":
                pass
        return found


@asynccontextmanager
async def rankings_of(books: Sequence[CatalogueBook], model: Model) -> AsyncIterator[Rankings]:
    """Starts PostgreSQL with the books and their vectors, and loads the encoder."""
    encoder = QueryEncoder(partial(find_model, "", model), partial(open_encoder, "numpy", model=model))
    with tempfile.TemporaryDirectory(prefix="bookstore-") as directory, running_postgres(Path(directory)) as (url, _):
        await _store_books(url, books, model)
        store = BookStore(url, model)
        try:
            await store.open()
            await encoder.load()
            searcher = Searcher(store, encoder, frozenset, _ignore, model.distance_max)
            await searcher.set_vectors(True)
            # Warm up, because the first query is slower.
            await searcher.search("a warm welcome", LIMIT)
            yield Rankings(books, store, searcher)
        finally:
            await store.close()
            await encoder.close()


async def _store_books(database_url: str, books: Sequence[CatalogueBook], model: Model) -> None:
    writer, worker = BookWriter(database_url, model), VectorWorker(partial(find_model, "", model), model)
    texts = {book.book_id: text_of(book) for book in books}
    try:
        await writer.open()
        vectors = await worker.encode(list(texts.values()))
        await writer.create_tables()
        await writer.write_books(books)
        await writer.save_vectors(texts, vectors)
    finally:
        await worker.close()
        await writer.close()


async def _ignore(_: bool) -> None: ...
