"""OutboxService: hands out waiting email to the orchestrators, and records what became of it."""

from collections.abc import Iterable
from typing import Any, Final

from order_queue import commands, validation
from order_queue.node_servicer import NodeServicer, poll_deadline
from order_queue.schedule import Schedule
from order_queue.wakeups import MAIL
from utils.domain.mail import MailState
from utils.pb import outbox_pb2 as pb, outbox_pb2_grpc
from utils.rpc.convert import order_record_to_proto
from utils.rpc.errors import InvalidArgument, NotFound

_LEASE_S: Final = 60.0
_BACKOFF_S_MAX: Final = 60.0


class OutboxServicer(NodeServicer, outbox_pb2_grpc.OutboxServiceServicer):
    def __init__(self, *shared: Any, **options: Any) -> None:
        super().__init__(*shared, **options)
        self._schedule: Schedule[tuple[str, int]] = Schedule(
            self._wakeups, MAIL, lease_s=_LEASE_S, backoff_s_max=_BACKOFF_S_MAX
        )

    async def PollMail(self, request: pb.PollMailRequest, context: Any) -> pb.PollMailResponse:
        def jobs() -> Iterable[tuple[str, int]]:
            self._leading_term()
            return self._machine.work.mails()

        mails_max = validation.handed_out_max("max_mails", request.max_mails)
        # A leader that is deposed, or still replays its log, would hand out messages that were already sent.
        await self._confirm_leadership(context)
        response = pb.PollMailResponse()
        for order_id, number in await self._schedule.take(jobs, mails_max, poll_deadline(request.wait_ms, context)):
            record = self._machine.record(order_id)
            assert record is not None, "an order with waiting email is not evicted"
            response.mails.add(record=order_record_to_proto(record, with_delivery=True), number=number)
        return response

    async def ReportMail(self, request: pb.ReportMailRequest, context: Any) -> pb.ReportMailResponse:
        order_id, number = job = validation.order_id(request.order_id), request.number
        try:
            state = MailState(request.state)
        except ValueError:
            raise InvalidArgument(f"state must be one of {', '.join(MailState)}") from None
        if state is MailState.WAITING:
            self._leading_term()
            self._schedule.back_off(job)
            return pb.ReportMailResponse()
        result = await self._change(order_id, lambda old: commands.FinishMail(order_id, number, state, old), context)
        if isinstance(result, commands.ChangeRefused):
            raise NotFound(f"order {order_id} has no message {number}")
        self._schedule.finish(job)
        return pb.ReportMailResponse()
