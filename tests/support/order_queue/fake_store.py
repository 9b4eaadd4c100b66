"""Runs the queue's recorder on a fake store."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence

from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.records.record_store import RecordStore
from order_queue.records.recorder import OrderRecorder
from tests.support.order_queue.harness import Harness

# A retention time of zero makes the recorder look for old orders after every batch.
KEYS_REMEMBERED_S = 0.0


class FakeStore(RecordStore):
    """Keeps the ids of the written records. While `failures` is not empty, each write raises the next error in it."""

    def __init__(self) -> None:
        self.batches: list[list[str]] = []
        self.failures: list[Exception] = []
        # A write raises this error if it includes the order with this id.
        self.bugs: dict[str, Exception] = {}
        self.closed = 0
        # The fake's `recorded_before` method returns this value.
        self.old_up_to = 0
        self.tried = asyncio.Event()

    async def write(self, records: Sequence[ShopRecord]) -> None:
        self.tried.set()
        if self.failures:
            raise self.failures.pop(0)
        for record in records:
            if record.order_id in self.bugs:
                raise self.bugs[record.order_id]
        self.batches.append([record.order_id for record in records])

    async def recorded_before(self, age_s: float) -> int:
        assert age_s == KEYS_REMEMBERED_S
        return self.old_up_to

    async def close(self) -> None:
        self.closed += 1

    @property
    def order_ids(self) -> list[str]:
        return [order_id for batch in self.batches for order_id in batch]


@contextlib.asynccontextmanager
async def recording(
    queue: Harness, store: FakeStore, interval_s: float = 0.001, remembered_max: int = 9_999
) -> AsyncIterator[OrderRecorder]:
    recorder = OrderRecorder(
        queue.consensus,
        queue.machine,
        queue.wakeups,
        store,
        interval_s=interval_s,
        backoff_s_max=0.01,
        keys_remembered_s=KEYS_REMEMBERED_S,
        remembered_max=remembered_max,
    )
    task = asyncio.create_task(recorder.run())
    try:
        yield recorder
    finally:
        task.cancel()
        await asyncio.wait((task,))
        assert task.cancelled() or task.exception() is None
