"""Checks the mail server without sending a message, and keeps the queue's leader informed.

The owner is warned immediately if the server refuses the connection, the login or the sender. A slow server causes a
warning after SLOW_AFTER_S, while the shop goes on waiting for it. A successful check clears a warning.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bookstore.shop.extensions.orchestrator.mail.outbox import STATUS_INTERVAL_S, OutboxClient
from bookstore.shop.extensions.orchestrator.mail.smtp import LoginPausedError, ServerUnusableError, SmtpClient
from utils.observe import bugs
from utils.observe.logging import get_logger
from utils.pb.outbox_pb2 import ReportMailerRequest, ReportMailerResponse
from utils.runtime.retries import Backoff, repeat

log = get_logger()

BACKOFF: Final = Backoff(first_s=0.25, longest_s=15.0, jitter=0)
# A working server is checked this often, so that a revoked password is noticed before the next order.
CHECK_INTERVAL_S: Final = 900.0
_SLOW: Final = ServerUnusableError("the mail server has not responded yet").problem


class Monitor:
    """Tracks whether the mail server is usable.

    The queue's leader decides when a check may begin, so that all orchestrators together keep to the limit on logins.
    """

    def __init__(self, outbox: OutboxClient, smtp: SmtpClient, sender: Callable[[], str | None]) -> None:
        """`sender` returns the shop's address, or None while the settings are unknown."""
        self._outbox = outbox
        self._smtp = smtp
        self._sender = sender
        # Set from a successful check until the next failure. Messages are sent only meanwhile.
        self.is_usable = asyncio.Event()
        self._problem = ""
        self._check_at = 0.0
        self._failures = 0
        self._status_changed = asyncio.Event()
        self._may_check = asyncio.Event()

    def note_failure(self, error: ServerUnusableError) -> None:
        if error.problem != self._problem:
            log.warning("email waits", why=str(error))
        self._problem = error.problem
        self.is_usable.clear()
        self._failures += 1
        self._check_at = _now() + BACKOFF.delay_s(self._failures)
        self._status_changed.set()

    def note_sent(self) -> None:
        """Only this resets the backoff, because a server can pass every check and still fail each message."""
        self._failures = 0

    async def keep_reporting(self) -> None:
        while True:
            self._status_changed.clear()
            due_in_s = max(self._check_at - _now(), self._smtp.login_pause_s)
            has_settings = self._sender() is not None
            response = await self._outbox.report_status(self._status(wants_check=has_settings and due_in_s <= 0))
            self._obey_leader(response)
            with suppress(TimeoutError):
                async with asyncio.timeout(_report_delay_s(due_in_s, has_settings=has_settings)):
                    await self._status_changed.wait()

    def _status(self, *, wants_check: bool) -> ReportMailerRequest:
        problem = self._problem or (_SLOW if self._smtp.is_slow else "")
        return ReportMailerRequest(
            is_checked=self.is_usable.is_set() or bool(problem),
            problem=problem,
            wants_check=wants_check,
            login_pause_ms=int(self._smtp.login_pause_s * 1_000),
            failed_logins=self._smtp.failed_logins,
        )

    def _obey_leader(self, response: ReportMailerResponse) -> None:
        if response.login_pause_ms:
            # Every orchestrator repeats the pause in its reports, so that a new leader knows it too.
            self._smtp.pause_logins(response.login_pause_ms / 1_000)
            self._problem = response.problem
            self._check_at = _now()
            self.is_usable.clear()
        elif response.may_check and not self._status_changed.is_set():
            self._may_check.set()

    async def keep_checking(self) -> None:
        await repeat("checking the mail server", self._check_when_allowed, every_s=0)

    async def _check_when_allowed(self) -> None:
        await self._may_check.wait()
        if sender := self._sender():
            await self._check(sender)
        self._may_check.clear()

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
        self._problem = ""
        self._check_at = _now() + CHECK_INTERVAL_S
        self.is_usable.set()
        self._status_changed.set()


def _report_delay_s(due_in_s: float, *, has_settings: bool) -> float:
    """The next report is sent early if a check is due before it, or is only waiting for the shop's settings."""
    if due_in_s > 0:
        return min(due_in_s, STATUS_INTERVAL_S)
    return STATUS_INTERVAL_S if has_settings else BACKOFF.first_s


def _now() -> float:
    return asyncio.get_running_loop().time()
