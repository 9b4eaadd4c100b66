"""The orchestrator's client of the queue's outbox."""

import asyncio
import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from bookstore.shop.rules.record.mail import MailState
from utils.pb import outbox_pb2 as pb
from utils.pb.outbox_pb2_grpc import OutboxServiceStub
from utils.rpc.errors import ServiceError

# A new leader of the queue knows nothing about the mail server until the next report.
STATUS_INTERVAL_S: Final = 2.0
_POLL_WAIT_MS: Final = 10_000
_RPC_TIMEOUT_S: Final = 15.0
# The queue's lease lasts a minute. The rest allows for a late response to the poll.
_LEASE_S: Final = 45.0


class MailLease:
    """The right to send one message. Once it has expired, the queue may have handed the message to somebody else."""

    def __init__(self, mail: pb.WaitingMail) -> None:
        self.mail_id = pb.MailId(order_id=mail.record.order_id, number=mail.number)
        self._renewed_at = asyncio.get_running_loop().time()

    @property
    def is_held(self) -> bool:
        return asyncio.get_running_loop().time() < self._renewed_at + _LEASE_S

    def renew(self) -> None:
        if self.is_held:
            self._renewed_at = asyncio.get_running_loop().time()


class OutboxClient:
    def __init__(self, stub: OutboxServiceStub, account: str) -> None:
        """`account` identifies SMTP_URL, and must not reveal it."""
        self._stub, self._account, self._mailer_id = stub, account, secrets.token_hex(8)
        self._leases: list[MailLease] = []

    async def take(self) -> Sequence[pb.WaitingMail]:
        """Waits a few seconds for one message. Raises ServiceError."""
        poll = pb.PollMailRequest(max_mails=1, wait_ms=_POLL_WAIT_MS, account=self._account)
        return list((await self._stub.PollMail(poll, timeout=_RPC_TIMEOUT_S)).mails)

    @contextmanager
    def keeping_lease(self, mail: pb.WaitingMail) -> Iterator[MailLease]:
        """Meanwhile, each status report renews the message's lease, so that nobody else sends it."""
        lease = MailLease(mail)
        self._leases.append(lease)
        try:
            yield lease
        finally:
            self._leases.remove(lease)

    async def report(self, mail: pb.WaitingMail, state: MailState, refusal: pb.MailRefusal | None = None) -> None:
        """Raises ServiceError."""
        report = pb.ReportMailRequest(order_id=mail.record.order_id, number=mail.number, state=state, refusal=refusal)
        await self._stub.ReportMail(report, timeout=_RPC_TIMEOUT_S)

    async def report_status(self, status: pb.ReportMailerRequest) -> pb.ReportMailerResponse:
        """Returns an empty response if the queue is unavailable."""
        status.mailer_id, status.account = self._mailer_id, self._account
        leases = list(self._leases)
        status.sending.extend(lease.mail_id for lease in leases)
        try:
            response: pb.ReportMailerResponse = await self._stub.ReportMailer(status, timeout=STATUS_INTERVAL_S)
        except ServiceError:
            return pb.ReportMailerResponse()
        for lease in leases:
            lease.renew()
        return response
