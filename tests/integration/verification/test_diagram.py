"""The tour's diagram of an order's vector clocks equals a run of the orchestrator's client and the services."""

import contextlib
from collections.abc import Sequence

import pytest

from tests.integration.verification.checkouts import VerificationStage, order
from tests.integration.verification.services import VerificationServices
from tests.support.diagrams import assert_drawn
from utils.clocks.vector_clock import VectorClock
from utils.pb.verification_pb2 import ForgetRequest, ForgetResponse, Notification, RunStart
from utils.rpc.blocking import BlockingRuntime
from utils.verification.events import CLOCK_OF, PREREQUISITES, SERVICES, Event
from utils.verification.peer import Check, VerificationPeer
from utils.verification.run_state import RunOutcome, RunState


def vector(clock: VectorClock) -> str:
    return "[" + ",".join(str(clock.entries.get(name, 0)) for name in ("orchestrator", *SERVICES)) + "]"


def test_the_diagram_of_an_orders_clocks_shows_a_real_run(monkeypatch: pytest.MonkeyPatch) -> None:
    # The orchestrator's calls are concurrent, so they are drawn in the order of SERVICES. The rest is a causal chain.
    starts: dict[str, str] = {}
    chain: list[str] = []
    ends: dict[str, str] = {}
    happen = RunState.happen

    class Drawn(VerificationPeer):
        async def perform(self, start: RunStart, checks: Sequence[Check]) -> RunOutcome:
            starts[self.service] = f"orchestrator->>{self.service}: order {vector(start.clock)}"
            outcome = await super().perform(start, checks)
            chain.append(f"{self.service}-->>orchestrator: outcome {vector(outcome.clock)}")
            return outcome

        def _receive(self, notification: Notification) -> None:
            # A notification that takes too long is sent again.
            if (arrow := f"{notification.sender}->>{self.service}: Notify {vector(notification.clock)}") not in chain:
                chain.append(arrow)
            super()._receive(notification)

        def _forget(self, request: ForgetRequest) -> ForgetResponse:
            ends[self.service] = f"orchestrator->>{self.service}: Forget {vector(request.final_clock)}"
            return super()._forget(request)

    def drawn_happen(run: RunState, event: Event) -> None:
        gate = "".join(f"{vector(CLOCK_OF[needed])} ≤ {vector(run.clock)}<br/>" for needed in PREREQUISITES[event])
        happen(run, event)
        chain.append(f"Note over {run.service}: {gate}{event} ticks to {vector(run.own_events[event])}")

    monkeypatch.setattr(f"{VerificationServices.__module__}.VerificationPeer", Drawn)
    monkeypatch.setattr(RunState, "happen", drawn_happen)
    # A busy machine must not make the orchestrator go on without event F.
    monkeypatch.setattr("orchestrator.verification.SUGGESTIONS_S", 30)
    with contextlib.closing(BlockingRuntime()) as runtime, contextlib.closing(VerificationStage(runtime)) as shop:
        shop.verification.verify(order(), timeout_s=30)
        shop.wait_until_gone()
    assert_drawn(
        "docs/learn/tour.md", "An order's vector clocks", [*map(starts.get, SERVICES), *chain, *map(ends.get, SERVICES)]
    )
