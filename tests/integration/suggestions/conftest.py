import os
from collections.abc import AsyncIterator

import pytest

from suggestions.book_store import BookStore
from suggestions.book_writer import BookWriter
from tests.support.postgres import PostgresServer

# Must be set before numpy is imported. On a busy machine, one OpenBLAS thread per core is ten times slower.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")


@pytest.fixture
async def store(postgres: PostgresServer) -> AsyncIterator[BookStore]:
    store = BookStore(postgres.dsn)
    await store.open()
    yield store
    await store.close()


@pytest.fixture
async def writer(postgres: PostgresServer) -> AsyncIterator[BookWriter]:
    writer = BookWriter(postgres.dsn)
    await writer.open()
    yield writer
    await writer.close()
