"""What a soak test has seen, and whether the shop has passed it."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from benchmarks.drive import APPROVED
from tests.faults.soak.usage import Usage

# A third of each container's memory must stay free.
MEMORY_SHARE_MAX: Final = 2 / 3


@dataclass
class Verdict:
    usage: dict[str, Usage]
    outcomes: Counter[str] = field(default_factory=Counter)
    refusals: Counter[str] = field(default_factory=Counter)
    orders_per_s: list[float] = field(default_factory=list)
    elections: list[str] = field(default_factory=list)
    # The output of `bookstore audit`.
    audit: str = "The audit did not run."

    def summary(self) -> Iterator[str]:
        yield f"{'container':<26} peak MiB  limit  share  kills  restarts"
        for name, usage in sorted(self.usage.items()):
            memory = f"{usage.peak_bytes >> 20:>8} {usage.limit_bytes >> 20:>6} {usage.peak_share:>6.0%}"
            yield f"{name:<26} {memory} {usage.kills:>6} {usage.restarts:>9}"
        yield f"orders: {listed(self.outcomes)}"
        yield f"refusals: {listed(self.refusals)}"
        yield f"elections: {len(self.elections)}"
        yield from (f"audit: {line}" for line in self.audit.splitlines()[-10:])

    def failures(self) -> Iterator[str]:
        for name, usage in self.usage.items():
            if not usage.peak_bytes:
                yield f"the memory of {name} could not be read"
            if usage.peak_share > MEMORY_SHARE_MAX:
                yield f"{name} used {usage.peak_share:.0%} of its memory"
            if usage.kills or usage.restarts or usage.is_down:
                yield f"{name} was killed or has exited"
        yield from self.elections
        if self.outcomes.keys() != {APPROVED}:
            yield "not every order was approved"
        if self.refusals["queue_full"] or not all(self.orders_per_s):
            yield "the shop stopped taking orders"
        approved = self.outcomes[APPROVED]
        if not re.search(rf"^Orders: [\d,]+\. Payments: {approved:,}\. Mismatches: 0\.$", self.audit, re.MULTILINE):
            yield f"the audit did not find {approved:,} payments and no mismatch"
        if "Not checked" in self.audit:
            yield "the audit did not check everything"


def listed(counts: Counter[str]) -> str:
    return ", ".join(f"{count:,} {name}" for name, count in counts.most_common()) or "0"
