"""Defines all metrics. Recording does nothing, and OpenTelemetry is not imported, until sdk.py calls `use`.

Labels must have low cardinality: never an order id, a customer, or a title that a customer typed.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, Literal, Protocol

Labels = Mapping[str, str | int]
Figure = tuple[float, Labels]
_NONE: Final[Labels] = {}


@dataclass(frozen=True)
class Metric:
    kind: Literal["counter", "up-down counter", "histogram", "gauge"]
    # OpenTelemetry requires a UCUM unit.
    unit: str
    meaning: str


METRICS: Final = {
    "http.server.request.duration": Metric("histogram", "s", "latency of HTTP requests"),
    "http.server.active_requests": Metric("up-down counter", "{request}", "HTTP requests in progress"),
    "rpc.server.call.duration": Metric("histogram", "s", "latency of gRPC calls, measured by the server"),
    "db.client.operation.duration": Metric("histogram", "s", "how long PostgreSQL took to read or write"),
    "bookstore.connections.open": Metric("up-down counter", "{connection}", "healthy connections to other processes"),
    "bookstore.retries": Metric("counter", "{retry}", "retries of failed operations"),
    "bookstore.orders.accepted": Metric("counter", "{order}", "orders that this node accepted as the leader"),
    "bookstore.orders.ended": Metric("counter", "{order}", "orders that this node completed as the leader"),
    "bookstore.orders.completed": Metric("gauge", "{order}", "all of the shop's completed orders, by state"),
    "bookstore.orders.rejected": Metric("gauge", "{order}", "all of the shop's rejected orders, by first reason"),
    "bookstore.orders.first.time": Metric("gauge", "s", "Unix time at which the shop completed its first order"),
    "bookstore.orders.pending": Metric("up-down counter", "{order}", "accepted orders that are not completed"),
    "bookstore.orders.unrecorded": Metric("up-down counter", "{order}", "completed orders not yet in PostgreSQL"),
    "bookstore.orders.unpaid": Metric("up-down counter", "{order}", "orders that hold copies and are not paid"),
    "bookstore.orders.unmailed": Metric("up-down counter", "{order}", "orders with email that waits to be sent"),
    "bookstore.orders.in_flight": Metric("up-down counter", "{order}", "orders that an executor is processing"),
    "bookstore.order.wait.duration": Metric("histogram", "s", "time from an order's acceptance until it is dequeued"),
    "bookstore.order.duration": Metric("histogram", "s", "time from an order's acceptance until it completes"),
    "bookstore.verification.duration": Metric("histogram", "s", "how long the three services took to verify an order"),
    "bookstore.stock.free": Metric("gauge", "{copy}", "available copies of the books with the lowest stock"),
    "bookstore.stock.reserved": Metric("up-down counter", "{copy}", "copies reserved for undecided orders"),
    "bookstore.orders.held": Metric("up-down counter", "{order}", "prepared orders that wait for a decision"),
    "bookstore.circuit_breaker.open": Metric(
        "gauge", "{breaker}", "1 while the generative model's breaker is open, else 0"
    ),
    "bookstore.cluster.leading": Metric("gauge", "{leader}", "1 if this node leads its cluster and is ready, else 0"),
    "bookstore.cluster.term": Metric("gauge", "{term}", "this node's current term"),
    "bookstore.cluster.applied": Metric("gauge", "{entry}", "entries of the log that this node has applied"),
    "bookstore.cluster.lag": Metric("gauge", "{entry}", "entries in the leader's log past a follower's match index"),
    "bookstore.cluster.voters": Metric("gauge", "{voter}", "voters in this node's latest configuration"),
    "bookstore.cluster.doubt": Metric("gauge", "{node}", "1 while this node is in doubt and counts in no majority"),
    "bookstore.cluster.disk_fault": Metric("gauge", "{node}", "1 while this node reports damaged or lost data"),
    "bookstore.stores.lost": Metric("gauge", "{store}", "1 while the shop is stopped because this store has lost data"),
    "bookstore.log.write.duration": Metric("histogram", "s", "latency of log writes, including the fsync"),
    "bookstore.alarms": Metric("counter", "{alarm}", "unexpected conditions that an operator must investigate"),
    "bookstore.log.lines": Metric("counter", "{line}", "warnings and errors in the log"),
    "bookstore.certificate.end": Metric("gauge", "s", "Unix time at which this process's certificate expires"),
    "bookstore.report.expiry": Metric("gauge", "s", "Unix time at which this process's next pushed report is overdue"),
    "process.uptime": Metric("gauge", "s", "time since the process started"),
    "process.cpu.time": Metric("counter", "s", "CPU time of the process"),
    "process.memory.usage": Metric("up-down counter", "By", "memory of the process"),
    "system.filesystem.usage": Metric("up-down counter", "By", "used and free space on the data disk"),
}


class Meter(Protocol):
    """The interface that sdk.py implements with OpenTelemetry."""

    def record(self, name: str, value: float, labels: Labels) -> None: ...

    def watch(self, name: str, read: Callable[[], Iterable[Figure]]) -> None:
        """Registers `read`, which may be called from any thread each time the metric is collected."""


_meter: Meter | None = None
_watched: dict[str, Callable[[], Iterable[Figure]]] = {}


def use(meter: Meter) -> None:
    global _meter  # noqa: PLW0603 a process has one meter
    _meter = meter
    for name, read in _watched.items():
        meter.watch(name, read)


def is_on() -> bool:
    return _meter is not None


def record(name: str, value: float = 1, labels: Labels = _NONE) -> None:
    """Adds `value` to a counter, or records it in a histogram."""
    if _meter is not None:
        _meter.record(name, value, labels)


@contextmanager
def timed(name: str, labels: Labels = _NONE) -> Iterator[None]:
    """Records the block's duration in a histogram, even if the block raises."""
    began_at = time.monotonic()
    try:
        yield
    finally:
        record(name, time.monotonic() - began_at, labels)


def watch(name: str, read: Callable[[], float]) -> None:
    """Reports the result of `read` as the metric's value.

    `read` runs in another thread, so it must not mutate state.
    """
    watch_all(name, lambda: [(read(), {})])


def watch_all(name: str, read: Callable[[], Iterable[Figure]]) -> None:
    """Like `watch`, for a metric that has one value per set of labels."""
    assert name in METRICS
    _watched[name] = read
    if _meter is not None:
        _meter.watch(name, read)
