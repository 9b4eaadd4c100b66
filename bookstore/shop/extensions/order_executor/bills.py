"""Performs the steps of bills, and follows the provider's events (docs/develop/shop.md).

The executors keep no state about bills. The queue hands out one step at a time, and hands it out again until an event
shows that it is done. Steps are idempotent and late events are harmless, so a deposed leader needs no fencing.

| what happens | the result |
|---|---|
| The payment service, the provider or a participant is slow or down. | The queue repeats the step, with a backoff. |
| The queue is slow or down. | The report is retried. The provider still has the money, or the refund. |
| The provider's events need more than one call. | Each call returns what it has read, and the next one continues. |
| The events stay unread, for any cause. | The page is retried. Today and `status` warn, and an alarm is raised. |
| The database has lost the sale, and responds without an event. | The bill gets a notice, and the step is done. |
| This leader crashes. | The next leader gets every step again, and reads events from the queue's mark on. |
"""

import asyncio
import time
from collections import defaultdict
from collections.abc import Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from bookstore.shop.extensions.order_executor.config import REFUND_POLL_WAIT_S
from bookstore.shop.extensions.order_executor.unread_events import UnreadEvents
from bookstore.shop.rules.billing.bill_events import PROVIDER_EVENTS_KEPT_MS, BillEvent, NotOpened, Restocked
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind
from bookstore.shop.rules.billing.lost_sales import skipped_restock
from bookstore.shop.rules.convert import event_from_proto, event_to_proto, order_record_from_proto
from bookstore.shop.rules.record.order_states import PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_executor.failing_steps import FailingSteps
from order_executor.retry_policy import step_timeout_s, until_answered
from utils.clocks.history import DATABASE, ORDER_EXECUTOR, PAYMENT
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import billing_pb2 as pb
from utils.pb.billing_pb2_grpc import BillServiceStub, ProviderServiceStub
from utils.rpc.containment import report_bug
from utils.rpc.errors import DeadlineExceeded, FailedPrecondition, InvalidArgument, NotFound, ServiceError, Unavailable
from utils.rpc.mirror import struct_from_proto
from utils.runtime.retries import Backoff, repeat, retry
from utils.two_phase_commit.io.participant_service import Participant
from utils.two_phase_commit.messages import Compensated, Compensation
from utils.wire.convert import packed_clock_from_proto

log = get_logger()

# Stripe allows 25 calls per second to one endpoint, and a call takes about half a second.
STEPS_MAX: Final = 8
_PROVIDER_TIMEOUT_S: Final = 16.0
# Each listing overlaps the previous one, because an event can be listed late and clocks differ.
_EVENTS_OVERLAP_MS: Final = 5 * 60_000
# In a busy shop, that overlap holds too many events to report them one at a time.
_REPORTS_MAX: Final = 8
_BILL_STEP: Final = "handle the bill"

_Answer = pb.ReportBillResponse | ServiceError


