"""Measures one shop's throughput, latency, CPU time and wake-ups, and checks that it did the work."""

import math
import statistics
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from benchmarks.drive import LoadPhase, drive
from benchmarks.processes import Usage, growth
from benchmarks.shops import Shop


def rate_with(clients: int) -> str:
    """Returns the key of the orders per second with this many clients."""
    return f"orders_per_s_{clients}"


CLIENTS: Final = 32
CLIENT_COUNTS: Final = (1, 8, CLIENTS, 64)
# The key of the highest rate among CLIENT_COUNTS.
PEAK: Final = "orders_per_s_peak"
LABELS: Final = {
    **{rate_with(clients): f"orders/s, {clients} client{'s' if clients > 1 else ''}" for clients in CLIENT_COUNTS},
    PEAK: "orders/s at the peak",
    "p50_ms": "median latency in ms, 1 client",
    "cpu_ms": f"CPU ms per order, {CLIENTS} clients",
    "wake_ups": f"wake-ups per order, {CLIENTS} clients",
    "wake_ups_alone": "wake-ups per order, 1 client",
    "idle_cpu_percent": "idle CPU, % of one core",
}
# A shop may still write logs and records for this long after its last response.
_AFTERMATH_S: Final = 0.5
_STORED_TIMEOUT_S: Final = 30.0
# Every shop's simulated bank approves this share of payments. A shop that rejects more would save work.
_APPROVED_SHARE: Final = 0.95
_DEVIATIONS_MAX: Final = 4.5
# This is the longest interval of the bookstore's periodic work, its health probes. A shorter phase could miss them.
IDLE_S: Final = 10.0


@dataclass
class Figures:
    """The keys are those of LABELS. A figure that was not measured is missing, such as wake-ups outside Linux."""

    totals: dict[str, float] = field(default_factory=dict)
    by_service: dict[str, dict[str, float]] = field(default_factory=dict)

    def add(self, name: str, by_service: Mapping[str, float], divisor: float) -> None:
        if by_service:
            self.by_service[name] = {service: amount / divisor for service, amount in by_service.items()}
            self.totals[name] = math.fsum(self.by_service[name].values())

    def add_peak(self) -> None:
        """Call it after averaging. The best of single turns would favour the shop whose rate varies most."""
        self.totals[PEAK] = max(self.totals[rate_with(clients)] for clients in CLIENT_COUNTS)


def mean_of(measured: Sequence[Figures]) -> Figures:
    """Averages each figure over the measurements that have it."""

    def means(each: Sequence[Mapping[str, float]]) -> dict[str, float]:
        keys = dict.fromkeys(key for one in each for key in one)
        return {key: statistics.fmean(one[key] for one in each if key in one) for key in keys}

    names = dict.fromkeys(name for one in measured for name in one.by_service)
    by_service = {name: means([one.by_service.get(name, {}) for one in measured]) for name in names}
    return Figures(means([one.totals for one in measured]), by_service)


class Meter:
    """Places all of a shop's orders, so that it knows what the shop must have stored."""

    def __init__(self, shop: Shop) -> None:
        self.shop = shop
        self._phases: list[LoadPhase] = []

    @property
    def errors(self) -> int:
        """The number of requests that got no final status, including those of warm-ups."""
        return sum(len(phase.errors) for phase in self._phases)

    def order(self, clients: int, seconds: float) -> LoadPhase:
        self._phases.append(drive(self.shop.port, clients, seconds))
        return self._phases[-1]

    def rate(self, clients: int, seconds: float) -> Figures:
        """Measures only the orders per second."""
        phase = self.order(clients, seconds)
        return Figures({rate_with(clients): len(phase.latencies_ms) / phase.seconds})

    def measure(self, load_s: float, alone_s: float, idle_s: float) -> Figures:
        """Runs CLIENTS clients, then one, then none. A phase of 0 s is skipped. Raises RuntimeError."""
        figures = Figures()
        if load_s:
            phase, before, after = self._metered(CLIENTS, load_s)
            orders = len(phase.latencies_ms)
            figures.totals[rate_with(CLIENTS)] = orders / phase.seconds
            figures.add("cpu_ms", growth(before.cpu_ms, after.cpu_ms), orders)
            figures.add("wake_ups", growth(before.wake_ups, after.wake_ups), orders)
        if alone_s:
            phase, before, after = self._metered(1, alone_s)
            figures.totals[rate_with(1)] = len(phase.latencies_ms) / phase.seconds
            figures.totals["p50_ms"] = statistics.median(phase.latencies_ms)
            figures.add("wake_ups_alone", growth(before.wake_ups, after.wake_ups), len(phase.latencies_ms))
        if idle_s:
            time.sleep(_AFTERMATH_S)
            before = Usage.of(self.shop.services)
            time.sleep(idle_s)
            after = Usage.of(self.shop.services)
            one_percent_ms = 10 * (after.at_s - before.at_s)
            figures.add("idle_cpu_percent", growth(before.cpu_ms, after.cpu_ms), one_percent_ms)
        return figures

    def _metered(self, clients: int, seconds: float) -> tuple[LoadPhase, Usage, Usage]:
        before = Usage.of(self.shop.services)
        phase = self.order(clients, seconds)
        if not phase.latencies_ms:
            raise RuntimeError(f"the shop completed no order, and {len(phase.errors)} requests failed")
        return phase, before, Usage.of(self.shop.services)

    def check(self, timeout_s: float = _STORED_TIMEOUT_S) -> None:
        """Raises RuntimeError unless the shop approved most orders, stored those, and sold one copy for each."""
        approved = {order_id for phase in self._phases for order_id in phase.approved_ids}
        completed = sum(len(phase.latencies_ms) for phase in self._phases)
        deviation = math.sqrt(completed * _APPROVED_SHARE * (1 - _APPROVED_SHARE))
        if len(approved) < _APPROVED_SHARE * completed - _DEVIATIONS_MAX * deviation:
            raise RuntimeError(f"the shop approved only {len(approved)} of {completed} orders")
        # The bookstore copies completed orders from its replicated log to PostgreSQL in the background.
        deadline = time.monotonic() + timeout_s
        while True:
            stored, sold = self.shop.approved_ids(), self.shop.copies_sold()
            # A request that failed may still have led to an order.
            if approved <= stored and sold == len(stored) <= len(approved) + self.errors:
                return
            if time.monotonic() >= deadline:
                raise RuntimeError(f"the shop approved {len(approved)} orders, stored {len(stored)} and sold {sold}")
            time.sleep(0.2)
