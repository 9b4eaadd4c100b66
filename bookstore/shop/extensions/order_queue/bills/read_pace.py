"""Decides when a payment page or a pending refund is read again. A small Stripe account has 10,000 reads a month.

The pause is a tenth of the time since something last happened: the page was opened, its time ran out, or the customer
arrived. Like the schedule, this state is not replicated, so a new leader begins with short pauses again.
"""

import math
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind
from order_queue.wakeups import loop_time

_SHARE: Final = 0.1
# An interval below this one shortens the longer pauses in proportion.
_USUAL_INTERVAL_S: Final = 30.0
# A refund can stay pending for days, so it is read this many times less often than a payment page.
_PENDING_REFUND_FACTOR: Final = 20
_OVERDUE_PAUSE_S_MAX: Final = 3_600.0
# Stripe's clock may be slightly behind.
_EXPIRY_MARGIN_S: Final = 2.0
# Each read that a customer prompts waits this much longer than the one before.
_HURRY_STEP_S: Final = 0.5
# The storefront polls this quickly only just after the customer has come back to it. An idle tab polls once a minute.
_QUICK_LOOK_S: Final = 2.0
# This bounds the reads of a client that imitates arrivals.
_ARRIVALS_MAX: Final = 10


@dataclass
class _Reads:
    step: BillStep
    began_at: float
    expires_at: float
    # The times of a page's latest read and of its next one.
    pause: tuple[float, float] | None = None
    looked_at: float = -math.inf
    was_quick_look: bool = False
    arrived_at: float | None = None
    arrivals: int = 0
    # The number of reads since the customer arrived.
    count: int = 0


class ReadPace:
    def __init__(self, interval_s: float) -> None:
        self.interval_s = interval_s
        self._share = _SHARE * min(1.0, interval_s / _USUAL_INTERVAL_S)
        self._reads: dict[str, _Reads] = {}

    def pause_after_read(self, order_id: str, due_at_ms: int, steps: Mapping[str, BillStep]) -> float:
        """`steps` has the current step of every bill, and this order's is a read."""
        self._reads = {key: reads for key, reads in self._reads.items() if steps.get(key) == reads.step}
        now = loop_time()
        left_s = max(0.0, due_at_ms / 1_000 + _EXPIRY_MARGIN_S - time.time())
        reads = self._reads.setdefault(order_id, _Reads(steps[order_id], now, now + left_s))
        if reads.step.kind is StepKind.READ_REFUND:
            return max(self.interval_s * _PENDING_REFUND_FACTOR, self._share * (now - reads.began_at))
        if now < reads.expires_at:
            pause_s = min(max(self.interval_s, self._share * (now - reads.began_at)), reads.expires_at - now)
        else:
            pause_s = max(self.interval_s, min(self._share * (now - reads.expires_at), _OVERDUE_PAUSE_S_MAX))
        reads.pause = (now, now + pause_s)
        reads.count = reads.count + 1
        return pause_s

    def pause_after_look(self, order_id: str) -> float | None:
        """The customer looks at the order. Returns the time until its page is read, or None if that does not change."""
        if (reads := self._reads.get(order_id)) is None:
            return None
        now = loop_time()
        is_quick = now - reads.looked_at < _QUICK_LOOK_S
        has_arrived = is_quick and not reads.was_quick_look and reads.arrivals < _ARRIVALS_MAX
        if reads.arrived_at is None or has_arrived:
            reads.arrived_at = now
            reads.arrivals = reads.arrivals + 1
            reads.count = 1
        reads.looked_at = now
        reads.was_quick_look = is_quick
        if reads.pause is None:
            return None
        read_at, due_at = reads.pause
        sooner_at = read_at + max(reads.count * _HURRY_STEP_S, self._share * (now - reads.arrived_at))
        if due_at <= max(now, sooner_at):
            return None
        reads.pause = (read_at, max(now, sooner_at))
        return max(0.0, sooner_at - now)
