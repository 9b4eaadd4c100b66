"""The queue's pause for a backup, in virtual time."""

import asyncio

import pytest

from bookstore.backup.cut import download
from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.bills.refund_servicer import RefundServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from order_queue.backup.backup_servicer import PAUSE_S_MAX, QueueBackupServicer
from order_queue.queue_commands import Enqueue
from tests.support.order_queue import words
from tests.support.order_queue.harness import WAIT_MS, Context, Harness, approved, started
from utils.pb import backup_pb2 as pb, billing_pb2, order_queue_pb2, refund_pb2
from utils.rpc.errors import FailedPrecondition, NotFound, NotLeader


class Queue(Harness):
    def __init__(self) -> None:
        super().__init__()
        self.backups = QueueBackupServicer(self.consensus, self.machine, self.wakeups)

    async def capture(self) -> pb.CaptureStateResponse:
        return await self.backups.CaptureState(pb.CaptureStateRequest(), Context())

    async def resume(self, captured: pb.CaptureStateResponse) -> None:
        await self.backups.ResumeWork(pb.ResumeWorkRequest(capture_id=captured.capture_id), Context())

    async def ReadCapture(self, request: pb.ReadCaptureRequest, timeout: float) -> pb.ReadCaptureResponse:
        return await self.backups.ReadCapture(request, Context(timeout))


async def test_a_paused_queue_accepts_orders_and_hands_out_no_work_until_it_resumes() -> None:
    queue = Queue()
    queue.commit(words.enqueue(1), Enqueue(words.billed(2), words.fingerprint(1), words.BOUNDS))
    await queue.complete(approved(1))
    captured = await queue.capture()
    await queue.enqueue(3)
    await queue.complete(approved(2))
    queue.commit(words.request_refund(1))
    refunds = RefundServicer(ShopReplica(*queue.shared, archive=None))
    bills = BillServicer(ShopReplica(*queue.shared, archive=None), read_interval_s=30)
    polls = [
        await started(queue.poll(wait_ms=WAIT_MS)),
        await started(refunds.PollRefunds(refund_pb2.PollRefundsRequest(max_refunds=1, wait_ms=WAIT_MS), Context())),
        await started(bills.PollBills(billing_pb2.PollBillsRequest(epoch=1, max_tasks=1, wait_ms=WAIT_MS), Context())),
    ]
    assert not any(poll.done() for poll in polls)
    await queue.resume(captured)
    orders, refunded, billed = await asyncio.gather(*polls)
    assert (orders, len(refunded.refunds), len(billed.tasks)) == ([3], 1, 1)
    assert captured.index == 3


async def test_the_executors_keep_the_decision_of_an_order_that_completes_during_the_pause() -> None:
    queue = Queue()
    await queue.enqueue(1)
    await queue.capture()
    await queue.complete(approved(1))
    request = order_queue_pb2.DequeueRequest(executor_id="order_executor_1", epoch=1, max_orders=1)
    assert (await queue.servicer.Dequeue(request, Context())).ended_below == 0


async def test_the_pause_of_a_backup_that_died_expires_and_cannot_be_confirmed() -> None:
    queue, loop = Queue(), asyncio.get_running_loop()
    captured, began = await queue.capture(), loop.time()
    await queue.enqueue(1)
    assert await queue.poll(wait_ms=WAIT_MS) == [1]
    assert loop.time() - began == pytest.approx(PAUSE_S_MAX)
    with pytest.raises(FailedPrecondition):
        await queue.resume(captured)


async def test_a_pause_counts_only_if_the_same_leader_held_it_throughout() -> None:
    queue = Queue()
    captured = await queue.capture()
    queue.lose_leadership()
    with pytest.raises(NotLeader):
        await queue.resume(captured)
    queue.consensus.win_leadership()
    captured = await queue.capture()
    queue.lose_leadership()
    queue.consensus.win_leadership()
    with pytest.raises(FailedPrecondition, match="leader has changed"):
        await queue.resume(captured)


async def test_a_second_backup_replaces_the_first() -> None:
    queue = Queue()
    first, second = await queue.capture(), await queue.capture()
    with pytest.raises(FailedPrecondition):
        await queue.resume(first)
    with pytest.raises(NotFound):
        await anext(download(queue, first))
    await queue.resume(second)
