"""Stores synthetic vectors, because computing 200,000 real ones takes hours."""

import struct
from collections.abc import Iterator, Sequence
from typing import Any, Final

import numpy as np
import psycopg
from psycopg.rows import namedtuple_row

from suggestions.book_rows import digest_of, text_of
from suggestions.encoder import DIMENSIONS, MODEL
from suggestions.minilm import MiniLmEncoder
from suggestions.model import fetch

# The synthetic vectors cluster around the real vectors of this many books, so that real queries find neighbours.
CLUSTERS: Final = 64
# Real embeddings have a low intrinsic dimension, which determines the cost of an HNSW search. To imitate that, the
# synthetic noise spans only this many dimensions.
NOISE_DIMENSIONS: Final = 24
NOISE_LENGTH: Final = 0.7
# The HNSW graph of 200,000 vectors takes about 450 MB. A build that exceeds this setting is many times slower.
BUILD_MEMORY: Final = "1GB"
_INDEX: Final = "book_embeddings_by_nearness"
_BOOKS: Final = """
    SELECT books.book_id, title, author, subjects, description, text_sha256
    FROM books LEFT JOIN book_embeddings AS stored ON stored.book_id = books.book_id AND model = %s
"""


def fill_vectors(database_url: str) -> None:
    """Stores a synthetic vector for every book whose vector is missing or outdated.

    The suggestions service may keep running, but searches fail until this function returns, because the table is locked
    while its index is rebuilt.
    """
    with psycopg.connect(database_url) as connection:
        connection.execute("LOCK TABLE book_embeddings")
        digests, texts = _books_without_vector(connection)
        if not digests:
            return
        centres = MiniLmEncoder(fetch()).encode(texts)
        [(create_index,)] = connection.execute("SELECT pg_get_indexdef(%s::regclass)", (_INDEX,)).fetchall()
        connection.execute(f"DROP INDEX {_INDEX}")
        connection.execute("DELETE FROM book_embeddings WHERE model = %s AND book_id = ANY(%s)", (MODEL, list(digests)))
        columns = "book_id, model, text_sha256, embedding"
        with connection.cursor().copy(f"COPY book_embeddings ({columns}) FROM STDIN (FORMAT BINARY)") as copy:
            copy.set_types(["text", "text", "bytea", "bytea"])
            for (book_id, digest), vector in zip(digests.items(), _vectors_around(centres), strict=False):
                copy.write_row((book_id, MODEL, digest, vector))
        connection.execute(f"SET LOCAL maintenance_work_mem = '{BUILD_MEMORY}'")
        connection.execute(create_index)
        connection.execute("ANALYZE books, book_embeddings")


def _books_without_vector(connection: psycopg.Connection[Any]) -> tuple[dict[str, bytes], list[str]]:
    """Finds the books that have no up-to-date vector.

    Returns a map from book id to text digest for all of them, and the full texts of the first CLUSTERS books.
    """
    digests: dict[str, bytes] = {}
    texts: list[str] = []
    with connection.cursor("books", row_factory=namedtuple_row) as cursor:
        cursor.itersize = 5_000
        book: Any
        for book in cursor.execute(_BOOKS, (MODEL,)):
            text = text_of(book)
            if (digest := digest_of(text)) != book.text_sha256:
                digests[book.book_id] = digest
                if len(texts) < CLUSTERS:
                    texts.append(text)
    return digests, texts


def _vectors_around(centres: Sequence[Sequence[float]]) -> Iterator[bytes]:
    """Yields an endless sequence of unit vectors in pgvector's binary format."""
    random = np.random.default_rng(0)
    directions = random.normal(size=(NOISE_DIMENSIONS, DIMENSIONS))
    directions *= NOISE_LENGTH / np.linalg.norm(directions)
    header = struct.pack(">HH", DIMENSIONS, 0)
    while True:
        vectors = np.array(centres) + random.normal(size=(len(centres), NOISE_DIMENSIONS)) @ directions
        vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
        yield from (header + vector.tobytes() for vector in vectors.astype(">f4"))
