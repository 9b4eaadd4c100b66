"""BookStore finds a customer's past purchases in the order queue's PostgreSQL records."""

import psycopg
import pytest

from order_queue.shop.records.record_store import STEPS
from shop_rules.record.order_record import OrderRecord, OrderState
from suggestions import book_store as module
from suggestions.book_store import BookStore
from tests.integration.suggestions.examples import ADA, BOB, completed, write
from tests.support.postgres import PostgresServer
from tests.unit.order_queue import words


def rejected_by_verification(number: int) -> OrderRecord:
    return OrderRecord(words.order_id(number), OrderState.REJECTED, number, words.fingerprint(number))


async def test_titles_of_approved_orders_of_the_same_customer(store: BookStore, postgres: PostgresServer) -> None:
    assert await store.bought(ADA, timeout_s=5) == frozenset()
    await write(
        postgres,
        completed(1, ADA, "Dune", "Emma"),
        completed(2, ADA, "Emma", "1984"),
        completed(3, ADA, "Hamlet", approved=False),
        completed(4, BOB, "Faust"),
        rejected_by_verification(5),
    )
    assert await store.bought(ADA, timeout_s=5) == {"Dune", "Emma", "1984"}
    assert await store.bought(BOB, timeout_s=5) == {"Faust"}
    assert await store.bought("c" * 32, timeout_s=5) == frozenset()


async def test_only_the_latest_orders_are_read(
    store: BookStore, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "_ORDERS_MAX", 2)
    await write(postgres, completed(1, ADA, "Dune"), completed(3, ADA, "Emma"), completed(2, ADA, "1984"))
    assert await store.bought(ADA, timeout_s=5) == {"Emma", "1984"}


async def test_table_of_an_earlier_version_gets_its_index(postgres: PostgresServer) -> None:
    with psycopg.connect(postgres.dsn) as connection:
        connection.execute(STEPS[0])
        connection.execute("DROP INDEX order_records_by_customer")
    await write(postgres, completed(2, ADA, "Emma"))
    with psycopg.connect(postgres.dsn) as connection:
        found = connection.execute("SELECT 1 FROM pg_indexes WHERE indexname = 'order_records_by_customer'").fetchall()
    assert found
