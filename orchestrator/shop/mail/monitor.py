"""Checks the mail server without sending a message, and keeps the queue's leader informed.

| the server | the owner |
|---|---|
| is slow, but finishes within SEND_TIMEOUT_S | is not warned, because healthy servers greet late to deter spammers |
| stays silent for that long | is warned then |
| refuses the connection, the login or the sender | is warned immediately |
| recovers | sees the warning go after the next check |
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from orchestrator.shop.mail.outbox import STATUS_INTERVAL_S, Outbox
from orchestrator.shop.mail.smtp import LoginPausedError, ServerUnusableError, SmtpClient
from utils.observe import bugs
from utils.observe.logging import get_logger
from utils.pb.outbox_pb2 import ReportMailerRequest
from utils.retries import Backoff, repeat

log = get_logger()

BACKOFF: Final = Backoff(first_s=0.25, longest_s=15.0, jitter=0)
# A working server is checked this often, so that a revoked password is noticed before the next order.
CHECK_INTERVAL_S: Final = 900.0


class Monitor:
    """The leader decides when a check may begin, so that all orchestrators together keep to the limit on logins."""

    def __init__(self, outbox: Outbox, smtp: SmtpClient, sender: Callable[[], str | None]) -> None:
        """`sender` returns the shop's address, or None while the settings are unknown."""
        self._outbox, self._smtp, self._sender = outbox, smtp, sender
        # Set from a successful check until the next failure. Messages are sent only meanwhile.
        self.is_usable = asyncio.Event()
        self._problem = ""
        self._check_at = 0.0
        self._failures = 0
        self._has_news, self._has_turn = asyncio.Event(), asyncio.Event()

    def note_failure(self, error: ServerUnusableError) -> None:
        if error.problem != self._problem:
            log.warning("email waits", why=str(error))
        self._problem = error.problem
        self.is_usable.clear()
        self._failures += 1
        self._check_at = _now() + BACKOFF.delay_s(self._failures)
        self._has_news.set()

    def note_sent(self) -> None:
        """Only this resets the backoff, because a server can pass every check and still fail each message."""
        self._failures = 0

    async def keep_reporting(self) -> None:
        while True:
            self._has_news.clear()
            due_in_s = max(self._check_at - _now(), self._smtp.login_pause_s)
            has_settings = self._sender() is not None
            status = ReportMailerRequest(
                is_checked=self.is_usable.is_set() or bool(self._problem),
                problem=self._problem,
                wants_check=has_settings and due_in_s <= 0,
                login_pause_ms=int(self._smtp.login_pause_s * 1_000),
                failed_logins=self._smtp.failed_logins,
            )
            response = await self._outbox.report_status(status)
            if response.login_pause_ms:
                # Every orchestrator repeats the pause in its reports, so that a new leader knows it too.
                self._smtp.pause_logins(response.login_pause_ms / 1_000)
                self._problem, self._check_at = response.problem, _now()
                self.is_usable.clear()
            elif response.may_check and not self._has_news.is_set():
                self._has_turn.set()
            wait_s = due_in_s if due_in_s > 0 else STATUS_INTERVAL_S if has_settings else BACKOFF.first_s
            with suppress(TimeoutError):
                async with asyncio.timeout(min(wait_s, STATUS_INTERVAL_S)):
                    await self._has_news.wait()

    async def keep_checking(self) -> None:
        await repeat("checking the mail server", self._check_in_turn, every_s=0)

    async def _check_in_turn(self) -> None:
        await self._has_turn.wait()
        if sender := self._sender():
            await self._check(sender)
        self._has_turn.clear()

    async def _check(self, sender: str) -> None:
        try:
            await self._smtp.check(sender)
        except ServerUnusableError as error:
            self.note_failure(error)
        except LoginPausedError:
            pass
        except Exception as error:  # noqa: BLE001 - no message would ever be sent again if the checks ended
            bugs.record(error)
            self.note_failure(ServerUnusableError(f"the check of the mail server failed ({type(error).__name__})"))
        else:
            self._note_success()

    def _note_success(self) -> None:
        # A sender's login may have failed during the check.
        if self._smtp.login_pause_s:
            return
        if self._problem:
            log.info("the mail server has recovered")
        self._problem, self._check_at = "", _now() + CHECK_INTERVAL_S
        self.is_usable.set()
        self._has_news.set()


def _now() -> float:
    return asyncio.get_running_loop().time()
