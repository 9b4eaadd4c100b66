"""Counts the reads that the queue hands out, in virtual time."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.record.bill import RefundState
from tests.support.order_queue import words
from tests.support.order_queue.billing import FIRST, LONG, OPENED, PAID, Queue
from utils.pb import billing_pb2 as pb, order_queue_pb2

HOUR_S = 3_600
LIFETIME_S = 1_380 * 60


def now() -> float:
    return asyncio.get_running_loop().time()


def with_open_page() -> Queue:
    queue = Queue(words.billed(1))
    queue.happen(replace(OPENED, due_at_ms=int((time.time() + LIFETIME_S) * 1_000)))
    return queue


@asynccontextmanager
async def reading(queue: Queue, *, failed: bool = False) -> AsyncIterator[list[float]]:
    """Plays an executor that finds nothing new. Yields the seconds from the start to each read."""
    began, reads = now(), []

    async def execute() -> None:
        while True:
            for task in (
                await queue.bills.PollBills(pb.PollBillsRequest(epoch=1, max_tasks=1, wait_ms=10**7), LONG)
            ).tasks:
                reads.append(now() - began)
                await queue.bills.ReportBill(pb.ReportBillRequest(order_id=FIRST, step=task.step, failed=failed), LONG)

    task = asyncio.create_task(execute())
    yield reads
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def keep_tab_open(queue: Queue, seconds: float, pause_s_max: float = 60) -> None:
    """Polls as frontend/page/js/bill_view.js does."""
    until, pause_s = now() + seconds, 0.5
    while now() < until:
        await queue.servicer.GetOrder(order_queue_pb2.GetOrderRequest(order_id=FIRST, check_bill=True), LONG)
        await asyncio.sleep(pause_s)
        pause_s = min(pause_s * 1.5, pause_s_max)


@pytest.mark.parametrize("failed", [False, True])
async def test_an_abandoned_page_costs_few_reads_and_is_read_as_it_expires(failed: bool) -> None:
    async with reading(with_open_page(), failed=failed) as reads:
        await asyncio.sleep(LIFETIME_S + 3)
    assert len(reads) < 80
    assert any(read_at >= LIFETIME_S - 60 for read_at in reads)


async def test_a_tab_that_stays_open_adds_few_reads() -> None:
    async with reading(queue := with_open_page()) as reads:
        await keep_tab_open(queue, LIFETIME_S)
    assert len(reads) < 100


async def test_a_client_that_polls_without_a_pause_prompts_fewer_and_fewer_reads() -> None:
    async with reading(queue := with_open_page()) as reads:
        await keep_tab_open(queue, 300, pause_s_max=0.5)
    assert reads[:5] == pytest.approx([0, 0.5, 1, 2, 3.5])
    assert len(reads) < 40


@pytest.mark.parametrize("has_another_tab", [False, True])
async def test_the_page_is_read_as_soon_as_the_customer_returns(has_another_tab: bool) -> None:
    async with reading(queue := with_open_page()) as reads:
        await (keep_tab_open(queue, 5 * HOUR_S) if has_another_tab else asyncio.sleep(5 * HOUR_S))
        before = len(reads)
        await keep_tab_open(queue, 1)
    assert len(reads) > before


async def test_a_refund_that_is_pending_for_a_month_costs_few_reads() -> None:
    queue = Queue(words.billed(1))
    pending = events.RefundReported(RefundState.PENDING, events.refund_id_of(FIRST, events.WHOLE), "re_1", 2_999)
    queue.happen(OPENED, PAID, events.Refund(), pending)
    async with reading(queue) as reads:
        await asyncio.sleep(30 * 24 * HOUR_S)
    assert (reads[1], len(reads) < 80) == (pytest.approx(600), True)
