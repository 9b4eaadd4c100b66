"""Search and recommendations through the real process, including outages of PostgreSQL and the database."""

from pathlib import Path

import numpy as np
import pytest

from suggestions.book_rows import text_of
from suggestions.encoder import DIMENSIONS
from tests.integration.db_node.database_cluster import database_processes
from tests.support.model import encoder
from tests.support.postgres import PostgresServer
from tests.support.suggestions.examples import ADA, completed, write
from tests.support.suggestions.service_process import NOT_SERVING, SERVING, Service, running, store_vectors
from tests.support.waiting import eventually_async
from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, encode, own_book_id
from utils.db_client.client import DatabaseClient, Operation
from utils.db_client.keys import details_key, stock_key
from utils.pb import suggestions_pb2, suggestions_pb2_grpc
from utils.rpc.errors import InvalidArgument, Unavailable

CATALOGUE = load_catalogue()
SEMANTIC_SEARCH = "semantic-search"


def vectors(*titles: str) -> dict[str, list[float]]:
    """Returns the model's vectors for `titles`, and random ones for all other books."""
    chance = np.random.default_rng(7).normal(size=(len(CATALOGUE), DIMENSIONS))
    stored = {book.title: vector for book, vector in zip(CATALOGUE, chance.tolist(), strict=True)}
    model = encoder()
    stored |= {book.title: model.encode([text_of(book)])[0] for book in CATALOGUE if book.title in titles}
    return stored


def a_line_of(*titles: str) -> dict[str, list[float]]:
    """Returns vectors that place the books in `titles` on a line, at increasing distances from the first one.

    All other books are placed far away.
    """
    stored = {book.title: [-1.0, *[0.0] * (DIMENSIONS - 1)] for book in CATALOGUE}
    stored |= {title: [1.0, 0.1 * place, *[0.0] * (DIMENSIONS - 2)] for place, title in enumerate(titles)}
    return stored


async def expect_suggestions(service: Service, customer_hash: str, titles: list[str]) -> None:
    async def are_suggested() -> bool:
        response = await service.suggest("Dune", customer_hash=customer_hash)
        return [book.title for book in response.books] == titles

    await eventually_async(are_suggested, f"{titles} are suggested for Dune")


async def semantic_search(service: Service, query: str, limit: int = 5) -> list[str]:
    """Returns the titles found. The service falls back to full-text search until the query's vector is ready."""

    async def semantic() -> suggestions_pb2.SearchBooksResponse | None:
        found = await service.search(query, limit)
        return found if found.ranking == "semantic" else None

    return [book.title for book in (await eventually_async(semantic, f"{query} has a vector")).books]


async def test_search_uses_full_text_while_vectors_are_computed(postgres: PostgresServer) -> None:
    async with running(postgres) as service:
        await service.eventually_healthy(SERVING)
        found = await service.search("whales")
        assert (found.ranking, found.books[0].title) == ("full-text", "Moby-Dick")
        await service.eventually_healthy(NOT_SERVING, SEMANTIC_SEARCH)


async def test_search_is_semantic_after_indexing_and_again_after_an_outage(
    postgres: PostgresServer,
) -> None:
    await store_vectors(postgres, vectors("Moby-Dick", "Dracula", "The Martian"))
    async with running(postgres) as service:
        await service.eventually_healthy(SERVING, SEMANTIC_SEARCH)
        # The query word occurs nowhere in the catalogue, so only semantic search can find the book.
        assert (await semantic_search(service, "astronaut"))[0] == "The Martian"
        assert await semantic_search(service, "vampires", limit=1) == ["Dracula"]
        assert await semantic_search(service, "football results") == []
        postgres.stop()
        await service.eventually_healthy(NOT_SERVING, SEMANTIC_SEARCH)
        with pytest.raises(Unavailable):
            await service.search("astronaut")
        recommended = await service.recommend("Dune")
        assert (recommended.source, len(recommended.books)) == ("static", 3)
        postgres.start()
        await service.eventually_healthy(SERVING, SEMANTIC_SEARCH)
        assert (await service.search("astronaut")).ranking == "semantic"


