"""Takes messages from the queue's outbox, sends them, and reports each outcome. It stores nothing."""

import asyncio
import time
import traceback
from collections.abc import Callable, Sequence
from typing import Any, Final

from orchestrator.mail.message import SkippedError, compose
from orchestrator.mail.smtp import RecipientRefusedError, SendError, ServerUnusableError, SmtpClient
from orchestrator.mail.smtp_url import SmtpServer
from utils.domain.mail import MailState
from utils.domain.settings import ShopSettings
from utils.observe.logging import get_logger
from utils.pb import outbox_pb2 as pb, outbox_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.cluster import ClusterChannel
from utils.rpc.convert import order_record_from_proto
from utils.rpc.errors import ServiceError
from utils.sealing import CannotOpenError, Sealer

log = get_logger()

# A message that hangs occupies one sender. Some providers allow an account only three connections.
SENDERS: Final = 3
PAUSE_S_FIRST: Final = 0.25
PAUSE_S_MAX: Final = 15.0
# A message that a working server refuses for this long is undeliverable, so that the owner hears of it and later
# messages go out. The time is long enough to correct a wrong setting after a weekend.
REFUSED_S_MAX: Final = 3 * 86_400.0
_REFUSALS_MAX: Final = 10_000
_POLL_WAIT_MS: Final = 10_000
_RPC_TIMEOUT_S: Final = 15.0


class Mailer:
    """Runs on the runtime's event loop. Rendering happens in a thread, because that loop also carries orders."""

    def __init__(
        self,
        runtime: BlockingRuntime,
        queue_addresses: Sequence[str],
        server: SmtpServer,
        sealer: Sealer,
        settings: Callable[[], ShopSettings | None],
    ) -> None:
        self._runtime, self._server, self._sealer, self._settings = runtime, server, sealer, settings
        self._smtp = SmtpClient(server)
        # When this process first saw each waiting message refused, by order id and number.
        self._refused_at: dict[tuple[str, int], float] = {}
        runtime.run(self._start(queue_addresses))

    def close(self) -> None:
        """Does not wait for the mail server. The queue hands an interrupted message out again."""
        self._runtime.run(self._stop())

    async def _start(self, queue_addresses: Sequence[str]) -> None:
        self._channel = ClusterChannel(queue_addresses)
        self._outbox: Any = outbox_pb2_grpc.OutboxServiceStub(self._channel)  # type: ignore[arg-type]
        self._is_closing = False
        self._senders = [asyncio.create_task(self._keep_sending()) for _ in range(SENDERS)]

    async def _stop(self) -> None:
        self._is_closing = True
        # The timeouts in a library can swallow a cancellation that arrives together with a response.
        while running := [sender for sender in self._senders if sender.cancel()]:
            await asyncio.wait(running, timeout=0.1)
        await self._channel.close()

    async def _keep_sending(self) -> None:
        pause_s = PAUSE_S_FIRST
        while not self._is_closing:
            if self._settings() is None:
                await asyncio.sleep(PAUSE_S_FIRST)
            elif await self._send_next():
                pause_s = PAUSE_S_FIRST
            else:
                # Without this pause, a full outbox would try a wrong password until the provider blocks the shop.
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, PAUSE_S_MAX)

    async def _send_next(self) -> bool:
        """Returns False if the queue or the mail server cannot be used."""
        is_usable = True
        try:
            poll = pb.PollMailRequest(max_mails=1, wait_ms=_POLL_WAIT_MS)
            for mail in (await self._outbox.PollMail(poll, timeout=_RPC_TIMEOUT_S)).mails:
                state, is_usable = await self._attempt(mail)
                report = pb.ReportMailRequest(order_id=mail.record.order_id, number=mail.number, state=state)
                await self._outbox.ReportMail(report, timeout=_RPC_TIMEOUT_S)
        except ServiceError as error:
            log.warning("the outbox is unavailable", error=error.message)
            return False
        return is_usable

    async def _attempt(self, mail: pb.WaitingMail) -> tuple[MailState, bool]:
        """Returns the message's new state, and whether the mail server can be used."""
        about = log.bind(order_id=mail.record.order_id, mail=mail.number)
        if (settings := self._settings()) is None:
            return MailState.WAITING, True
        try:
            record = order_record_from_proto(mail.record)
            message = await asyncio.to_thread(compose, record, mail.number, settings, self._server, self._sealer)
            await self._smtp.send(message)
        except SkippedError as error:
            about.info("email skipped", why=str(error))
            return MailState.SKIPPED, True
        except RecipientRefusedError as error:
            about.warning("email is undeliverable", why=str(error))
            return MailState.UNDELIVERABLE, True
        except SendError as error:
            if error.is_refusal and self._refused_for_s(mail) >= REFUSED_S_MAX:
                about.warning("email is undeliverable", why=str(error))
                return MailState.UNDELIVERABLE, True
            about.warning("email waits", why=str(error))
            return MailState.WAITING, not isinstance(error, ServerUnusableError)
        except CannotOpenError:
            about.error("email waits", why="no key in DELIVERY_KEY or ORDER_ID_KEY decrypts the customer's address")
            return MailState.WAITING, True
        except Exception as error:  # noqa: BLE001 - one message must not stop the others
            # The exception's text is left out, because it may quote the customer's data.
            where = "".join(traceback.format_tb(error.__traceback__))
            about.error("alarm: an email cannot be prepared", error=type(error).__name__, where=where)
            return MailState.WAITING, True
        about.info("email sent", kind=record.mails[mail.number].kind)
        return MailState.SENT, True

    def _refused_for_s(self, mail: pb.WaitingMail) -> float:
        now = time.monotonic()
        if len(self._refused_at) > _REFUSALS_MAX:
            del self._refused_at[next(iter(self._refused_at))]
        return now - self._refused_at.setdefault((mail.record.order_id, mail.number), now)
