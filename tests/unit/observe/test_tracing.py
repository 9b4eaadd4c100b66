"""Spans are recorded only for traced requests, and each belongs to the right parent."""

import asyncio
import re
from collections.abc import Iterator, Sequence

import pytest
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import StatusCode

from utils.observe import tracing
from utils.observe.sdk_tracer import SdkTracer
from utils.rpc import errors
from utils.rpc.batching import Batcher

CLIENT = f"00-{'a' * 32}-{'b' * 16}-01"
FIRST, SECOND = f"00-{'1' * 32}-{'1' * 16}-01", f"00-{'2' * 32}-{'2' * 16}-01"


@pytest.fixture
def exporter() -> Iterator[InMemorySpanExporter]:
    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    tracing.use(SdkTracer(provider))
    yield exporter
    tracing.use(None)


def parents(spans: Sequence[ReadableSpan]) -> dict[str, str]:
    """Returns the traceparent of each span's parent, by span name."""
    return {
        span.name: f"00-{span.parent.trace_id:032x}-{span.parent.span_id:016x}-01" if span.parent else ""
        for span in spans
    }


def test_without_opentelemetry_every_span_is_the_same_no_op() -> None:
    nothing = tracing.apart()
    assert tracing.request("GET /", CLIENT, {}) is nothing
    assert tracing.received([FIRST], "/Service/Method") is nothing
    assert tracing.span("inside") is nothing
    assert tracing.of_clock({f"trace-{FIRST[3:52]}": 1}) is nothing


def test_a_request_continues_the_trace_of_its_client(exporter: InMemorySpanExporter) -> None:
    attributes = {"http.response.status_code": 200}
    with tracing.request("POST /checkout", CLIENT, attributes):
        [request] = tracing.here()
        with tracing.span("inside"):
            pass
    assert tracing.here() == ()
    assert parents(exporter.get_finished_spans()) == {"POST /checkout": CLIENT, "inside": request}


def test_a_request_that_is_not_sampled_leaves_no_trace(exporter: InMemorySpanExporter) -> None:
    with tracing.request("POST /checkout", CLIENT[:-2] + "00", {}):
        assert tracing.here() == ()
        assert tracing.clock_entry() == {}
        with tracing.span("inside"):
            pass
    assert exporter.get_finished_spans() == ()


@pytest.mark.parametrize("wrong", ["", "00", CLIENT.upper(), CLIENT.replace("a", "0"), "x" * 10_000])
def test_a_malformed_parent_is_ignored(exporter: InMemorySpanExporter, wrong: str) -> None:
    with tracing.request("GET /", wrong, {}):
        assert len(tracing.here()) == 1
    with tracing.received([wrong], "/Service/Method"):
        pass
    assert parents(exporter.get_finished_spans()) == {"GET /": ""}


def test_a_call_for_two_orders_is_a_span_in_both_traces(exporter: InMemorySpanExporter) -> None:
    with tracing.received([FIRST, SECOND], "/Service/Method"):
        assert [parent[:36] for parent in tracing.here()] == [FIRST[:36], SECOND[:36]]
    spans = exporter.get_finished_spans()
    assert [parents([span]) for span in spans] == [{"Service/Method": FIRST}, {"Service/Method": SECOND}]


def test_the_clock_of_an_order_carries_its_trace_context(exporter: InMemorySpanExporter) -> None:
    with tracing.request("POST /checkout", "", {}):
        request = tracing.here()
        [name] = clock = tracing.clock_entry()
    # The name of this clock entry must be a valid process name, as defined in utils/verification/wire.py.
    assert re.fullmatch(r"[a-z][a-z0-9_-]{0,63}", name)
    with tracing.of_clock({"orchestrator": 1, **clock}):
        assert tracing.here() == request
    with tracing.of_clock({"orchestrator": 1}):
        assert tracing.here() == ()


