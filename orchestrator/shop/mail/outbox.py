"""The orchestrator's client of the queue's outbox."""

import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from shop_rules.record.mail import MailState
from utils.pb import outbox_pb2 as pb
from utils.pb.outbox_pb2_grpc import OutboxServiceStub
from utils.rpc.errors import ServiceError

# A new leader of the queue knows nothing about the mail server until the next report.
STATUS_INTERVAL_S: Final = 2.0
_POLL_WAIT_MS: Final = 10_000
_RPC_TIMEOUT_S: Final = 15.0


class Outbox:
    def __init__(self, stub: OutboxServiceStub, account: str) -> None:
        """`account` identifies SMTP_URL, and must not reveal it."""
        self._stub, self._account, self._mailer_id = stub, account, secrets.token_hex(8)
        self._sending: list[pb.MailId] = []

    async def take(self) -> Sequence[pb.WaitingMail]:
        """Waits a few seconds for one message. Raises ServiceError."""
        poll = pb.PollMailRequest(max_mails=1, wait_ms=_POLL_WAIT_MS, account=self._account)
        return list((await self._stub.PollMail(poll, timeout=_RPC_TIMEOUT_S)).mails)

    @contextmanager
    def keeping_lease(self, mail: pb.WaitingMail) -> Iterator[None]:
        """Meanwhile, each status report renews the message's lease, so that nobody else sends it."""
        mail_id = pb.MailId(order_id=mail.record.order_id, number=mail.number)
        self._sending.append(mail_id)
        try:
            yield
        finally:
            self._sending.remove(mail_id)

    async def report(self, mail: pb.WaitingMail, state: MailState, refusal: pb.MailRefusal | None = None) -> None:
        """Raises ServiceError."""
        report = pb.ReportMailRequest(order_id=mail.record.order_id, number=mail.number, state=state, refusal=refusal)
        await self._stub.ReportMail(report, timeout=_RPC_TIMEOUT_S)

    async def report_status(self, status: pb.ReportMailerRequest) -> pb.ReportMailerResponse:
        """Returns an empty response if the queue is unavailable."""
        status.mailer_id, status.account = self._mailer_id, self._account
        status.sending.extend(self._sending)
        try:
            response: pb.ReportMailerResponse = await self._stub.ReportMailer(status, timeout=STATUS_INTERVAL_S)
        except ServiceError:
            return pb.ReportMailerResponse()
        return response
