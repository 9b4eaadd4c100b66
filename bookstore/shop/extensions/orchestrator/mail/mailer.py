"""Takes messages from the queue's outbox, sends them, and reports each outcome. It stores nothing."""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import Any, Final

from bookstore.shop.extensions.orchestrator.mail.message import (
    Composer,
    InvalidAddressError,
    OutgoingMail,
    SkippedError,
)
from bookstore.shop.extensions.orchestrator.mail.monitor import BACKOFF, Monitor
from bookstore.shop.extensions.orchestrator.mail.outbox import MailLease, OutboxClient
from bookstore.shop.extensions.orchestrator.mail.replies import Blame
from bookstore.shop.extensions.orchestrator.mail.smtp import (
    AbandonedError,
    LoginPausedError,
    RecipientRefusedError,
    SendError,
    ServerUnusableError,
    SmtpClient,
)
from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.withdrawal import Statement
from utils.observe import bugs
from utils.observe.logging import get_logger
from utils.pb import outbox_pb2 as pb
from utils.rpc.errors import ServiceError
from utils.runtime import endless_loops
from utils.runtime.retries import keep_running, repeat
from utils.settings.schema import ShopSettings
from utils.storage.sealing import CannotOpenError

log = get_logger()

# A message that hangs occupies one sender. Some providers allow an account only three connections.
SENDERS: Final = 3
# The page tells a customer to write to the shop if no acknowledgement has arrived by then.
ACKNOWLEDGE_WITHIN_S: Final = 3600.0
RETRY_S: Final = 60.0
# Behind a slow server, acknowledgements can arrive faster than they leave. This bounds their number.
_ACKNOWLEDGEMENT_KEPT_S: Final = 86_400.0


class Mailer:
    """Sends the shop's email. It renders each message in a thread, because the event loop also carries orders."""

    def __init__(self, outbox: OutboxClient, composer: Composer, settings: Callable[[], ShopSettings | None]) -> None:
        self._outbox = outbox
        self._composer = composer
        self._settings = settings
        self._smtp = SmtpClient(composer.server)
        self._connections = asyncio.Semaphore(SENDERS)
        # Acknowledgements use one connection at most, so that many of them cannot hold up the outbox.
        self._acknowledging = asyncio.Lock()
        self._monitor = Monitor(outbox, self._smtp, self._sender_address)

    def loops(self) -> list[Coroutine[Any, Any, None]]:
        """Returns the loops, which must all run until they are cancelled."""
        senders = [self._keep_sending] * SENDERS
        return [keep_running(loop) for loop in (self._monitor.keep_reporting, self._monitor.keep_checking, *senders)]

    async def acknowledge(self, number: str, statement: Statement, at_ms: int, *, is_for_owner: bool = False) -> None:
        """Sends a message that is in no outbox, and retries for an hour. It is lost if the process stops meanwhile."""
        about = log.bind(kind="acknowledgement")
        build = partial(self._composer.acknowledgement, number, statement, at_ms)
        build = partial(build, token=secrets.token_hex(), is_for_owner=is_for_owner)
        retry_until = asyncio.get_running_loop().time() + ACKNOWLEDGE_WITHIN_S
        try:
            async with asyncio.timeout(_ACKNOWLEDGEMENT_KEPT_S):
                pause_s = 0.0
                while True:
                    # The hour does not end an attempt, or the wait for its turn, because one step may take minutes.
                    async with asyncio.timeout_at(retry_until):
                        await asyncio.sleep(pause_s)
                        await self._monitor.is_usable.wait()
                    async with self._acknowledging:
                        state, _ = await self._send(build, about)
                    if state is not MailState.WAITING:
                        return
                    pause_s = RETRY_S
        except TimeoutError:
            about.warning("email is undeliverable", why="it has waited for at least an hour")

    def _sender_address(self) -> str | None:
        """Returns None while the shop's settings are unknown."""
        settings = self._settings()
        return self._composer.sender(settings) if settings else None

    async def _keep_sending(self) -> None:
        await repeat("sending email", self._send_next, every_s=0, survives=ServiceError, backoff=BACKOFF)

    async def _send_next(self) -> None:
        await self._monitor.is_usable.wait()
        for mail in await self._outbox.take():
            with self._outbox.keeping_lease(mail) as lease:
                state, refusal = await self._attempt(mail, lease)
                # A report of failure would end the lease of whoever has the message now.
                if state is not MailState.WAITING or lease.is_held:
                    await self._outbox.report(mail, state, refusal)

    async def _attempt(self, mail: pb.WaitingMail, lease: MailLease) -> tuple[MailState, pb.MailRefusal | None]:
        def build(settings: ShopSettings) -> OutgoingMail:
            return self._composer.compose(order_record_from_proto(mail.record), mail.number, settings)

        async def is_still_ours() -> bool:
            return lease.is_held

        about = log.bind(order_id=mail.record.order_id, mail=mail.number, kind=mail.record.mails[mail.number].kind)
        return await self._send(build, about, is_still_ours)

    async def _send(
        self,
        build: Callable[[ShopSettings], OutgoingMail],
        about: Any,
        is_still_ours: Callable[[], Awaitable[bool]] | None = None,
    ) -> tuple[MailState, pb.MailRefusal | None]:
        """Returns the message's new state, and the server's refusal if that may concern the whole shop."""
        settings = self._settings()
        if settings is None or not self._monitor.is_usable.is_set():
            return MailState.WAITING, None
        try:
            message = await asyncio.to_thread(endless_loops.watched()(build), settings)
            async with self._connections:
                await self._smtp.send(message, is_still_ours)
        except (InvalidAddressError, RecipientRefusedError) as error:
            about.warning("email is undeliverable", why=str(error))
            return MailState.UNDELIVERABLE, None
        except SkippedError as error:
            about.info("email skipped", why=str(error))
            return MailState.SKIPPED, None
        except SendError as error:
            about.warning("email waits", why=str(error))
            if isinstance(error, ServerUnusableError):
                self._monitor.note_failure(error)
            elif error.blames is not Blame.RECIPIENT_FOR_NOW:
                return MailState.WAITING, pb.MailRefusal(problem=error.problem, blames_shop=error.blames is Blame.SHOP)
        except LoginPausedError:
            about.warning("email waits", why="another login has just failed")
        except AbandonedError:
            about.warning("email waits", why="the queue has not renewed its lease")
        except CannotOpenError:
            about.error("email waits", why="no key in DELIVERY_KEY or ORDER_ID_KEY decrypts the customer's address")
        except Exception as error:  # noqa: BLE001 - one message must not stop the others
            about.error("alarm: an email cannot be prepared", **bugs.fields_without_message(error))
            bugs.record(error)
        else:
            self._monitor.note_sent()
            about.info("email sent")
            return MailState.SENT, None
        return MailState.WAITING, None
