"""PostgreSQL can use an index for each query, and does so once there are many books."""

import math
import re
from collections.abc import AsyncIterator, Iterator
from typing import Any

import psycopg
import pytest

from suggestions import queries
from suggestions.book_writer import STEPS
from suggestions.encoder import DIMENSIONS, MODEL
from suggestions.queries import NEAREST_TO_TASTE, NEAREST_TO_VECTOR, SESSION
from tests.support.postgres import PostgresServer, running_postgres
from tests.support.suggestions.service_process import store_vectors
from utils.catalogue import load_catalogue

CATALOGUE = load_catalogue()
BY_NEARNESS = "Index Scan using book_embeddings_by_nearness"
VECTOR = str([1.0] * 2 + [0.0] * (DIMENSIONS - 2))
ALSO = {"also": ["1984", "dune"], "also_similarity_min": 2.0}
QUERIES: dict[str, tuple[str, dict[str, Any]]] = {
    "taste": (NEAREST_TO_TASTE, {"model": MODEL, "basket": ["Dune"], "bought": ["Emma"], "limit": 40, **ALSO}),
    "vector": (NEAREST_TO_VECTOR, {"model": MODEL, "vector": VECTOR, "limit": 20, "distance_max": 2.0}),
}
# Adds 4,000 books, each with a distinct vector.
MANY = """
    WITH numbers AS (SELECT generate_series(1, 4000) AS number), made AS (
        INSERT INTO books (book_id, title, author, year, subjects, description, words)
        SELECT 'made-' || number, 'Made ' || number, 'Nobody', 2000, '{}', '', to_tsvector('english', 'w' || number)
        FROM numbers RETURNING book_id
    )
    INSERT INTO book_embeddings (book_id, model, text_sha256, embedding)
    SELECT book_id, %(model)s, '', (
        SELECT array_agg(random() - 0.5) FROM generate_series(1, %(dimensions)s) WHERE book_id IS NOT NULL
    )::vector
    FROM made
"""
COMMON = """
    INSERT INTO books (book_id, key, title, plain_title, author, year, subjects, description, words)
    SELECT number, number, title, title, '', 2000, '{}', repeat('x', 600),
        setweight(to_tsvector(title), 'A') || 'stori:2'
    FROM generate_series(1, 20000) AS number, LATERAL (SELECT (ARRAY['love', 'murder'])[number % 2 + 1] AS title) AS one
"""


@pytest.fixture
async def connection(postgres: PostgresServer) -> AsyncIterator[psycopg.Connection[Any]]:
    """Connects to a database that holds the catalogue, with a vector for each book."""
    angles = {book.title: number / len(CATALOGUE) for number, book in enumerate(CATALOGUE)}
    rest = [0.0] * (DIMENSIONS - 2)
    await store_vectors(postgres, {title: [math.cos(angle), math.sin(angle), *rest] for title, angle in angles.items()})
    with psycopg.connect(postgres.dsn, options=SESSION, autocommit=True) as connection:
        connection.execute("ANALYZE")
        yield connection


@pytest.fixture(scope="module")
def common_words() -> Iterator[psycopg.Connection[Any]]:
    """Connects to a database in which half of the titles are "Love" and the other half are "Murder"."""
    with running_postgres() as postgres, psycopg.connect(postgres.dsn, autocommit=True) as connection:
        for step in STEPS:
            connection.execute(step)
        connection.execute(COMMON)
        connection.execute("VACUUM ANALYZE")
        yield connection


def plan(connection: psycopg.Connection[Any], query: str, named: dict[str, Any]) -> str:
    return "\n".join(line for (line,) in connection.execute(f"EXPLAIN {query}", named).fetchall())


@pytest.mark.parametrize(("query", "named"), QUERIES.values(), ids=QUERIES)
def test_few_books_are_scanned_sequentially_and_the_index_agrees(
    connection: psycopg.Connection[Any], query: str, named: dict[str, Any]
) -> None:
    assert BY_NEARNESS not in plan(connection, query, named)
    exact = connection.execute(query, named).fetchall()
    assert exact
    with connection.transaction():
        connection.execute("SET LOCAL enable_seqscan = off")
        connection.execute("SET LOCAL enable_sort = off")
        assert BY_NEARNESS in plan(connection, query, named)
        found = connection.execute(query, named).fetchall()
    # The vector index is approximate, so its results may differ from an exact search by a few books.
    assert len(found) == len(exact)
    assert sum(row in exact for row in found) >= 0.9 * len(exact)


@pytest.mark.parametrize(
    ("query", "named"),
    [
        (queries.BY_NAME, {"words": "love"}),
        (queries.BY_NAME, {"words": "love murder"}),
        (queries.BY_WORDS, {"words": "story", "lacked_model": MODEL}),
        (queries.BY_WORDS, {"words": "love murder", "lacked_model": None}),
        (queries.NAMES_NEAR, {"word": "story", "beginnings": ["story", "stor", "sto"]}),
        (queries.NAMES_NEAR, {"word": "murdre", "beginnings": ["murdre", "murdr", "murd", "mur"]}),
        (queries.EXACTLY, {"sku": "love", "isbn": "", "title": "love"}),
    ],
)
def test_a_common_word_reads_a_bounded_number_of_books(
    common_words: psycopg.Connection[Any], query: str, named: dict[str, Any]
) -> None:
    [([explained],)] = common_words.execute(f"EXPLAIN (ANALYZE, FORMAT JSON) {query}", {**named, "limit": 20})
    assert books_read(explained["Plan"]) <= queries.FEW_BOOKS + queries.MATCHES_MAX


def test_the_nearest_books_are_looked_up_by_their_ids(connection: psycopg.Connection[Any]) -> None:
    assert "Index Scan using books_pkey" in plan(connection, *QUERIES["taste"])


def books_read(node: dict[str, Any]) -> float:
    rows = (node["Actual Rows"] + node.get("Rows Removed by Filter", 0)) * node["Actual Loops"]
    own: float = rows if node.get("Relation Name") == "books" else 0
    return own + sum(map(books_read, node.get("Plans", ())))


@pytest.mark.slow
def test_many_books_are_searched_by_the_index(connection: psycopg.Connection[Any]) -> None:
    # Inserting 4,000 books may exceed the session's statement timeout.
    connection.execute("SET statement_timeout = 0")
    connection.execute(MANY, {"model": MODEL, "dimensions": DIMENSIONS})
    connection.execute("ANALYZE")
    for query, named in QUERIES.values():
        assert BY_NEARNESS in plan(connection, query, named)
    for model in (None, MODEL):
        named = {"words": "w77 w78", "limit": 5, "lacked_model": model}
        assert re.search("Index Scan on books_by_words", plan(connection, queries.BY_WORDS, named))
    rows = connection.execute(QUERIES["taste"][0], QUERIES["taste"][1]).fetchall()
    assert len(rows) == 40
    assert not {"dune", "emma"} & {row[1] for row in rows}
