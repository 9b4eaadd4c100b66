"""StuckOrderService: tells the owner what an order waits for, and ends that wait. The queue relays these calls.

| what happens | the result |
|---|---|
| A cancellation races with the order's commit. | The log keeps the first decision, and the owner is told which. |
| A participant is down, raises, or votes BUSY. | The cancellation needs no participant. It is resent to that one. |
| The leader dies during a cancellation. | The next one finds it in the log, or the caller repeats it. |
| The leader dies during a waiver. | The next one waits for the participant again, and the caller repeats the waiver. |
"""

from order_executor.executor import Executor
from order_executor.leader_epoch import LeaderEpoch
from order_executor.order_clock import OrderClock, logged_clocks
from order_executor.ports import Election
from order_executor.waits import awaited
from utils.clocks.history import last_clock, pack_clock
from utils.domain.reasons import CANCELLED
from utils.observe.logging import get_logger
from utils.pb import stuck_order_pb2 as pb, stuck_order_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.convert import position_from_proto
from utils.two_phase_commit.decision_log import RecordDecision
from utils.two_phase_commit.messages import Attempt
from utils.wire.convert import order_id_from_proto, packed_clock_from_proto

log = get_logger()


def remedy(leading: LeaderEpoch, order_id: str) -> str:
    """Returns a sentence with the command that ends the order's wait, or "" if the wait should end by itself."""
    order = leading.order(order_id)
    if order is not None and (waivable := order.coordinator.waivable):
        return f"To complete the order without {waivable[0]}, run `bookstore orders waive {order_id} {waivable[0]}`."
    if order_id in leading.set_aside and not leading.is_decided(order_id):
        return f"To end the order instead, run `bookstore orders cancel {order_id}`."
    return ""


class StuckOrderServicer(stuck_order_pb2_grpc.StuckOrderServiceServicer):
    """Every method is idempotent, and raises NotLeader on a follower."""

    def __init__(self, election: Election, executor: Executor) -> None:
        self._election = election
        self._executor = executor

    async def ListWaits(self, request: pb.ListWaitsRequest, context: CallContext) -> pb.ListWaitsResponse:
        leading = self._leading()
        response = pb.ListWaitsResponse()
        for order_id in request.order_ids:
            failures = leading.failing.of_order(order_id)
            if (order := leading.order(order_id)) is not None:
                coordinator = order.coordinator
                response.waits.add(
                    order_id=order_id,
                    text=" ".join([awaited(coordinator, leading.participants), *failures]),
                    is_decided=leading.is_decided(order_id),
                    waivable=coordinator.waivable,
                    is_failing=bool(failures),
                )
            elif order_id in leading.set_aside:
                text = " ".join(["The executors cannot start to work on it.", *failures])
                is_decided = leading.is_decided(order_id)
                response.waits.add(order_id=order_id, text=text, is_decided=is_decided, is_failing=True)
        return response

    async def RejectOrder(self, request: pb.RejectOrderRequest, context: CallContext) -> pb.RejectOrderResponse:
        order_id, position = order_id_from_proto(request.order_id), position_from_proto(request.position)
        leading = self._leading()
        if (order := leading.order(order_id)) is not None:
            attempt, clock = order.coordinator.attempt, order.clock
        else:
            attempt = Attempt(order_id, leading.epoch, 1)
            clock = OrderClock(leading.epoch, packed_clock_from_proto(request.clock))
        rejection = OrderDecision(
            attempt, position, commit=False, reasons=(CANCELLED,), participants=tuple(leading.participants)
        )
        command = RecordDecision(clock.cancel(rejection))
        (recorded,) = await self._election.record([command], epoch=leading.epoch)
        if recorded is None:
            # The order has completed since the queue looked at it, and its decision is garbage-collected.
            return pb.RejectOrderResponse()
        if recorded.commit:
            return pb.RejectOrderResponse(is_committed=True)
        if CANCELLED in recorded.reasons:
            fields = {"operator": request.operator, "event_clocks": logged_clocks(recorded.history)}
            log.info("cancelled by the owner", **recorded.attempt.log_fields, **fields)
        self._deliver(recorded)
        return pb.RejectOrderResponse()

    async def WaiveAcknowledgement(self, request: pb.WaiveRequest, context: CallContext) -> pb.WaiveResponse:
        leading = self._leading()
        order = leading.order(request.order_id)
        participant = request.participant
        if order is None:
            decision = self._election.decisions.decision(request.order_id)
            if decision is None or not decision.commit:
                raise FailedPrecondition("it waits for no acknowledgement of a commit")
            return pb.WaiveResponse()
        coordinator = order.coordinator
        if participant in coordinator.waivable:
            order.clock.waived(participant, request.operator)
            fields = {"order_id": order.order_id, "participant": participant, "operator": request.operator}
            log.warning("the owner has waived an acknowledgement", **fields)
            leading.failing.forget(order.order_id)
            leading.perform(order, order.handle(coordinator.waived, participant))
        elif participant in coordinator.unacknowledged or not coordinator.is_recorded:
            raise FailedPrecondition(
                "only an added participant that has lost its vote, or that was removed, can be left out of a commit"
            )
        return pb.WaiveResponse()

    def _deliver(self, decision: OrderDecision) -> None:
        """Delivers the rejection now. An order that is set aside, or still in the queue, could otherwise wait long."""
        leading = self._executor.leading
        if leading is None or not leading.is_running:
            # The next leader finds the decision in the log.
            return
        if (order := leading.order(decision.order_id)) is not None:
            leading.perform(order, order.handle(order.coordinator.recorded, decision))
        elif decision in self._election.decisions.unfinished():
            leading.take(decision.order_id, decision.position, None, pack_clock(last_clock(decision.history)))

    def _leading(self) -> LeaderEpoch:
        leading = self._executor.leading
        if leading is None or not leading.is_running or not self._election.status.leads(leading.epoch):
            raise self._election.status.not_leader()
        return leading
