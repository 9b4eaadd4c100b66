"""The stores need few round trips, so they also work with a PostgreSQL in another region."""

import asyncio
from collections.abc import AsyncIterator, Iterator

import pytest

from suggestions.book_store import BookStore
from suggestions.cover_store import COMPONENT, STEPS
from suggestions.encoder import DIMENSIONS
from tests.support.postgres import DistantPostgres, PostgresServer, distant
from tests.support.suggestions.examples import ADA, completed, write
from tests.support.suggestions.service_process import store_vectors
from utils.storage.postgres import connect
from utils.storage.schema import migrate

TIMEOUT_S = 30
VECTOR = [1.0] * DIMENSIONS


@pytest.fixture
def relay(postgres: PostgresServer) -> Iterator[DistantPostgres]:
    with distant(postgres, 0.08) as opened:
        yield opened


@pytest.fixture
async def store(postgres: PostgresServer, relay: DistantPostgres) -> AsyncIterator[BookStore]:
    await store_vectors(postgres, {"Dune": VECTOR, "Emma": VECTOR})
    opened = BookStore(relay.url)
    await opened.exactly("dune", timeout_s=TIMEOUT_S)
    relay.round_trips = 0
    yield opened
    await opened.close()


async def test_a_burst_of_orders_shares_its_round_trips(store: BookStore, relay: DistantPostgres) -> None:
    found = await asyncio.gather(*(store.nearest_to_taste(["Dune"], [], 1, timeout_s=TIMEOUT_S) for _ in range(80)))
    assert [near.book.title for (near,) in found] == ["Emma"] * 80
    # The second connection opens meanwhile, and its round trips are counted too.
    assert relay.round_trips < 10


async def test_reads_that_fail_cost_their_neighbours_no_round_trips(
    postgres: PostgresServer, store: BookStore, relay: DistantPostgres
) -> None:
    await write(postgres, completed(1, ADA, "Dune"))
    assert await store.bought(ADA, timeout_s=TIMEOUT_S) == {"Dune"}
    postgres.sql("DROP TABLE order_records")
    relay.round_trips = 0
    histories = (store.bought("customer", timeout_s=TIMEOUT_S) for _ in range(40))
    *bought, (near,) = await asyncio.gather(*histories, store.nearest_to_taste(["Dune"], [], 1, timeout_s=TIMEOUT_S))
    assert (bought, near.book.title) == ([frozenset()] * 40, "Emma")
    assert relay.round_trips < 10


async def test_the_first_search_by_meaning_takes_one_round_trip(store: BookStore, relay: DistantPostgres) -> None:
    books = await store.nearest_to_vector(VECTOR, 2, distance_max=0.1, timeout_s=TIMEOUT_S)
    assert [book.title for book in books] == ["Dune", "Emma"]
    assert relay.round_trips == 1


async def test_a_current_schema_is_checked_in_one_round_trip(relay: DistantPostgres) -> None:
    async with await connect(relay.url, "test") as connection:
        await migrate(connection, COMPONENT, STEPS)
        relay.round_trips = 0
        await migrate(connection, COMPONENT, STEPS)
        assert relay.round_trips == 1
