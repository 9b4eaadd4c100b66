"""BillService: records what happens to bills, and hands out their steps to the executors' leader."""

import re
from collections.abc import Iterable
from typing import Final

from bookstore.shop.extensions.order_queue import commands, shop_validation
from bookstore.shop.extensions.order_queue.bills.read_pace import ReadPace
from bookstore.shop.extensions.order_queue.change_servicer import ShopServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.schedule import JobSchedule
from bookstore.shop.extensions.order_queue.wakeups import BILLS
from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind
from bookstore.shop.rules.changes.money import ReportOnBill
from order_queue import validation
from order_queue.replica import RecordLost, poll_deadline
from order_queue.wakeups import loop_time
from utils.etcd.config import OPEN_ETCD
from utils.identity.permissions import ORDER_QUEUE
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import billing_pb2 as pb, billing_pb2_grpc
from utils.pb.order_queue_pb2 import OrderRecord
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, Internal, NotFound, Unavailable
from utils.rpc.mirror import fields_of, struct_from_proto
from utils.rpc.skipped_orders import SkippedOrders, of_type
from utils.wire.convert import onward_clock_to_proto

log = get_logger()

_LEASE_S: Final = 20.0
# Orders that get no payment page for the same reason alert the owner once in this time.
_ALERT_PAUSE_S: Final = 3_600.0


