"""Remembers why Stripe cannot be used, and decides when a probe is worth a request.

| state | probes |
|---|---|
| Stripe works. | None, unless the caller wants a fresh result. |
| A request has failed. | After a pause that doubles up to a minute. A waiting person has only the first pause. |
| Stripe has refused a real page. | The same, but each opens a page, because reads succeed all the while. |
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from time import monotonic
from typing import Final

from bookstore.shop.extensions.payment.provider import FailureCause, Unusable
from utils.runtime.retries import Backoff
from utils.runtime.tasks import Tasks

# The minimum time between a failed probe and the next one. A response counts as fresh for as long.
PROBE_PAUSE_S: Final = 2.0
PROBE_PAUSE_S_MAX: Final = 60.0
# Only a read shows that a key has got its permission to read, and a small account has 10,000 reads a month.
FORBIDDEN_PAUSE_S_MAX: Final = 3_600.0


class Forbidden(Unusable):
    """The key is valid, but lacks a permission."""


class StripeHealth:
    def __init__(self) -> None:
        # Why the latest request failed. Any proper response clears it.
        self.failure: Unusable | None = Unusable(FailureCause.UNREACHABLE, "Stripe has not responded yet.")
        # Why Stripe refuses the shop's payment pages. Only a probe that opens one clears it.
        self.page_refusal: Unusable | None = None
        self._responded_at = self._probe_failed_at = -math.inf
        self._failed_probes = 0
        self._pause_s = 0.0
        self._tasks = Tasks()
        self._probe: asyncio.Task[None] | None = None

    def responded(self) -> None:
        self.failure, self._responded_at = None, monotonic()
        if self.page_refusal is None:
            self._failed_probes, self._pause_s = 0, 0.0

    async def require_working(self, probe: Callable[[], Awaitable[None]], *, fresh: bool, urgent: bool) -> None:
        """Raises Unusable. Concurrent callers share one probe."""
        if self._problem or (fresh and monotonic() - self._responded_at >= PROBE_PAUSE_S):
            pause_s = min(self._pause_s, PROBE_PAUSE_S) if fresh or urgent else self._pause_s
            if self._probe is None and monotonic() - self._probe_failed_at >= pause_s:
                self._probe = self._tasks.start(self._send(probe))
            if self._probe is not None:
                await asyncio.shield(self._probe)
        if problem := self._problem:
            # Raising the same object again would lengthen its traceback with every check.
            raise Unusable(problem.cause, problem.message)

    async def close(self) -> None:
        await self._tasks.close()

    @property
    def _problem(self) -> Unusable | None:
        return self.failure or self.page_refusal

    async def _send(self, probe: Callable[[], Awaitable[None]]) -> None:
        try:
            await probe()
        except Unusable as error:
            is_refused_read = isinstance(error, Forbidden) and self.page_refusal is None
            pause_s_max = FORBIDDEN_PAUSE_S_MAX if is_refused_read else PROBE_PAUSE_S_MAX
            backoff = Backoff(first_s=PROBE_PAUSE_S, longest_s=pause_s_max, jitter=0)
            self._failed_probes += 1
            self._pause_s = backoff.delay_s(self._failed_probes)
            self._probe_failed_at = monotonic()
            if self._problem is None:
                self.failure = error
        else:
            self._failed_probes, self._pause_s = 0, 0.0
        finally:
            self._probe = None
