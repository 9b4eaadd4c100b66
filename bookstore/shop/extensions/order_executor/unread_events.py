"""Tells the owner when Stripe's events stay unread, because a refunded or disputed order may then be shipped."""

import asyncio
import contextlib
from collections.abc import Iterator
from typing import Final

from order_executor.failing_steps import FailingSteps
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError, Unavailable, Unreachable

log = get_logger()

# A slow Stripe lists about 30 refunds from its dashboard in this time.
OVERDUE_AFTER_S: Final = 60.0
_WARNING: Final = (
    "Stripe's latest events are still unread, so the shop may not know of a refund or a dispute. "
    "Check Stripe's dashboard before you ship a card order."
)
_NO_FAILURE: Final = "The shop is still reading them. If this lasts, see the executors' log."


class UnreadEvents:
    """Watches each listing of the events, and keeps a warning in `failing` while one is overdue."""

    def __init__(self, failing: FailingSteps) -> None:
        self._failing = failing
        # Only the payment service knows whether there is a key. Its outage must not warn a shop without Stripe.
        self._uses_stripe = False
        self._is_overdue = False
        self._cause = _NO_FAILURE

    @contextlib.contextmanager
    def listing(self, *, had_events: bool) -> Iterator[None]:
        """Covers one listing with all its retries. `had_events` says whether any earlier listing found an event."""
        self._uses_stripe = had_events
        self._cause = _NO_FAILURE
        timer = asyncio.get_running_loop().call_later(OVERDUE_AFTER_S, self._become_overdue)
        try:
            yield
        finally:
            timer.cancel()
            self._is_overdue = False
            self._failing.background_warning = ""

    def page_arrived(self, *, has_events: bool) -> None:
        self._uses_stripe |= has_events
        self._cause = _NO_FAILURE
        self._update_warning()

    def page_failed(self, error: ServiceError) -> None:
        is_about_stripe = isinstance(error, Unavailable) and not isinstance(error, Unreachable)
        self._uses_stripe |= is_about_stripe
        reason = error.message if is_about_stripe else "The payment service did not list them."
        self._cause = f"The last attempt failed: {reason}"
        self._update_warning()

    def _become_overdue(self) -> None:
        self._is_overdue = True
        self._update_warning()

    def _update_warning(self) -> None:
        if not (self._is_overdue and self._uses_stripe):
            return
        if not self._failing.background_warning:
            count("executor.alarms")
            log.error("alarm: Stripe's events stay unread", cause=self._cause)
        self._failing.background_warning = f"{_WARNING} {self._cause}"
