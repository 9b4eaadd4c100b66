"""The queue's service on a fake consensus engine."""

import asyncio
from collections.abc import Coroutine
from typing import Any

from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.queue_commands import Bounds
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import Context, MemoryQueue
from utils.pb import order_queue_pb2 as pb
from utils.wire.convert import queued_order_to_proto, reason_to_proto

WAIT_MS = 20_000


class FakeArchive(ShopRecordStore):
    """A fake archive that holds records provided by the test. If `failure` is set, the archive raises that error."""

    def __init__(self) -> None:
        self.records: dict[str, ShopRecord] = {}
        self.failure: Exception | None = None
        # The result of `recorded_before`.
        self.old_index = 0
        self.recorded_at_ms = 0

    async def read(self, order_id: str) -> ShopRecord | None:
        if self.failure is not None:
            raise self.failure
        return self.records.get(order_id)

    async def page(self, after_position: int, count: int) -> list[ShopRecord]:
        return await self.find(RecordFilter(after=after_position), count)

    async def find(self, wanted: RecordFilter, count: int) -> list[ShopRecord]:
        if self.failure is not None:
            raise self.failure
        return [record for record in self.records.values() if wanted.includes(record)][:count]

    async def counts(self, filters: dict[str, RecordFilter], limit: int, excluding: list[str]) -> dict[str, int]:
        if self.failure is not None:
            raise self.failure
        records = [record for record in self.records.values() if record.order_id not in excluding]
        return {name: min(sum(map(wanted.includes, records)), limit) for name, wanted in filters.items()}

    async def recorded_times(self, order_ids: list[str]) -> dict[str, int]:
        return {order_id: self.recorded_at_ms for order_id in order_ids if order_id in self.records}

    async def recorded_before(self, age_s: float) -> int:
        if self.failure is not None:
            raise self.failure
        return self.old_index


class Harness(MemoryQueue):
    """One queue node with helper methods for its RPCs. Create it inside the test's event loop."""

    def __init__(self, bounds: Bounds = words.BOUNDS, archive: FakeArchive | None = None) -> None:
        self.archive = archive or FakeArchive()
        super().__init__(bounds, self.archive)

    def evict(self, number: int) -> None:
        """Moves a completed order to the archive. All orders that were completed earlier are evicted too."""
        record = self.machine.record(words.order_id(number))
        assert record is not None
        self.archive.records[record.order_id] = record
        self.commit(words.mark_recorded(record.ended_index), words.evict(record.ended_index))

    def lose_leadership(self) -> None:
        """Steps down, releases the claims and wakes waiting calls, as QueueNode does."""
        self.consensus.lose_leadership()
        self.claims.release_all()
        self.wakeups.wake_all()

    async def enqueue(self, number: int, quantity: int = 1, *, body: int = 1) -> pb.OrderRecord:
        return (await self.servicer.Enqueue(enqueue_request(number, quantity, body=body), Context())).record

    async def get(self, number: int, wait_ms: int = 0, timeout_s: float = 30.0) -> pb.OrderRecord:
        request = pb.GetOrderRequest(order_id=words.order_id(number), wait_ms=wait_ms)
        return (await self.servicer.GetOrder(request, Context(timeout_s))).record

    async def orders_ahead(self, number: int) -> int | None:
        response = await self.servicer.GetOrder(pb.GetOrderRequest(order_id=words.order_id(number)), Context())
        return response.orders_ahead if response.HasField("orders_ahead") else None

    async def poll(
        self,
        *held: int,
        epoch: int = 1,
        max_orders: int = 10,
        wait_ms: int = 0,
        executor_id: str = "order_executor_1",
        timeout_s: float = 30.0,
    ) -> list[int]:
        """Calls Dequeue, and returns the numbers of the dequeued orders."""
        request = pb.DequeueRequest(
            executor_id=executor_id,
            epoch=epoch,
            held_order_ids=[words.order_id(number) for number in held],
            max_orders=max_orders,
            wait_ms=wait_ms,
        )
        response = await self.servicer.Dequeue(request, Context(timeout_s))
        return [words.number_of(claimed.order.order_id) for claimed in response.orders]

    async def complete(self, *results: pb.OrderResult) -> None:
        await self.servicer.Complete(pb.CompleteRequest(results=results), Context())


def enqueue_request(number: int, quantity: int = 1, *, body: int = 1) -> pb.EnqueueRequest:
    return pb.EnqueueRequest(
        order=queued_order_to_proto(words.order(number, quantity)), fingerprint=words.fingerprint(body)
    )


def rejection_request(number: int, *, body: int = 1) -> pb.RecordRejectionRequest:
    rejection = words.rejection(number, body=body)
    return pb.RecordRejectionRequest(
        order_id=rejection.order_id,
        fingerprint=rejection.fingerprint,
        reasons=[reason_to_proto(reason) for reason in rejection.reasons],
        risk_score=rejection.risk_score,
    )


def approved(number: int, *, epoch: int = 1, code: str = "CODE") -> pb.OrderResult:
    return pb.OrderResult(order_id=words.order_id(number), epoch=epoch, approved=True, confirmation_code=code)


def rejected(number: int, *, epoch: int = 1) -> pb.OrderResult:
    return pb.OrderResult(order_id=words.order_id(number), epoch=epoch, reasons=[reason_to_proto(words.NO_STOCK)])


async def started(call: Coroutine[Any, Any, Any]) -> "asyncio.Task[Any]":
    """Starts a call, and returns its task once the call is blocked."""
    task = asyncio.create_task(call)
    for _ in range(5):
        await asyncio.sleep(0)
    return task
