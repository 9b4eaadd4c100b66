"""A node that restored a snapshot arrives at the same totals as a node that applied every command."""

import asyncio
from collections.abc import Sequence
from functools import partial

import pytest

from bookstore.shop.extensions.order_queue.commands import Command
from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.wakeups import shop_topics_of
from order_queue.records import totals
from order_queue.records.totals import CountingMachine, Outcome
from order_queue.wakeups import Wakeups
from tests.support.fake_consensus import FakeConsensus
from tests.support.order_queue import words
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async


async def test_each_order_counts_once_wherever_it_is_stored(
    postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(totals, "_RETRY_S_FIRST", 0.0)
    queue = words.machine()
    counting = CountingMachine(queue, Wakeups(), partial(shop_topics_of, queue), lambda: node.status.ready)
    node: FakeConsensus = FakeConsensus(counting)

    def commit(*commands: Command) -> None:
        for command in commands:
            node.apply(encode(command))

    class BusyStore(ShopRecordStore):
        """Fails once. During each query, the queue completes and records another order."""

        queries = 0

        async def outcomes(self, up_to_index: int, excluding: Sequence[str]) -> dict[Outcome, int]:
            self.queries += 1
            commit(words.rejection(10 + self.queries))
            await self.write(queue.first_unrecorded(100))
            assert counting.totals() is None
            if self.queries == 1:
                raise TimeoutError
            return await super().outcomes(up_to_index, excluding)

    store = BusyStore(postgres.dsn)
    commit(*map(words.enqueue, (1, 2, 3, 4)), words.complete(words.approved(1), words.rejected(2)))
    await store.write(queue.first_unrecorded(100))
    commit(words.mark_recorded(5), words.evict(5), words.complete(words.approved(3), words.approved(3)))
    before = {("approved", ""): 2, ("rejected", words.NO_STOCK.code): 1}
    assert counting.totals() == before

    counting.restore(counting.snapshot())
    task = asyncio.create_task(counting.keep_complete(node, store))
    try:
        found = await eventually_async(counting.totals, "the earlier orders are counted")
    finally:
        task.cancel()
    assert found == before | {("rejected", "card_number_invalid"): 2}