class BillServicer(ShopServicer, billing_pb2_grpc.BillServiceServicer):
    def __init__(self, replica: ShopReplica, *, read_interval_s: float, is_etcd_open: bool = False) -> None:
        """`read_interval_s` is the pause between the first reads of a page."""
        super().__init__(replica)
        self._is_etcd_open = is_etcd_open
        self._pace = ReadPace(read_interval_s)
        # For each recent reason why no page was opened: the order that has alerted the owner, and when.
        self._alerted: dict[str, tuple[str, float]] = {}
        self._schedule: JobSchedule[tuple[str, BillStep]] = JobSchedule(
            self._wakeups, BILLS, lease_s=_LEASE_S, backoff_s_max=read_interval_s
        )
        # The queue's term and the executors' epoch that the schedule belongs to.
        self._scheduled_for = (0, 0, 0)

    def check_soon(self, order_id: str) -> None:
        if (pause_s := self._pace.pause_after_look(order_id)) is not None:
            self._schedule.pause((order_id, BillStep(StepKind.READ)), pause_s)

    async def SetLive(self, request: pb.SetLiveRequest, context: CallContext) -> pb.SetLiveResponse:
        await self._replica.confirm_leadership(context)
        if not request.live:
            # Release 2.0 also sends this after each change of the settings in test mode.
            if self._machine.is_live:
                raise FailedPrecondition("a live shop cannot return to test mode: pause its online orders instead")
            return pb.SetLiveResponse()
        if self._replica.awaits_postgres():
            raise FailedPrecondition("the shop cannot go live without PostgreSQL: `bookstore status` says what to do")
        # A shop that went live under an earlier release keeps selling, and can change its settings.
        if self._is_etcd_open and not self._machine.is_live:
            raise FailedPrecondition(f"Nothing was changed, because going live is not safe yet. {OPEN_ETCD}")
        if not self._machine.are_all_simulated_orders_tests:
            await self._replica.propose(commands.SetLive(live=True), context)
            log.info("the shop is live")
        return pb.SetLiveResponse()

    async def PollBills(self, request: pb.PollBillsRequest, context: CallContext) -> pb.PollBillsResponse:
        tasks_max = validation.handed_out_max("max_tasks", request.max_tasks)
        # A leader that still replays its log would hand out steps that are already done.
        await self._replica.until_ready(context)
        leaders = (self._replica.leading_term(), self._replica.claims.resets, validation.epoch(request.epoch))
        if leaders > self._scheduled_for:
            self._scheduled_for = leaders
            self._schedule.clear()

        def jobs() -> Iterable[tuple[str, BillStep]]:
            self._replica.leading_term()
            if self._wakeups.is_paused:
                return ()
            # A deposed leader's poll may outlive its caller, and would lease steps that nobody performs.
            return self._machine.work.steps.items() if leaders == self._scheduled_for else ()

        taken = await self._schedule.take(jobs, tasks_max, poll_deadline(request.wait_ms, context))
        response = pb.PollBillsResponse()
        # A skipped step is tried again when its lease has ended.
        skipped = SkippedOrders(ORDER_QUEUE)
        for order_id, step in taken:
            with skipped.on_bug(order_id):
                response.tasks.append(self._task(order_id, step))
        return response

    async def ReportBill(self, request: pb.ReportBillRequest, context: CallContext) -> pb.ReportBillResponse:
        order_id = validation.order_id(request.order_id)
        event = shop_validation.report(request.event)
        self._replica.leading_term()
        if isinstance(event, bill_events.NotOpened) and event.reason:
            event = bill_events.NotOpened(event.reason, self._is_repeat(order_id, event.reason))
        if event is not None:
            try:
                await self._apply_report(order_id, event, context)
            except Internal:
                # A step is handed out again. An executor that repeated its reports would soon have no slot for others.
                if not request.HasField("step"):
                    raise
        if request.HasField("step"):
            tried = struct_from_proto(request.step, BillStep)
            needed = self._machine.work.steps.get(order_id)
            if needed != tried:
                self._schedule.finish((order_id, tried))
            elif tried.kind in (StepKind.READ, StepKind.READ_REFUND):
                self._read_again(order_id, tried, has_failed=request.failed)
            else:
                self._schedule.back_off((order_id, tried))
        return pb.ReportBillResponse()

    async def MarkEventsRead(
        self, request: pb.MarkEventsReadRequest, context: CallContext
    ) -> pb.MarkEventsReadResponse:
        """A deposed leader may move the mark back, which only makes the next leader read some events again."""
        if request.read_to_ms:
            await self._replica.propose(commands.MarkEventsRead(request.read_to_ms), context)
        else:
            await self._replica.confirm_leadership(context)
        return pb.MarkEventsReadResponse(read_to_ms=self._machine.events_read_to_ms)

    def _read_again(self, order_id: str, step: BillStep, *, has_failed: bool) -> None:
        record = self._machine.record(order_id)
        assert record is not None, "an order with a step is not evicted"
        assert record.bill is not None
        pause_s = self._pace.pause_after_read(order_id, record.bill.due_at_ms, self._machine.work.steps)
        # Failed reads of an old bill keep its long pauses, because they too count against Stripe's allowance.
        if has_failed and pause_s <= self._pace.interval_s:
            self._schedule.back_off((order_id, step))
        else:
            self._schedule.pause((order_id, step), pause_s)

    def _is_repeat(self, order_id: str, reason: str) -> bool:
        now = loop_time()
        self._alerted = {key: alert for key, alert in self._alerted.items() if alert[1] > now - _ALERT_PAUSE_S}
        # A reason can quote the order's amount.
        return self._alerted.setdefault(re.sub(r"[\d.,]", "", reason), (order_id, now))[0] != order_id

    def _task(self, order_id: str, step: BillStep) -> pb.BillTask:
        record = self._machine.record(order_id)
        assert record is not None, "an order with a step is not evicted"
        clock = onward_clock_to_proto(record.history)
        message = of_type(OrderRecord, self._replica.message_of(record))
        return pb.BillTask(record=message, step=fields_of(step), clock=clock)

    async def _apply_report(self, order_id: str, event: bill_events.Report, context: CallContext) -> None:
        """The executor repeats a report while it gets Unavailable, and reads no further page meanwhile."""
        if self._machine.queue.pending_record(order_id) is not None:
            # Only a restored shop hears of an order this early. The event must wait for the bill.
            raise Unavailable(f"order {order_id} has no bill yet")
        fields = {"order_id": order_id, "change": type(event).__name__}
        try:
            result = await self._changer.change(order_id, ReportOnBill(event), context=context)
        except RecordLost as error:
            count("order_queue.alarms")
            log.error("alarm: the provider's event is skipped, because PostgreSQL has lost its order", **fields)  # noqa: TRY400
            raise NotFound(error.message) from None
        bill = result.record.bill
        if result.is_new and bill is not None and (bill.open_notices or (bill.owed_cents and bill.session_id)):
            count("order_queue.alarms")
            log.error("alarm: a bill needs the owner's attention", **fields, state=bill.state)
