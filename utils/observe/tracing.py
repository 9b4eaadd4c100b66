"""Traces orders. Nothing is recorded, and OpenTelemetry is not imported, until sdk.py calls `use`.

A trace starts with a request to the orchestrator. Each RPC carries the caller's span as a `traceparent` (W3C Trace
Context). An unsampled request has no `traceparent`, so it causes no tracing work in any process.

A batched RPC can carry several orders. The callee then records one span in each order's trace.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import Any, Final, Protocol

from utils.clocks.vector_clock import TRACE_PREFIX

Traceparents = tuple[str, ...]
Attributes = Mapping[str, str | int | Sequence[str]]

_SAMPLED = re.compile(r"00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-01")
# The maximum number of parent spans. A batched call has one parent per order, and even the largest batch fits.
_PARENTS_MAX: Final = 256
_NOTHING: Final = nullcontext()


class Tracer(Protocol):
    """The interface that sdk_tracer.py implements with OpenTelemetry."""

    def request(self, name: str, traceparent: str, attributes: dict[str, Any]) -> AbstractContextManager[None]: ...

    def call(self, method: str) -> AbstractContextManager[None]:
        """Implements `tracing.received`."""

    def span(self, name: str, *, is_client: bool) -> AbstractContextManager[None]: ...

    def consumed(self, name: str, attributes: Attributes) -> list[str]:
        """Records the spans of `tracing.consumed`, and returns their traceparents."""

    def annotate(self, attributes: Attributes, trace_id: str | None) -> None: ...

    def past(self, name: str, began_at_ms: int) -> None: ...


_tracer: Tracer | None = None
# Background tasks inherit this list. It is mutable so that removing a finished span also stops those tasks from using
# that span as their parent.
_parents: ContextVar[list[str] | None] = ContextVar("traceparents", default=None)


def use(tracer: Tracer | None) -> None:
    global _tracer  # noqa: PLW0603 a process has one tracer
    _tracer = tracer


def is_on() -> bool:
    return _tracer is not None


def here() -> Traceparents:
    """Returns the current parent spans."""
    return tuple(_parents.get() or ())


@contextmanager
def within(parents: Iterable[str]) -> Iterator[list[str]]:
    """Spans created in the block, or in tasks that the block starts, become children of `parents`."""
    own = list(parents)
    token = _parents.set(own)
    try:
        yield own
    finally:
        _parents.reset(token)


def apart(parents: Traceparents = ()) -> AbstractContextManager[object]:
    """Detaches the block from the current parent spans, and attaches it to `parents` instead, if any are given."""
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


def span(name: str, *, is_client: bool = False) -> AbstractContextManager[None]:
    """Records a span for the block. `is_client` says that the block is a call to another service."""
    return _NOTHING if _tracer is None or not here() else _tracer.span(name, is_client=is_client)


def consumed(name: str, attributes: Attributes) -> AbstractContextManager[object]:
    """Records that this process took work from the queue. The spans of the block and its tasks become the children.

    The span ends immediately, so it is exported before its children. A span that lasted as long as the work would be
    lost if the process were killed, and the steps that it had already exported would have no parent.
    """
    return _NOTHING if _tracer is None or not here() else within(_tracer.consumed(name, attributes))


def annotate(attributes: Attributes, *, clock: Iterable[str] | None = None) -> None:
    """Adds attributes to the current span. In a batched call, the entries of an order's `clock` select its span."""
    if _tracer is not None and here():
        for trace_id in [None] if clock is None else [parent[3:35] for parent in _stored_in(clock)]:
            _tracer.annotate(attributes, trace_id)


def annotate_outcome(outcome: str, reason_codes: Iterable[str]) -> None:
    """Adds an order's state to the current span, with the reasons if it was rejected."""
    if here():
        codes = list(reason_codes)
        annotate({"bookstore.outcome": outcome, **({"bookstore.reasons": codes} if codes else {})})


def past(name: str, began_at_ms: int) -> None:
    """Records a span that began at the Unix time `began_at_ms` and ends now."""
    if _tracer is not None and here():
        _tracer.past(name, began_at_ms)


def clock_entry() -> dict[str, int]:
    """Returns the vector clock entry that stores the current trace context, or nothing if the order is not traced.

    The clock is replicated with the order, so the trace continues even if another node takes over after a failure.
    """
    return {TRACE_PREFIX + parent[3:52]: 1 for parent in here()[:1]}


def of_clock(entries: Iterable[str]) -> AbstractContextManager[object]:
    """Runs the block as part of an order's trace. The trace context is read from the order's vector clock entries."""
    if _tracer is None:
        return _NOTHING
    return apart(_stored_in(entries))


def _stored_in(entries: Iterable[str]) -> Traceparents:
    return tuple(f"00-{name[len(TRACE_PREFIX) :]}-01" for name in entries if name.startswith(TRACE_PREFIX))


@contextmanager
def _server_span(tracer: Tracer, parents: Iterable[str], method: str) -> Iterator[None]:
    with within(parents), tracer.call(method):
        yield
