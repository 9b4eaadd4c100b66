"""OutboxService: hands out waiting email, records what became of it, and says why it cannot be sent."""

import asyncio
from collections.abc import Iterable
from typing import Final

from bookstore.shop.extensions.order_queue.change_servicer import ShopServicer
from bookstore.shop.extensions.order_queue.mail.mail_expiry import MailExpiry
from bookstore.shop.extensions.order_queue.mail.mail_status import SILENCE_S_MAX, Job, MailStatus
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.schedule import JobSchedule
from bookstore.shop.extensions.order_queue.wakeups import MAIL
from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.record.mail import Mail, MailState
from order_queue import validation
from order_queue.replica import poll_deadline, remaining_s
from order_queue.wakeups import loop_time
from utils.identity.permissions import ORDER_QUEUE
from utils.observe.logging import get_logger
from utils.pb import outbox_pb2 as pb, outbox_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument, NotFound, ServiceError
from utils.rpc.skipped_orders import SkippedOrders, ends_all_work
from utils.runtime.retries import repeat

log = get_logger()

_LEASE_S: Final = 60.0
_BACKOFF_S_MAX: Final = 60.0
_EXPIRY_INTERVAL_S: Final = 600.0
# This topic is woken when an orchestrator reports its status.
_STATUS: Final = "mail status"


class OutboxServicer(ShopServicer, outbox_pb2_grpc.OutboxServiceServicer):
    def __init__(self, replica: ShopReplica) -> None:
        super().__init__(replica)
        self._schedule: JobSchedule[Job] = JobSchedule(
            self._wakeups, MAIL, lease_s=_LEASE_S, backoff_s_max=_BACKOFF_S_MAX
        )
        self._status = MailStatus()
        self._expiry = MailExpiry(self._machine, self._replica.configured_archive)
        self._expiry_lock = asyncio.Lock()
        self._expire_at = 0.0
        # The latest term in which `_reserve_earlier_leases` has run. No leader comes before term 1.
        self._reserved_in_term = 1

    async def keep_expiring(self) -> None:
        """Runs on every node, because nobody polls the outbox while there is no working mail server."""

        async def step() -> None:
            if self._replica.node.status.ready:
                await self._expire()

        await repeat("expire old email", step, every_s=_EXPIRY_INTERVAL_S, survives=ServiceError)

    async def PollMail(self, request: pb.PollMailRequest, context: CallContext) -> pb.PollMailResponse:
        def jobs() -> Iterable[Job]:
            self._replica.leading_term()
            return self._machine.work.mails() if self._status.may_log_in(request.account) else ()

        mails_max = validation.handed_out_max("max_mails", request.max_mails)
        # A leader that is deposed, or still replays its log, would hand out messages that were already sent.
        await self._replica.confirm_leadership(context)
        # The shop may have been stopped for months.
        await self._expire()
        self._reserve_earlier_leases()
        response = pb.PollMailResponse()
        # A skipped message is tried again when its lease has ended.
        skipped = SkippedOrders(ORDER_QUEUE)
        for order_id, number in await self._schedule.take(jobs, mails_max, poll_deadline(request.wait_ms, context)):
            record = self._machine.record(order_id)
            assert record is not None, "an order with waiting email is not evicted"
            for message in self._replica.messages_of([record], skipped, with_delivery=True):
                response.mails.add(record=message, number=number)
        return response

    async def ReportMail(self, request: pb.ReportMailRequest, context: CallContext) -> pb.ReportMailResponse:
        job = validation.order_id(request.order_id), request.number
        try:
            state = MailState(request.state)
        except ValueError:
            raise InvalidArgument(f"state must be one of {', '.join(MailState)}") from None
        if state is MailState.WAITING:
            self._replica.leading_term()
            self._schedule.back_off(job)
            self._note_refusal(job, request.refusal)
            return pb.ReportMailResponse()
        mail = await self._finish(job, state, context)
        if state is MailState.SENT and not mail.kind.is_for_owner:
            self._status.note_customer_reached()
        return pb.ReportMailResponse()

    async def ReportMailer(self, request: pb.ReportMailerRequest, context: CallContext) -> pb.ReportMailerResponse:
        self._replica.leading_term()
        for mail in request.sending:
            if self._machine.work.is_next_mail(job := (mail.order_id, mail.number)):
                self._schedule.renew(job)
        self._wakeups.wake(_STATUS)
        return self._status.note_mailer(request)

    async def GetMailStatus(self, request: pb.GetMailStatusRequest, context: CallContext) -> pb.GetMailStatusResponse:
        deadline = poll_deadline(request.wait_ms, context)
        while True:
            self._replica.leading_term()
            status = self._status.summary(self._machine.work.is_next_mail)
            if status.is_known:
                return status
            if remaining_s(deadline) <= 0:
                # The first check of a slow server outlasts the caller, who must not conclude that no orchestrator runs.
                status.is_known = self._status.is_checking()
                return status
            await self._wakeups.wait(_STATUS, remaining_s(deadline))

    def _reserve_earlier_leases(self) -> None:
        """Sending a message may take minutes, and a new leader learns of it only from the next status report."""
        term = self._replica.leading_term()
        if term > self._reserved_in_term:
            self._reserved_in_term = term
            for job in self._machine.work.mails():
                self._schedule.reserve(job, SILENCE_S_MAX)

    async def _finish(self, job: Job, state: MailState, context: CallContext | None) -> Mail:
        order_id, number = job
        try:
            result = await self._changer.change(order_id, FinishMail(number, state), context=context)
        except FailedPrecondition:
            raise NotFound(f"order {order_id} has no message {number}") from None
        self._schedule.finish(job)
        return result.record.mails[number]

    async def _expire(self) -> None:
        async with self._expiry_lock:
            if remaining_s(self._expire_at) > 0:
                return
            expire_at = loop_time() + _EXPIRY_INTERVAL_S
            # Each poll expires email first, so one order would otherwise block the whole outbox.
            skipped = SkippedOrders(ORDER_QUEUE, passes=ends_all_work)
            for order_id, number in await self._expiry.expired():
                with skipped.on_bug(order_id):
                    await self._finish((order_id, number), MailState.UNDELIVERABLE, None)
                    log.warning(
                        "email is undeliverable", order_id=order_id, mail=number, why="it has waited for seven days"
                    )
            self._expire_at = expire_at

    def _note_refusal(self, job: Job, refusal: pb.MailRefusal) -> None:
        order_id, number = job
        if self._machine.work.is_next_mail(job) and (record := self._machine.record(order_id)) and record.order:
            recipient = "owner" if record.mails[number].kind.is_for_owner else record.order.customer_hash or order_id
            self._status.note_refusal(job, recipient, refusal.problem, blames_shop=refusal.blames_shop)
