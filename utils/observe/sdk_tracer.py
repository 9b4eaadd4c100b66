"""Implements tracing.py with OpenTelemetry's SDK. Import this module only if telemetry is on."""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Any, Final, Protocol, runtime_checkable

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from utils.observe import tracing

SCOPE: Final = "bookstore"
_CLIENTS_CONTEXT: Final = TraceContextTextMapPropagator()
_RPC_STATUS: Final = "rpc.response.status_code"
# The spans of the innermost block. A batched call has one for each order.
_open: ContextVar[Sequence[trace.Span]] = ContextVar("spans", default=())


@runtime_checkable
class _RpcError(Protocol):
    """`utils.rpc.errors.ServiceError`, which this package cannot import without a cycle."""

    code: str
    is_server_fault: bool


class SdkTracer:
    def __init__(self, provider: TracerProvider) -> None:
        self._tracer = provider.get_tracer(SCOPE)

    @contextmanager
    def request(self, name: str, traceparent: str, attributes: dict[str, Any]) -> Iterator[None]:
        parent = _CLIENTS_CONTEXT.extract({"traceparent": traceparent}) if traceparent else None
        span = self._tracer.start_span(name, parent, trace.SpanKind.SERVER)
        if not span.is_recording():
            yield
            return
        with _recorded([span]):
            yield
            span.set_attributes({name: value for name, value in attributes.items() if value is not None})
            if (status := attributes.get("http.response.status_code", 0)) >= 500:
                _fail(span, str(status))

    def call(self, method: str) -> AbstractContextManager[None]:
        name = method.lstrip("/")
        attributes = {"rpc.system.name": "grpc", "rpc.method": name, _RPC_STATUS: "OK"}
        return _recorded(self._start(name, trace.SpanKind.SERVER, attributes), is_rpc_server=True)

    @contextmanager
    def span(self, name: str, *, is_client: bool) -> Iterator[None]:
        with _recorded(self._start(name, trace.SpanKind.CLIENT if is_client else trace.SpanKind.INTERNAL, {})):
            yield

    def consumed(self, name: str, attributes: tracing.Attributes) -> list[str]:
        spans = self._start(name, trace.SpanKind.CONSUMER, attributes)
        for span in spans:
            span.end()
        return _sampled(spans)

    def past(self, name: str, began_at_ms: int) -> None:
        for parent in tracing.here():
            self._tracer.start_span(name, context_of(parent), start_time=began_at_ms * 1_000_000).end()

    def annotate(self, attributes: tracing.Attributes, trace_id: str | None) -> None:
        spans = [span for span in _open.get() if span.is_recording()]
        if trace_id is not None:
            spans = [span for span in spans if f"{span.get_span_context().trace_id:032x}" == trace_id]
        # If a client has put several orders of a batch into one trace, their spans cannot be told apart.
        if len(spans) == 1:
            spans[0].set_attributes(attributes)

    def _start(self, name: str, kind: trace.SpanKind, attributes: tracing.Attributes) -> list[trace.Span]:
        return [self._tracer.start_span(name, context_of(parent), kind, attributes) for parent in tracing.here()]


def context_of(traceparent: str) -> Context:
    _, trace_id, span_id, _ = traceparent.split("-")
    parent = trace.SpanContext(int(trace_id, 16), int(span_id, 16), is_remote=True, trace_flags=trace.TraceFlags(1))
    return trace.set_span_in_context(trace.NonRecordingSpan(parent))


@contextmanager
def _recorded(spans: Sequence[trace.Span], *, is_rpc_server: bool = False) -> Iterator[None]:
    """Makes the spans the parents within the block, and ends them when it exits."""
    token = _open.set(spans)
    with tracing.within(_sampled(spans)) as present:
        try:
            yield
        except BaseException as error:
            for span in spans:
                _record_exception(span, error, is_rpc_server=is_rpc_server)
            raise
        finally:
            # Background tasks that outlive the block must not stay attached to its spans.
            present.clear()
            _open.reset(token)
            for span in spans:
                span.end()


def _record_exception(span: trace.Span, error: BaseException, *, is_rpc_server: bool) -> None:
    """The error's message is not recorded, because it might contain secrets."""
    if isinstance(error, asyncio.CancelledError):
        # The result is no longer needed, for example because another service has rejected the order.
        if is_rpc_server:
            span.set_attribute(_RPC_STATUS, "CANCELLED")
    elif isinstance(error, _RpcError):
        if is_rpc_server:
            span.set_attribute(_RPC_STATUS, error.code.upper())
        if error.is_server_fault or not is_rpc_server:
            _fail(span, error.code.upper())
    else:
        _fail(span, type(error).__name__)


def _fail(span: trace.Span, error_type: str) -> None:
    span.set_attribute("error.type", error_type)
    span.set_status(trace.StatusCode.ERROR)


def _sampled(spans: Iterable[trace.Span]) -> list[str]:
    contexts = [span.get_span_context() for span in spans]
    return [f"00-{one.trace_id:032x}-{one.span_id:016x}-01" for one in contexts if one.trace_flags.sampled]