def test_a_span_records_the_error_type_but_not_the_message(exporter: InMemorySpanExporter) -> None:
    with pytest.raises(ValueError, match="secret"), tracing.received([FIRST], "/Service/Method"):
        raise ValueError("secret")
    [span] = exporter.get_finished_spans()
    assert not span.status.is_ok
    assert span.attributes is not None
    assert span.attributes["error.type"] == "ValueError"
    assert "secret" not in span.to_json()


@pytest.mark.parametrize(
    ("error", "status", "is_error"),
    [
        (errors.NotFound("a"), "NOT_FOUND", False),
        (errors.FailedPrecondition("a"), "FAILED_PRECONDITION", False),
        (errors.NotLeader("a"), "UNAVAILABLE", False),
        (asyncio.CancelledError(), "CANCELLED", False),
        (errors.Unavailable("a"), "UNAVAILABLE", True),
        (errors.DeadlineExceeded("a"), "DEADLINE_EXCEEDED", True),
        (errors.Internal("a"), "INTERNAL", True),
    ],
)
def test_a_call_is_an_error_only_if_the_server_failed(
    exporter: InMemorySpanExporter, error: BaseException, status: str, is_error: bool
) -> None:
    with pytest.raises(type(error)), tracing.received([FIRST], "/Service/Method"):
        raise error
    [span] = exporter.get_finished_spans()
    assert (span.attributes or {})["rpc.response.status_code"] == status
    assert (span.status.status_code is StatusCode.ERROR) == is_error


def test_a_refusal_is_an_error_of_the_step_that_made_the_call(exporter: InMemorySpanExporter) -> None:
    with pytest.raises(errors.NotFound), tracing.within([FIRST]), tracing.span("step", is_client=True):
        raise errors.NotFound("a")
    assert exporter.get_finished_spans()[0].status.status_code is StatusCode.ERROR


def test_each_order_of_a_batch_annotates_only_its_own_span(exporter: InMemorySpanExporter) -> None:
    with tracing.received([FIRST, SECOND], "/Service/Method"):
        tracing.annotate({"vote": "commit"}, clock=[f"trace-{FIRST[3:52]}"])
        tracing.annotate({"vote": "abort"}, clock=["orchestrator", f"trace-{SECOND[3:52]}"])
        tracing.annotate({"vote": "of an order that is not traced"}, clock=["orchestrator"])
    assert [(span.attributes or {})["vote"] for span in exporter.get_finished_spans()] == ["commit", "abort"]


async def test_a_consumer_span_is_exported_before_the_work_that_it_starts(exporter: InMemorySpanExporter) -> None:
    async def work() -> None:
        with tracing.span("step"):
            assert [span.name for span in exporter.get_finished_spans()] == ["take order"]

    with tracing.within([FIRST]), tracing.consumed("take order", {}):
        [taken] = tracing.here()
        task = asyncio.create_task(work())
    await task
    assert parents(exporter.get_finished_spans()) == {"take order": FIRST, "step": taken}


async def test_a_task_that_outlives_a_call_does_not_belong_to_it(exporter: InMemorySpanExporter) -> None:
    async def look() -> tracing.Traceparents:
        await asyncio.sleep(0)
        return tracing.here()

    with tracing.received([FIRST], "/Service/Method"):
        task = asyncio.create_task(look())
    assert await task == ()


async def test_a_batch_belongs_to_the_traces_of_its_items(exporter: InMemorySpanExporter) -> None:
    seen: list[tracing.Traceparents] = []

    async def send(items: Sequence[int]) -> Sequence[int]:
        seen.append(tracing.here())
        return items

    batcher = Batcher(send)
    with tracing.within([FIRST]):
        first = batcher.submit(1)
    untraced = batcher.submit(2)
    with tracing.within([SECOND]):
        second = batcher.submit(3)
    assert [await first, await untraced, await second] == [1, 2, 3]
    await batcher.submit(4)
    assert seen == [(FIRST, SECOND), ()]
