"""The owner is told about an order that has been pending for minutes, and about a full queue."""

import time
from pathlib import Path

import pytest

from bookstore.operation import advice
from tests.support.order_queue.harness import enqueue_request
from tests.support.order_queue.queue_cluster import NODE_IDS, TIMEOUT_S, local_queue
from tests.support.wording import Containing
from utils.domain.order_number import order_number


async def test_the_oldest_order_is_reported_after_minutes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(advice, "TIMEOUT_S", TIMEOUT_S)
    async with local_queue(tmp_path) as queue:

        async def reported() -> list[str]:
            found = await advice.advise({"order_queue": [queue.address(node) for node in NODE_IDS]})
            return [it.text.partition(" has been pending")[0] for it in found if not it.cluster]

        # The second order is larger, so it is the first in the queue.
        requests = [enqueue_request(number, quantity=number) for number in (1, 2)]
        for request, age_s in zip(requests, (600, 0), strict=True):
            request.order.accepted_at_ms = int((time.time() - age_s) * 1_000)
        assert await reported() == []
        oldest, _ = [(await queue.client.stub.Enqueue(it, timeout=TIMEOUT_S)).record for it in requests]
        assert await reported() == [f"Order {order_number(oldest.position)}"]
        monkeypatch.setattr(advice, "PENDING_MINUTES_MAX", 60)
        assert await reported() == []

        monkeypatch.setattr("order_queue.memory.MemoryUse.budget_bytes", 1)
        (full,) = await reported()
        assert full == Containing("refuses new orders", "QUEUE_MEMORY_MIB", "2 waiting for the executors")
