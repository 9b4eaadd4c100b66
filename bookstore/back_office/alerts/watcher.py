"""Runs Today's checks every minute, and sends the email that is due."""

import asyncio
import contextlib
import math
import time
from collections.abc import Callable, Sequence
from typing import Final, NoReturn

from bookstore.back_office import faults
from bookstore.back_office.alerts.memory import AlertMemory, OwnerContact
from bookstore.back_office.alerts.timeline import CHECK_INTERVAL_S, FaultTimeline, News, ReportedFault
from bookstore.back_office.config import BackOfficeConfig
from bookstore.shop import storage
from bookstore.shop.checks.health import HealthProblem
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from bookstore.shop.extensions.orchestrator.mail.message import Composer, SkippedError
from bookstore.shop.extensions.orchestrator.mail.smtp import (
    AbandonedError,
    LoginPausedError,
    RecipientRefusedError,
    SendError,
    SmtpClient,
    is_about_login,
)
from bookstore.shop.sales import reports
from utils.api.smtp_url import parse_smtp_url
from utils.observe.logging import get_logger
from utils.runtime.retries import Backoff
from utils.settings.schema import ShopSettings
from utils.storage.sealing import Sealer

log = get_logger()

# A small account has 10,000 reads a month. Between these requests, the shop's own work shows whether Stripe fails.
STRIPE_INTERVAL_S: Final = 3_600.0
_BACKOFF: Final = Backoff(first_s=CHECK_INTERVAL_S, longest_s=600.0, jitter=0)
_CHECKS_FAIL: Final = HealthProblem(
    "node", "The shop cannot be checked for faults, because of a bug. See the back office's log.", hides_others=True
)
_LATE_MAIL: Final = HealthProblem(
    "email", f"Email about orders has waited for more than {reports.MAIL_LATE_AFTER_S // 60} minutes. Today lists them."
)


class AlertWatcher:
    """Watches one shop. Its methods block, so it needs a thread of its own."""

    def __init__(
        self, config: BackOfficeConfig, shop: Shop, memory: AlertMemory, clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Raises ConfigError if `config.smtp_url` is invalid."""
        self._config = config
        self._shop = shop
        self._memory = memory
        self._clock = clock
        self._composer = Composer(parse_smtp_url(config.smtp_url), Sealer(()), config.origin)
        self._smtp = SmtpClient(self._composer.server)
        self._timeline = FaultTimeline()
        # The settings as they were last read by this process.
        self._settings: ShopSettings | None = None
        self._checked_at_s = clock()
        self._ask_stripe_at_s = -math.inf
        self._send_at_s = -math.inf
        self._failed_sends = 0

    def run(self) -> NoReturn:
        while True:
            try:
                self.check()
            except Exception:
                # Without this loop, no fault would ever be reported again.
                log.exception("faults cannot be reported")
            time.sleep(CHECK_INTERVAL_S)

    def check(self) -> None:
        owner = self._owner()
        if owner is None:
            self._timeline = FaultTimeline()
            return
        problems = self._problems()
        now_s = self._clock()
        # This is read after the checks, which take seconds, because another instance may just have sent the email.
        reported = self._memory.read().reported
        self._timeline.adopt(reported)
        self._timeline.observe(problems, elapsed_s=now_s - self._checked_at_s, now_ms=time.time_ns() // 1_000_000)
        self._checked_at_s = now_s
        news = self._timeline.news()
        if news is None:
            self._failed_sends = 0
        elif now_s >= self._send_at_s and not _is_login_refused(problems):
            self._send(news, owner, reported)

    def _owner(self) -> OwnerContact | None:
        """Returns None if the shop is not live, or if this back office has never been able to learn that it is."""
        # The checks report an outage of the database.
        with contextlib.suppress(ShopError):
            stored = storage.read_stored_settings(self._shop)
            # A database that has lost its data looks like a demonstration's, until the owner accepts the loss.
            if stored.version or stored.settings.is_live:
                self._settings = stored.settings
        state = self._memory.read()
        if self._settings is not None and not self._settings.is_live:
            self._memory.write(None, ())
            return None
        if self._settings is None or not self._settings.email:
            return state.owner
        owner = OwnerContact.of(self._settings)
        self._memory.write(owner, state.reported)
        return owner

    def _problems(self) -> list[HealthProblem]:
        asks_stripe = self._clock() >= self._ask_stripe_at_s
        if asks_stripe:
            self._ask_stripe_at_s = self._clock() + STRIPE_INTERVAL_S
        try:
            return [
                *faults.of_installation(self._config),
                *faults.of_services(self._shop, self._config, self._settings, fresh=asks_stripe),
                *self._late_mail(),
            ]
        except Exception:
            # The owner would take silence for good news.
            log.exception("the shop cannot be checked for faults")
            return [_CHECKS_FAIL]

    def _late_mail(self) -> list[HealthProblem]:
        try:
            return [_LATE_MAIL] if reports.orders_with_late_mail(self._shop) else []
        except ShopError:
            # The other checks report that the orders are unavailable.
            return []

    def _send(self, news: News, owner: OwnerContact, reported: tuple[ReportedFault, ...]) -> None:
        async def is_still_ours() -> bool:
            return (await asyncio.to_thread(self._memory.read)).reported == reported

        try:
            message = self._composer.faults(
                owner.as_settings(),
                current=news.current,
                ended=[(fault.summary, fault.since_ms) for fault in news.ended],
                has_new_fault=news.has_new_fault,
            )
            self._shop.run(self._smtp.send, message, is_still_ours)
        except AbandonedError:
            log.info("another instance has emailed the owner about faults meanwhile")
        except (SendError, LoginPausedError, RecipientRefusedError, SkippedError) as error:
            self._failed_sends += 1
            self._send_at_s = self._clock() + _BACKOFF.delay_s(self._failed_sends)
            log.warning("the email about a fault waits", why=str(error) or "a login has just failed")
        else:
            self._failed_sends = 0
            self._timeline.note_sent(news)
            self._memory.write(owner, news.reported)
            log.info("emailed the owner about faults", current=len(news.current), ended=len(news.ended))


def _is_login_refused(problems: Sequence[HealthProblem]) -> bool:
    """The orchestrators already try as many logins as a mail server tolerates."""
    return any(problem.kind == "email" and is_about_login(problem.text) for problem in problems)