class Bills:
    """The `BackgroundWork` that performs the steps of bills, and reports the provider's events to the queue."""

    def __init__(
        self,
        queue: BillServiceStub,
        provider: ProviderServiceStub,
        participants: Mapping[str, Participant],
        *,
        events_interval_s: float,
        failing: FailingSteps | None = None,
    ) -> None:
        self._queue = queue
        self._provider = provider
        self._failing = failing or FailingSteps()
        self._unread = UnreadEvents(self._failing)
        self._participants = participants
        self._events_interval_s = events_interval_s

    async def run(self, epoch: int) -> None:
        """Runs until it is cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._follow_events())
            running: set[asyncio.Task[None]] = set()
            while True:
                running = {task for task in running if not task.done()}
                if len(running) >= STEPS_MAX:
                    await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                    continue
                response = await until_answered("poll for bills", partial(self._poll, epoch, STEPS_MAX - len(running)))
                running.update(tasks.create_task(self._contained(task)) for task in response.tasks)

    async def _poll(self, epoch: int, max_tasks: int) -> pb.PollBillsResponse:
        request = pb.PollBillsRequest(epoch=epoch, max_tasks=max_tasks, wait_ms=int(REFUND_POLL_WAIT_S * 1_000))
        return await self._queue.PollBills(request, timeout=REFUND_POLL_WAIT_S + step_timeout_s())

    async def _contained(self, task: pb.BillTask) -> None:
        """After a bug, the queue hands the step out again when its lease has ended."""
        order_id = task.record.order_id
        try:
            await self._carry_out(task)
        except Exception as bug:  # noqa: BLE001 - the other orders go on
            self._failing.failed(order_id, _BILL_STEP, report_bug(bug, ORDER_EXECUTOR, order_id))
        else:
            self._failing.succeeded(order_id, _BILL_STEP)

    async def _carry_out(self, task: pb.BillTask) -> None:
        record = order_record_from_proto(task.record)
        step = struct_from_proto(task.step, BillStep)
        report = pb.ReportBillRequest(order_id=record.order_id, step=task.step)
        event: BillEvent | None = None
        try:
            if step.kind is StepKind.RESTOCK:
                event = await self._restock(record, step.refund_id, packed_clock_from_proto(task.clock))
            elif step.kind is StepKind.OPEN and _now_ms() > task.record.bill.due_at_ms:
                # No page was ever shown, so no money can arrive, whatever this clock says.
                event = NotOpened()
            else:
                response = await self._provider.PerformStep(
                    pb.PerformStepRequest(task=task), timeout=_PROVIDER_TIMEOUT_S
                )
                event = event_from_proto(response.event)
        except (Unavailable, DeadlineExceeded) as error:
            report.failed = True
            log.warning("a bill's step failed", order_id=record.order_id, step=step.kind, error=str(error))
        except ServiceError as error:
            report.failed = True
            _alarm("alarm: a bill's step failed with a non-transient error", record.order_id, error)
        if event is not None:
            report.event.CopyFrom(event_to_proto(event))
        if isinstance(refusal := await self._report(report), ServiceError):
            _alarm("alarm: the queue refused a bill's event", record.order_id, refusal)

    async def _restock(self, record: ShopRecord, refund_id: str, clock: bytes) -> Restocked:
        assert record.order is not None
        assert record.bill is not None
        whole = part = Compensation(
            record.order_id, record.position, record.order.items, record.order.amount_cents, clock
        )
        if refund_id:
            copies = next(refund.copies for refund in record.bill.refunds if refund.refund_id == refund_id)
            items = tuple(
                replace(item, quantity=copies[item.book_key]) for item in whole.items if item.book_key in copies
            )
            part = replace(whole, items=items, refund_id=refund_id)
        restock = await self._undo(DATABASE, part)
        if not restock.history:
            # The notice goes first: a crash then repeats the step, and nobody sees the bill restocked without it.
            notice = event_to_proto(skipped_restock(refund_id))
            await self._report(pb.ReportBillRequest(order_id=record.order_id, event=notice))
        # Other participants can undo only a whole order.
        if record.payment is not PaymentState.PAID:
            for name in self._participants.keys() - {DATABASE, PAYMENT}:
                await self._undo(name, whole)
        return Restocked(refund_id)

    async def _undo(self, participant: str, compensation: Compensation) -> Compensated:
        step = f"undo at {participant}"
        try:
            compensated = await self._participants[participant].compensate(compensation)
        except ServiceError as error:
            self._failing.failed(compensation.order_id, step, error)
            raise
        self._failing.succeeded(compensation.order_id, step)
        return compensated

    async def _report(self, report: pb.ReportBillRequest) -> _Answer:
        """Retries until the queue responds. Returns the queue's response or its refusal."""

        async def send() -> _Answer:
            try:
                response: pb.ReportBillResponse = await self._queue.ReportBill(report, timeout=step_timeout_s())
            except (NotFound, FailedPrecondition, InvalidArgument) as refusal:
                return refusal
            return response

        return await until_answered("report on a bill", send, order_id=report.order_id)

    async def _follow_events(self) -> None:
        read_to_ms = await self._mark_events_read(0)

        async def read_on() -> float:
            nonlocal read_to_ms
            loop = asyncio.get_running_loop()
            next_at = loop.time() + self._events_interval_s
            began_at_ms = _now_ms()
            since_ms = max(min(read_to_ms, began_at_ms) - _EVENTS_OVERLAP_MS, began_at_ms - PROVIDER_EVENTS_KEPT_MS)
            with self._unread.listing(had_events=read_to_ms > 0):
                moves_mark = await self._report_events(since_ms)
            # A shop without events writes nothing to the log.
            if moves_mark:
                read_to_ms = await self._mark_events_read(began_at_ms)
            # A listing that was held up lacks the events since its first page, so its duration counts as pause.
            return max(0.0, next_at - loop.time())

        await repeat("follow the provider's events", read_on, every_s=self._events_interval_s)

    async def _mark_events_read(self, read_to_ms: int) -> int:
        request = pb.MarkEventsReadRequest(read_to_ms=read_to_ms)
        response: pb.MarkEventsReadResponse = await until_answered(
            "mark the provider's events as read", lambda: self._queue.MarkEventsRead(request, timeout=step_timeout_s())
        )
        return response.read_to_ms

    async def _report_events(self, since_ms: int) -> bool:
        """Returns whether there was any event."""
        request = pb.ListProviderEventsRequest(since_ms=since_ms)
        found = False
        early: list[pb.ReportBillRequest] = []
        while True:
            page = await self._page_of_events(request)
            self._unread.page_arrived(has_events=bool(page.entries or page.next))
            for report, answer in await self._report_page(page):
                found = True
                # An unknown order is normal here, because other shops may use the same account.
                if isinstance(answer, FailedPrecondition):
                    early.append(report)
            if not page.next:
                break
            request.after = page.next
        # The newest page comes first, so a refund can come before its payment.
        for report in early:
            if isinstance(answer := await self._report(report), ServiceError):
                _alarm("alarm: the queue refused an event of the provider", report.order_id, answer)
        return found

    async def _report_page(self, page: pb.ListProviderEventsResponse) -> list[tuple[pb.ReportBillRequest, _Answer]]:
        """Reports each order's events in sequence, and different orders concurrently."""
        by_order: defaultdict[str, list[pb.ReportBillRequest]] = defaultdict(list)
        for entry in page.entries:
            by_order[entry.order_id].append(pb.ReportBillRequest(order_id=entry.order_id, event=entry.event))
        answered: list[tuple[pb.ReportBillRequest, _Answer]] = []
        slots = asyncio.Semaphore(_REPORTS_MAX)

        async def report_in_sequence(reports: list[pb.ReportBillRequest]) -> None:
            async with slots:
                answered.extend([(report, await self._report(report)) for report in reports])

        async with asyncio.TaskGroup() as tasks:
            for reports in by_order.values():
                tasks.create_task(report_in_sequence(reports))
        return answered

    async def _page_of_events(self, request: pb.ListProviderEventsRequest) -> pb.ListProviderEventsResponse:
        """Retries this page alone. Starting over after each failure might never reach the oldest events."""

        def report(error: ServiceError, tries: int) -> None:
            self._unread.page_failed(error)
            log.info("the provider's events could not be read", error=str(error), tries=tries)

        read = partial(self._provider.ListProviderEvents, request, timeout=_PROVIDER_TIMEOUT_S)
        # A key can stay refused for weeks, and Stripe rations reads.
        backoff = Backoff(longest_s=self._events_interval_s)
        return await retry(read, on=ServiceError, backoff=backoff, on_failure=report)


def _alarm(what: str, order_id: str, error: ServiceError) -> None:
    count("executor.alarms")
    log.error(what, order_id=order_id, error=str(error))


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
