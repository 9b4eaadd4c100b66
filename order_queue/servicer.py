"""OrderQueueService: enqueues orders, dispatches them to the executors, and reports their outcomes."""

import asyncio
import contextlib
from collections.abc import Sequence

from order_queue import log_format, queue_commands as commands, validation
from order_queue.lab_reports import record_for_lab, record_results_for_lab
from order_queue.measures import measure
from order_queue.replica import QueueReplica, known, now_ms, poll_deadline, queue_full, remaining_s
from order_queue.status_servicer import StatusServicer
from order_queue.wakeups import WORK
from utils.clocks.history import last_clock
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.extensions import SHOP_IS_MISSING
from utils.identity.permissions import ORDER_QUEUE
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import order_queue_pb2 as pb
from utils.rpc.containment import report_bug
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, Internal, NotLeader, ResourceExhausted
from utils.rpc.skipped_orders import of_type
from utils.two_phase_commit.convert import watermark_to_proto
from utils.wire.convert import onward_clock_to_proto, packed_history_from_proto, queued_order_to_proto

log = get_logger()


class QueueServicer(StatusServicer):
    """Serves the orchestrators and the executors. Every method is idempotent, because ClusterChannel may retry."""

    def __init__(self, replica: QueueReplica) -> None:
        super().__init__(replica)
        self._node = replica.node
        self._wakeups = replica.wakeups

    async def Enqueue(self, request: pb.EnqueueRequest, context: CallContext) -> pb.EnqueueResponse:
        command = self._enqueue_command(request)
        if command.order.terms is not None:
            raise FailedPrecondition(f"nobody would collect a real payment, because {SHOP_IS_MISSING}")
        return await self._enqueue(command, request.wait_ms, context)

    async def EnterOrder(self, request: pb.EnqueueRequest, context: CallContext) -> pb.EnqueueResponse:
        raise FailedPrecondition(f"the owner cannot enter an order, because {SHOP_IS_MISSING}")

    async def RecordRejection(
        self, request: pb.RecordRejectionRequest, context: CallContext
    ) -> pb.RecordRejectionResponse:
        command = commands.RecordRejection(
            validation.order_id(request.order_id),
            validation.fingerprint(request.fingerprint),
            validation.reasons(request.reasons),
            validation.risk_score(request.risk_score),
            self._bounds,
            packed_history_from_proto(request.story),
        )
        record = await self._register(command.order_id, command, context)
        return pb.RecordRejectionResponse(record=self._replica.message_of(record))

    async def GetOrder(self, request: pb.GetOrderRequest, context: CallContext) -> pb.GetOrderResponse:
        """Any node can return an outcome that is final. Any other order is read from the leader.

        The shop can still refund, ship or erase such an order. Callers that show it or act on it set `from_leader`.
        """
        order_id = validation.order_id(request.order_id)
        deadline = poll_deadline(request.wait_ms, context)
        is_known = self._machine.record(order_id) is not None or self._machine.is_evicted(order_id)
        if request.may_be_stale:
            self._replica.leading_term()
        elif not is_known:
            await self._replica.confirm_leadership(context)
        # The second lookup finds an evicted order. A restarted leader may also have replayed an Evict meanwhile.
        record = await self._replica.until_completed(order_id, deadline) or await self._replica.read(order_id)
        # A follower could return an address that has been corrected or erased.
        wants_leader = request.from_leader or request.with_delivery
        can_change = record is not None and (wants_leader or not record.is_outcome_final)
        if can_change and not request.may_be_stale:
            await self._replica.confirm_leadership(context)
            record = await self._replica.read(order_id)
        record = known(order_id, record)
        response = pb.GetOrderResponse(record=self._replica.message_of(record, with_delivery=request.with_delivery))
        if not record.ended_index:
            held = self._claims.held
            response.orders_ahead = 0 if order_id in held else self._queue.ahead_of(order_id, excluding=held)
        return response

    async def Dequeue(self, request: pb.DequeueRequest, context: CallContext) -> pb.DequeueResponse:
        """Serves a long poll for orders. claims.py explains how orders are claimed."""
        executor_id = validation.required_text("executor_id", request.executor_id)
        epoch = validation.epoch(request.epoch)
        held = validation.held_order_ids(request.held_order_ids)
        orders_max = validation.handed_out_max("max_orders", request.max_orders)
        deadline = poll_deadline(request.wait_ms, context)
        term = self._replica.leading_term()
        poll = self._claims.begin(executor_id, epoch, held)
        # Wake the previous poll, if it is still waiting, so that it returns.
        self._wakeups.wake(WORK)
        while True:
            if self._next_orders(1):
                if not self._claims.is_confirmed(poll):
                    await self._replica.confirm_leadership(context)
                if self._is_current(poll, term) and (records := self._hand_out(poll, orders_max)):
                    return self._poll_response(records)
            elif (remaining := remaining_s(deadline)) > 0:
                await self._wakeups.wait(WORK, remaining)
                # Let the Enqueue that caused the wake-up resume first, because it may confirm the poll.
                await asyncio.sleep(0)
            else:
                return self._poll_response(())
            if not self._is_current(poll, term):
                self._replica.leading_term()
                return pb.DequeueResponse()

    async def Complete(self, request: pb.CompleteRequest, context: CallContext) -> pb.CompleteResponse:
        results = validation.results(request.results)
        result = await self._replica.replicate(log_format.encode(commands.CompleteOrders(results, now_ms())), context)
        assert isinstance(result, commands.Completed)
        record_results_for_lab(self._machine, results)
        for record in result.records:
            log.info("order completed", **_log_fields(record))
            measure(record)
        for alarm in result.alarms:
            count("order_queue.alarms")
            log.error(
                "alarm: a result contradicts the order's record",
                order_id=alarm.result.order_id,
                epoch=alarm.result.epoch,
                state_refused=alarm.result.state,
                confirmation_code_refused=alarm.result.confirmation_code,
                state_kept=alarm.kept.state if alarm.kept else "unknown order",
                confirmation_code_kept=alarm.kept.confirmation_code if alarm.kept else "",
            )
        return pb.CompleteResponse()

    def _enqueue_command(self, request: pb.EnqueueRequest) -> commands.Enqueue:
        return commands.Enqueue(
            self._replica.texts.seal_order(validation.queued_order(request.order)),
            validation.fingerprint(request.fingerprint),
            self._bounds,
            packed_history_from_proto(request.story),
            validation.delivery(request.delivery),
        )

    async def _enqueue(self, command: commands.Enqueue, wait_ms: int, context: CallContext) -> pb.EnqueueResponse:
        order_id = command.order.order_id
        deadline = poll_deadline(wait_ms, context)
        record = await self._register(order_id, command, context)
        if wait_ms and record.is_in_progress:
            # The order is already committed, so the call succeeds even if this node loses leadership while it waits.
            with contextlib.suppress(NotLeader):
                record = await self._replica.until_completed(order_id, deadline) or record
        return pb.EnqueueResponse(record=self._replica.message_of(record))

    async def _register(self, order_id: str, command: commands.NewOrder, context: CallContext) -> OrderRecord:
        """Raises ResourceExhausted or Internal only if the order has no record."""
        try:
            return await self._propose_order(order_id, command, context)
        except (ResourceExhausted, Internal):
            # This may be a retry, and a deposed leader lacks the orders of its successor.
            await self._replica.confirm_leadership(context)
            record = await self._replica.read(order_id)
            if record is None:
                raise
            return record

    async def _propose_order(self, order_id: str, command: commands.NewOrder, context: CallContext) -> OrderRecord:
        # If the queue is full, refuse the order before it reaches the log. Only the leader makes this check, because
        # a follower's count of orders may be stale.
        if self._node.status.ready:
            full = self._machine.full(self._bounds) or self._machine.out_of_memory() or self._starvation.refusal()
            if full is not None:
                raise queue_full(full)
        command = self._admitted(command)
        poll = self._claims.latest_poll
        result: commands.Registration = await self._replica.replicate(log_format.encode(command), context)
        # A majority stored this entry after the poll had arrived, which is all that a read barrier would prove.
        self._claims.confirm(poll)
        match result:
            case commands.Registered(record, is_new):
                if is_new:
                    log.info("order registered", **_log_fields(record))
                    measure(record)
                if is_new or record.state is OrderState.PENDING:
                    record_for_lab(record)
                return record
            case commands.InArchive():
                return await self._replica.read_archived(order_id)
        raise self._refusal(result)

    def _admitted(self, command: commands.NewOrder) -> commands.NewOrder:
        """Returns the command to propose. The shop checks its own limits here, and raises ResourceExhausted."""
        return command

    def _refusal(self, result: commands.Refused) -> ResourceExhausted:
        assert isinstance(result, commands.Full)
        return queue_full(result)

    def _poll_response(self, records: Sequence[OrderRecord]) -> pb.DequeueResponse:
        """Builds the response to a poll, with the watermark of the completed orders.

        That is correct even on a deposed leader: completion is final, and new orders get higher positions.
        """
        if self._wakeups.is_paused:
            # An order that has just completed is still pending in the backup, which needs its decision.
            return pb.DequeueResponse()
        ended = self._queue.completed(self._replica.last_applied + 1, self._claims.held)
        with_exceptions = (
            watermark_to_proto(ended) if self._machine.active_level >= log_format.EXCEPTIONS_SINCE else None
        )
        response = pb.DequeueResponse(ended_below=ended.first_uncovered, ended=with_exceptions)
        for record in records:
            try:
                response.orders.append(_claimed_order(self._replica.texts.open_record(record)))
            except Exception as bug:  # noqa: BLE001 - the executor sets this order aside, and takes the others
                response.failed[record.order_id] = report_bug(bug, ORDER_QUEUE, record.order_id).message
        return response

    def _is_current(self, poll: int, term: int) -> bool:
        return self._claims.is_latest(poll) and self._node.status.term == term

    def _next_orders(self, orders_max: int) -> list[OrderRecord]:
        return [] if self._wakeups.is_paused else self._queue.first_pending(orders_max, excluding=self._claims.held)

    def _hand_out(self, poll: int, orders_max: int) -> list[OrderRecord]:
        """Claims and returns the next orders, or none if they were all completed in the meantime.

        There is no await between choosing and claiming the orders, so no other poll can get the same orders.
        """
        records = self._next_orders(orders_max)
        if records:
            order_ids = [record.order_id for record in records]
            self._claims.hand_out(poll, order_ids)
            applied = self._node.status.last_applied
            log.info("orders handed out", order_ids=order_ids, epoch=self._claims.epoch, applied=applied)
        return records


def _log_fields(record: OrderRecord) -> dict[str, object]:
    """`bookstore logs --order` finds the id for an order number in these fields."""
    return {
        "order_id": record.order_id,
        "order_number": record.number,
        "state": record.state,
        "position": record.position,
        "clock": last_clock(record.history).counts,
    }


def _claimed_order(record: OrderRecord) -> pb.ClaimedOrder:
    assert record.order is not None, "a pending order has its content"
    return pb.ClaimedOrder(
        order=of_type(pb.QueuedOrder, queued_order_to_proto(record.order)),
        position=record.position,
        clock=onward_clock_to_proto(record.history),
    )
