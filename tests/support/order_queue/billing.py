"""A queue with billed orders, and a stand-in for the executors' peers."""

import asyncio
from typing import Any

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.mail.outbox_servicer import OutboxServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.servicer import ShopQueueServicer
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.money import EditBill
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.convert import event_to_proto, order_record_from_proto
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import queue_commands
from tests.support.order_queue import words
from tests.support.order_queue.harness import Context, Harness
from utils.clocks.history import DATABASE, append_event
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import QueuedOrder
from utils.pb import bill_pb2, billing_pb2 as pb, outbox_pb2
from utils.rpc.errors import Unavailable
from utils.two_phase_commit.messages import Compensated, Compensation

FIRST = words.order_id(1)
OPENED, PAID = events.Opened("cs_1", "https://pay.example/1", 5), events.Received(2_999, "cs_1", "pi_1")
SHIP = words.change(FIRST, Ship("list"), 1, "ada")
ERASE = words.change(FIRST, Erase())
LONG = Context(10_000)


class Queue(Harness):
    def __init__(self, *orders: QueuedOrder) -> None:
        super().__init__()
        self.bills = BillServicer(ShopReplica(*self.shared, archive=self.archive), read_interval_s=30)
        self.servicer = ShopQueueServicer(
            ShopReplica(*self.shared, archive=self.archive), check_bill=self.bills.check_soon
        )
        self.outbox = OutboxServicer(ShopReplica(*self.shared, archive=self.archive))
        for order in orders:
            self.approve(order)

    def approve(self, order: QueuedOrder) -> None:
        enqueue = queue_commands.Enqueue(order, words.fingerprint(1), words.BOUNDS, delivery=b"sealed")
        self.commit(enqueue, words.complete(words.approved(words.number_of(order.order_id))))

    def happen(self, *happened: events.BillEvent) -> None:
        self.commit(*(words.on_bill(FIRST, event, 1) for event in happened))

    def accepts(self, command: commands.ChangeOrder) -> bool:
        return isinstance(self.consensus.apply(log_format.encode(command)), commands.Changed)

    def evict_all(self) -> None:
        self.archive.records[FIRST] = self.record
        index = self.consensus.status.last_applied
        self.commit(words.mark_recorded(index), words.evict(index))

    @property
    def record(self) -> ShopRecord:
        record = self.machine.record(FIRST)
        assert record is not None
        return record

    async def next_step(self, epoch: int = 1) -> tuple[float, str]:
        """Returns how long the poll waited, and the kind of step that it got."""
        began = asyncio.get_running_loop().time()
        request = pb.PollBillsRequest(epoch=epoch, max_tasks=1, wait_ms=5_000_000)
        tasks = (await self.bills.PollBills(request, LONG)).tasks
        return round(asyncio.get_running_loop().time() - began, 3), tasks[0].step.kind if tasks else ""

    async def report(self, kind: str, event: events.BillEvent | None = None, *, failed: bool = False) -> None:
        step, message = bill_pb2.BillStep(kind=kind) if kind else None, event and event_to_proto(event)
        await self.bills.ReportBill(pb.ReportBillRequest(order_id=FIRST, step=step, event=message, failed=failed), LONG)

    async def change(self, event: events.BillEvent, wait_ms: int = 0) -> ShopRecord:
        return order_record_from_proto(await self.change_order(FIRST, EditBill(event), wait_ms=wait_ms))

    async def waiting_mail(self, wait_ms: int = 0) -> list[str]:
        mails = (await self.outbox.PollMail(outbox_pb2.PollMailRequest(max_mails=9, wait_ms=wait_ms), LONG)).mails
        return [mail.record.mails[mail.number].kind for mail in mails]

    async def mailed(self, number: int, state: MailState) -> None:
        await self.outbox.ReportMail(outbox_pb2.ReportMailRequest(order_id=FIRST, number=number, state=state), LONG)


class Peer:
    """Stands in for the payment service or another participant. Its first `failures` calls fail."""

    def __init__(self, answers: dict[str, events.BillEvent] | None = None, failures: int = 0) -> None:
        self.answers, self.failures = answers or {}, failures
        self.compensations: list[Compensation] = []
        self.listed: list[tuple[int, str]] = []
        self.pages: list[pb.ListProviderEventsResponse] = [pb.ListProviderEventsResponse()]

    def _fail(self) -> None:
        if self.failures:
            self.failures -= 1
            raise Unavailable("down")

    async def PerformStep(self, request: pb.PerformStepRequest, timeout: float) -> pb.PerformStepResponse:
        self._fail()
        event = self.answers.get(request.task.step.kind)
        return pb.PerformStepResponse(event=event and event_to_proto(event))

    async def ListProviderEvents(self, request: Any, timeout: float) -> pb.ListProviderEventsResponse:
        self.listed.append((request.since_ms, request.after))
        if request.after:
            self._fail()
        return self.pages[int(request.after or 0)]

    async def compensate(self, compensation: Compensation) -> Compensated:
        self._fail()
        self.compensations.append(compensation)
        return Compensated(history=append_event((), DATABASE, "restocked", VectorClock()))