async def test_recommendations_match_the_basket(postgres: PostgresServer) -> None:
    await store_vectors(postgres, a_line_of("Dune", "Dracula", "Faust", "Momo"))
    async with running(postgres) as service:
        await service.eventually_healthy(SERVING, SEMANTIC_SEARCH)
        first = await service.recommend("Dune")
        assert (first.source, [book.title for book in first.books]) == ("vectors", ["Dracula", "Faust", "Momo"])
        assert first.reasons == ["similar"] * 3
        second = await service.recommend("Dune", "Dracula")
        assert [book.title for book in second.books][:2] == ["Faust", "Momo"]
        assert len((await service.recommend("no such book")).books) == 3


async def test_sold_out_books_are_not_suggested_until_restocked(postgres: PostgresServer, tmp_path: Path) -> None:
    await store_vectors(postgres, a_line_of("Dune", "Dracula", "Faust", "Momo", "Beloved"))
    async with database_processes(tmp_path) as nodes:
        client = DatabaseClient(nodes.addresses)
        for title in ("Dracula", "Faust", "Momo", "Beloved"):
            await client.write(stock_key(title), 3, timeout_s=20)
        async with running(postgres, nodes.addresses) as service:
            await expect_suggestions(service, "", ["Dracula", "Faust", "Momo"])
            await client.write(stock_key("Dracula"), 0, timeout_s=20)
            await expect_suggestions(service, "", ["Faust", "Momo", "Beloved"])
            await client.write(stock_key("Dracula"), 1, timeout_s=20)
            await expect_suggestions(service, "", ["Dracula", "Faust", "Momo"])
        await client.close()


async def test_search_finds_a_corrected_title_and_every_copy(postgres: PostgresServer, tmp_path: Path) -> None:
    await store_vectors(postgres, a_line_of("Dune"))
    first, second = "The Quiet Mil", "The Quiet Mill"
    async with database_processes(tmp_path) as nodes, running(postgres, nodes.addresses) as service:
        client = DatabaseClient(nodes.addresses)

        async def expect(query: str, *books: tuple[str, str]) -> None:
            async def are_found() -> bool:
                found = (await service.search(query, limit=len(books))).books
                return {(book.book_id, book.title) for book in found} == {(own_book_id(k), t) for k, t in books}

            await eventually_async(are_found, f"{query} finds {books}")

        await service.eventually_healthy(SERVING)
        details = BookDetails(isbn="9780451524935", sku="U-1")
        await client.transact([Operation(details_key(first), encode(details))], timeout_s=20)
        await expect("u-1", (first, first))
        for key, sku in ((first, "U-1"), (second, "U-2")):
            details = BookDetails(title=second, isbn="9780451524935", sku=sku)
            await client.transact([Operation(details_key(key), encode(details))], timeout_s=20)
        for query in ("0-451-52493-4", "quiet mill"):
            await expect(query, (first, second), (second, second))
        await expect("U-2", (second, second))
        await client.close()


async def test_customers_are_not_offered_what_they_bought(postgres: PostgresServer) -> None:
    await store_vectors(postgres, a_line_of("Dune", "Dracula", "Faust", "Momo", "Beloved"))
    await write(postgres, completed(1, ADA, "Dracula", "Faust"))
    async with running(postgres) as service:
        await expect_suggestions(service, "b" * 32, ["Dracula", "Faust", "Momo"])
        suggested = await service.suggest("Dune", customer_hash=ADA)
        assert [book.title for book in suggested.books][:2] == ["Momo", "Beloved"]


async def test_malformed_requests_are_refused(postgres: PostgresServer) -> None:
    async with running(postgres) as service:
        stub = suggestions_pb2_grpc.DiscoveryServiceStub(service.channel)
        for query in ("", "  \t", "x" * 201, "whale\0"):
            with pytest.raises(InvalidArgument):
                await stub.SearchBooks(suggestions_pb2.SearchBooksRequest(query=query, limit=5), timeout=5)
        with pytest.raises(InvalidArgument):
            await stub.SearchBooks(suggestions_pb2.SearchBooksRequest(query="whale", limit=51), timeout=5)
        for titles, limit in ((["x" * 201], 3), (["Dune"] * 101, 3), (["Dune"], 21), (["Dune\0"], 3)):
            with pytest.raises(InvalidArgument):
                await stub.RecommendBooks(suggestions_pb2.RecommendBooksRequest(titles=titles, limit=limit), timeout=5)
