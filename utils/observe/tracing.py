"""Traces orders. Nothing is recorded, and OpenTelemetry is not imported, until sdk.py calls `use`.

A trace starts with a request to the orchestrator. Each RPC carries the caller's span as a `traceparent` (W3C Trace
Context). An unsampled request has no `traceparent`, so it causes no tracing work in any process.

A batched RPC can carry several orders. The callee then records one span in each order's trace.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import Any, Final, Protocol

Traceparents = tuple[str, ...]

_SAMPLED = re.compile(r"00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-01")
# The maximum number of parent spans. It allows one span per order, even in the largest batched call.
_PARENTS_MAX: Final = 256
_CLOCK_ENTRY: Final = "trace-"
_NOTHING: Final = nullcontext()


class Tracer(Protocol):
    """The interface that sdk.py implements with OpenTelemetry."""

    def request(self, name: str, traceparent: str, attributes: dict[str, Any]) -> AbstractContextManager[None]:
        """Implements `tracing.request`."""

    def span(self, name: str, *, is_call: bool, is_parent: bool) -> AbstractContextManager[None]:
        """Implements `tracing.span`."""

    def past(self, name: str, began_at_ms: int) -> None:
        """Implements `tracing.past`."""


_tracer: Tracer | None = None
# Background tasks inherit this list. It is mutable so that a span can be removed when it ends, and is then no longer
# the parent span in those tasks.
_parents: ContextVar[list[str] | None] = ContextVar("traceparents", default=None)


def use(tracer: Tracer | None) -> None:
    global _tracer  # noqa: PLW0603 a process has one tracer
    _tracer = tracer


def here() -> Traceparents:
    """Returns the current parent spans."""
    return tuple(_parents.get() or ())


@contextmanager
def within(parents: Iterable[str]) -> Iterator[list[str]]:
    """Makes `parents` the parent spans of the block, and of the tasks that it starts."""
    own = list(parents)
    token = _parents.set(own)
    try:
        yield own
    finally:
        _parents.reset(token)


def apart(parents: Traceparents = ()) -> AbstractContextManager[object]:
    """Replaces the enclosing parent spans with `parents`. This is a no-op if both are empty."""
    return within(parents) if parents or _parents.get() else _NOTHING


def request(name: str, traceparent: str, attributes: dict[str, Any]) -> AbstractContextManager[None]:
    """Records a span for an HTTP request, and continues the client's trace if `traceparent` is given.

    The block may add to `attributes`.
    """
    return _NOTHING if _tracer is None else _tracer.request(name, traceparent, attributes)


def received(traceparents: Iterable[str], method: str) -> AbstractContextManager[None]:
    """Records a server span for an RPC."""
    if _tracer is None or not traceparents:
        return _NOTHING
    return _server_span(_tracer, [one for one in traceparents if _SAMPLED.fullmatch(one)][:_PARENTS_MAX], method)


def span(name: str, *, is_parent: bool = True) -> AbstractContextManager[None]:
    """Records a span for the block. If `is_parent` is False, nested spans attach to the enclosing span instead.

    Pass False for work that other processes continue: if this process is killed, the span is lost and its children
    would be orphaned.
    """
    return _NOTHING if _tracer is None or not here() else _tracer.span(name, is_call=False, is_parent=is_parent)


def past(name: str, began_at_ms: int) -> None:
    """Records a span that began at the Unix time `began_at_ms` and ends now."""
    if _tracer is not None and here():
        _tracer.past(name, began_at_ms)


def clock_entry() -> dict[str, int]:
    """Returns the vector clock entry that stores the current trace context, or nothing if the order is not traced.

    The clock is replicated with the order, so any node that takes the order over after a fault continues the same
    trace.
    """
    return {_CLOCK_ENTRY + parent[3:52]: 1 for parent in here()[:1]}


def without_entry(clock: Mapping[str, int]) -> dict[str, int]:
    """Returns the clock without its trace entry, which clients must not see."""
    return {name: count for name, count in clock.items() if not name.startswith(_CLOCK_ENTRY)}


def of_clock(entries: Iterable[str]) -> AbstractContextManager[object]:
    """Runs the block as part of an order's trace. The trace context is read from the order's vector clock entries."""
    if _tracer is None:
        return _NOTHING
    return apart(tuple(f"00-{name[len(_CLOCK_ENTRY) :]}-01" for name in entries if name.startswith(_CLOCK_ENTRY)))


@contextmanager
def _server_span(tracer: Tracer, parents: Iterable[str], method: str) -> Iterator[None]:
    with within(parents), tracer.span(method, is_call=True, is_parent=True):
        yield
