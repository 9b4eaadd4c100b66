"""A leader that finds an order's decision in the log continues the order's trace."""

from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import World, order_id, queued_order
from tests.support.waiting import eventually_async
from utils.clocks.history import ORDER_EXECUTOR, append_event
from utils.clocks.vector_clock import VectorClock
from utils.observe import tracing
from utils.observe.sdk_tracer import SdkTracer
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import RecordDecision, encode
from utils.two_phase_commit.messages import Attempt, Transaction


async def test_the_decision_of_an_earlier_leader_is_delivered_in_the_same_trace() -> None:
    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    with tracing.within([f"00-{'a' * 32}-{'b' * 16}-01"]):
        clock = VectorClock(tracing.clock_entry())
    world = World()
    setup = Setup(world, term=7)
    order, attempt = queued_order(0), Attempt(order_id(0), 6, 2)
    world.queue.put(order)
    for participant in (world.database, world.payment):
        participant.core.prepare(attempt, 0, Transaction(attempt, 0, order.items, order.amount_cents, order.instrument))
    history = append_event((), ORDER_EXECUTOR, "commit decided", clock, epoch=6, number=2)
    setup.decisions.apply(1, encode([RecordDecision(OrderDecision(attempt, 0, commit=True, history=history))]))
    tracing.use(SdkTracer(provider))
    try:
        async with setup.running():
            await eventually_async(lambda: setup.decisions.unfinished() == [], "the order is finished")
    finally:
        tracing.use(None)
    taken, *spans = exporter.get_finished_spans()
    assert {span.name for span in spans} >= {"SendDecision", "Complete", "RecordAsFinished"}
    assert taken.name == "take order"
    assert taken.parent
    assert taken.context
    assert (taken.parent.trace_id, taken.parent.span_id) == (int("a" * 32, 16), int("b" * 16, 16))
    assert {span.parent and span.parent.span_id for span in spans} == {taken.context.span_id}
