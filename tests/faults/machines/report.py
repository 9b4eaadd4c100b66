"""The result of a run on several machines."""

import enum
import itertools
import json
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from tests.faults.machines import host_load
from tests.support.chaos.checker import LOSSES, Violation
from tests.support.chaos.history import APPROVED, OUTCOMES, History
from tests.support.chaos.live.journal import Deed
from tests.support.chaos.verdict import VIOLATIONS_SHOWN_MAX

GAP_S_MAX = 10.0
# A run is conclusive only if bills and refunds have flowed, too.
REQUIRED = (Deed.PAID, Deed.TRANSFER, Deed.PACKED, Deed.WHOLE_REFUND, Deed.PARTIAL_REFUND)


class MachineRule(enum.StrEnum):
    AUDIT = "the audit is not clean"
    LOCKED_OUT = "the owner cannot log in to the back office"
    NOT_RECOVERED = "something has not recovered by itself"
    RESTORE = "the restored shop differs from the old one"


class Gap(NamedTuple):
    """A time without a newly approved order. The longer of two gaps is the greater."""

    length_s: float
    from_s: float


def gaps(history: History, from_s: float, until_s: float) -> list[Gap]:
    """Returns the gaps that overlap the period.

    Unlike tests.support.chaos.gaps, this also counts the time in which no order was accepted.
    """
    opened_at_s = min(exchange.sent_at_s for exchange in history.exchanges)
    approved_at_s = _completed_at_s(history, APPROVED).values()
    moments = sorted((opened_at_s, *approved_at_s, max(opened_at_s, history.healed_at_s)))
    return [Gap(end - start, start) for start, end in itertools.pairwise(moments) if start < until_s and end > from_s]


def longest_gap_s(history: History, from_s: float, until_s: float) -> float:
    return max(gaps(history, from_s, until_s)).length_s


def longest_wait_s(history: History, from_s: float, until_s: float) -> float:
    """Returns the longest time from an order's first request to an outcome within the period."""
    sent_at_s = {it.key: it.sent_at_s for it in sorted(history.exchanges, key=lambda it: -it.sent_at_s)}
    completed_at_s = _completed_at_s(history, *OUTCOMES)
    waits = (at_s - sent_at_s[key] for key, at_s in completed_at_s.items() if from_s <= at_s <= until_s)
    return max(waits, default=0.0)


def _completed_at_s(history: History, *outcomes: str) -> dict[str, float]:
    latest_first = sorted(history.exchanges, key=lambda it: -it.answered_at_s)
    return {it.key: it.answered_at_s for it in latest_first if it.end in outcomes}


@dataclass(frozen=True)
class Report:
    history: History
    violations: list[Violation]
    deeds: Counter[str]
    machines_killed: int
    # None if the run has not measured it. It depends on the machine, so `make bench-against` judges the idle CPU.
    idle_cores: float | None
    certificate_renewals: int
    host_samples: Sequence[host_load.Sample]
    # The time and the description of each step of the run, in sequence.
    steps: Sequence[tuple[float, str]]

    @property
    def longest_gap_s(self) -> float:
        return longest_gap_s(self.history, 0.0, self.history.healed_at_s)

    def failures(self) -> Iterator[str]:
        for violation in self.violations[:VIOLATIONS_SHOWN_MAX]:
            yield f"VIOLATION {violation}"
        for gap in gaps(self.history, 0.0, self.history.healed_at_s):
            if gap.length_s > GAP_S_MAX:
                yield f"STALLED: no order was approved in {gap.length_s:.1f} s, and {GAP_S_MAX:g} are allowed"
                yield self._circumstances(gap)
        if missing := [deed for deed in REQUIRED if not self.deeds[deed]]:
            yield f"INCONCLUSIVE: this never happened: {', '.join(missing)}"

    def _circumstances(self, gap: Gap) -> str:
        # A gap begins with the last approval, which may just precede the step that causes it.
        middle_s = gap.from_s + gap.length_s / 2
        at_s, step = max((step for step in self.steps if step[0] <= middle_s), default=(0.0, "the start"))
        relation = "after" if gap.from_s >= at_s else "before"
        load = host_load.describe(self.host_samples, gap.from_s, gap.from_s + gap.length_s)
        return f'  the gap began at {gap.from_s:.1f} s, {abs(gap.from_s - at_s):.1f} s {relation} "{step}"; {load}'

    def lines(self) -> Iterator[str]:
        """The last line is a JSON object."""
        for deed, count in self.deeds.most_common():
            yield f"{count:6} times: {deed}"
        for phase in self.history.disturbances:
            period = (self.history, phase.from_s, phase.until_s)
            gap, wait_s = max(gaps(*period)), longest_wait_s(*period)
            yield f"longest gap {gap.length_s:5.1f} s, slowest order {wait_s:5.1f} s: {phase.what}"
            yield self._circumstances(gap)
        yield from self.failures()
        yield json.dumps(
            {
                "machines_killed": self.machines_killed,
                "lost": sum(violation.rule in LOSSES for violation in self.violations),
                "violations": len(self.violations),
                "longest_gap_s": round(self.longest_gap_s, 2),
                "orders": len(self.history.order_ids()),
                "idle_cores": self.idle_cores and round(self.idle_cores, 2),
                "certificate_renewals": self.certificate_renewals,
            }
        )
