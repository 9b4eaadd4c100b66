"""The eraser asks every minute, on the connection that also records orders, so it must not read the whole table."""

from collections.abc import AsyncIterator

import pytest

from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from order_queue.records.record_store import RecordStore
from tests.support.postgres import PostgresServer

ORDERS = 18_000
ERASED_ORDERS = f"""
INSERT INTO order_records (order_id, state, position, ended_index, fingerprint, risk_score, reasons, confirmation_code,
    items, customer_hash, erased_index, recorded_at, discount_code)
SELECT n, 'approved', n, n, '', 0, '[]', '', '[]', '', n, now() - interval '1 year',
    CASE WHEN n IN (1, 2, {ORDERS}) THEN 'ADA-40TH' ELSE '' END
FROM generate_series(1, {ORDERS}) AS n;
ANALYZE order_records
"""
ROWS_READ = "SELECT seq_tup_read + idx_tup_fetch AS rows FROM pg_stat_user_tables WHERE relname = 'order_records'"


@pytest.fixture
async def store(postgres: PostgresServer) -> AsyncIterator[RecordStore]:
    opened = ShopRecordStore(postgres.dsn)
    yield opened
    await opened.close()


async def rows_read(store: RecordStore) -> int:
    await store._query("SELECT pg_stat_force_next_flush()")
    return (await store._query(ROWS_READ))[0]["rows"]


async def test_leftover_discount_codes_are_found_page_by_page(store: RecordStore) -> None:
    await store._query(ERASED_ORDERS)
    before = await rows_read(store)
    first = await store.erasable(0, 9)
    assert await rows_read(store) - before < ORDERS
    later = [await store.erasable(0, 9) for _ in range(3)]
    assert (first, later) == (["1", "2"], [[], [], [str(ORDERS)]])
    # The search has started over, and stays on a page that may have more codes.
    assert [await store.erasable(0, count) for count in (1, 9)] == [["1"], ["1", "2"]]
