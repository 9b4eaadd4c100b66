"""BookStore finds a customer's past purchases and the shop's sales in the order queue's PostgreSQL records."""

import psycopg
import pytest
from msgspec.structs import replace

from bookstore.shop.rules.record.bill import Bill
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.records.record_schema import STEPS
from suggestions import book_store as module
from suggestions.book_store import BookStore
from tests.support.order_queue import words
from tests.support.postgres import PostgresServer
from tests.support.suggestions.examples import ADA, BOB, completed, write
from tests.support.suggestions.service_process import NOT_SERVING, running
from tests.support.waiting import eventually_async
from utils.domain.order import PricedItem
from utils.domain.order_result import OrderState


def rejected_by_verification(number: int) -> ShopRecord:
    return ShopRecord(words.order_id(number), OrderState.REJECTED, number, words.fingerprint(number))


async def test_titles_of_approved_orders_of_the_same_customer(store: BookStore, postgres: PostgresServer) -> None:
    log = postgres.directory / "postgres.log"
    logged_before = log.read_text()
    assert await store.bought(ADA, timeout_s=5) == frozenset()
    assert "ERROR" not in log.read_text().removeprefix(logged_before)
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


async def test_a_real_order_is_never_a_purchase_that_personalises(store: BookStore, postgres: PostgresServer) -> None:
    real = replace(words.billed(2), customer_hash=ADA, items=(PricedItem("Living with HIV", 1, 999),))
    await write(postgres, completed(1, ADA, "Dune"), replace(completed(2, ADA), order=real, bill=Bill()))
    assert await store.bought(ADA, timeout_s=5) == {"Dune"}


async def test_only_the_latest_orders_are_read(
    store: BookStore, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "_ORDERS_MAX", 2)
    await write(postgres, completed(1, ADA, "Dune"), completed(3, ADA, "Emma"), completed(2, ADA, "1984"))
    assert await store.bought(ADA, timeout_s=5) == {"Emma", "1984"}


async def test_the_latest_paid_orders_count_once_for_each_of_their_books(
    store: BookStore, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = postgres.directory / "postgres.log"
    logged_before = log.read_text()
    assert await store.orders_by_book(timeout_s=5) == {}
    assert "ERROR" not in log.read_text().removeprefix(logged_before)
    for_a_school = replace(completed(4, BOB), order=words.order_of(4, PricedItem("Faust", 120, 999)))
    await write(
        postgres,
        completed(1, ADA, "Hamlet"),
        completed(2, ADA, "Emma", "Dune"),
        completed(3, BOB, "Emma"),
        for_a_school,
        completed(5, ADA, "1984", approved=False),
        replace(completed(6, ADA), order=words.billed(6), bill=Bill()),
        rejected_by_verification(7),
    )
    monkeypatch.setattr(module, "_SALES_ORDERS_MAX", 3)
    assert [*(await store.orders_by_book(timeout_s=5)).items()] == [("Emma", 2), ("Dune", 1), ("Faust", 1)]


async def test_a_live_shop_counts_no_simulated_order_and_no_shop_counts_one_under_review(
    store: BookStore, postgres: PostgresServer
) -> None:
    await write(postgres, *(completed(number, ADA, title) for number, title in enumerate(["Dune", "Emma", "Faust"], 1)))
    postgres.sql("UPDATE order_records SET is_simulated = position = 1, needs_review = position = 3")
    assert await store.orders_by_book(timeout_s=5) == {"Dune": 1, "Emma": 1}
    assert await store.orders_by_book(is_live=True, timeout_s=5) == {"Emma": 1}


async def test_the_service_reads_sales_and_purchases_once_postgresql_has_started(postgres: PostgresServer) -> None:
    await write(postgres, completed(1, ADA, "1984"))
    postgres.stop()
    async with running(postgres) as service:

        async def first_suggestion() -> str:
            # Nothing resembles an unknown book, so only the sales decide.
            return (await service.recommend("no such book")).books[0].title

        async def suggests_the_best_seller() -> bool:
            return await first_suggestion() == "1984"

        await service.eventually_healthy(NOT_SERVING)
        assert await first_suggestion() == "Harry Potter"
        postgres.start()
        await eventually_async(suggests_the_best_seller, "the sales are counted")

        async def omits_what_a_simulated_customer_has_bought() -> bool:
            response = await service.suggest("no such book", customer_hash=ADA, without_model=True)
            return bool(response.books) and "1984" not in {book.title for book in response.books}

        await eventually_async(omits_what_a_simulated_customer_has_bought, "the purchases are read")


async def test_table_of_an_earlier_version_gets_its_index(postgres: PostgresServer) -> None:
    with psycopg.connect(postgres.dsn) as connection:
        connection.execute(STEPS[0])
        connection.execute("DROP INDEX order_records_by_customer")
    await write(postgres, completed(2, ADA, "Emma"))
    with psycopg.connect(postgres.dsn) as connection:
        found = connection.execute("SELECT 1 FROM pg_indexes WHERE indexname = 'order_records_by_customer'").fetchall()
    assert found
