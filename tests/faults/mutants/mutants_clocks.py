"""Mutants of the vector clocks that order the verification events. See tests/faults/simulation/mutation.py."""

import pytest

from tests.faults.simulation.mutation import mutant
from utils.clocks.vector_clock import VectorClock
from utils.verification.events import CLOCK_OF, OWNER
from utils.verification.run_state import RunState

_CAUSALITY = "tests/integration/verification/test_causality.py::test_"
_RUN_STATE = "tests/unit/verification/test_run_state.py::test_"


@mutant(killer=f"{_CAUSALITY}six_events_happen_in_causal_order")
def merge_does_nothing(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a service ignores the clocks that it receives, so event D never starts and no order passes."""
    patch.setattr(VectorClock, "merge", lambda self, _other: self)


@mutant(killer=f"{_CAUSALITY}six_events_happen_in_causal_order")
def tick_does_nothing(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an event leaves the clock unchanged, so event B never starts and no order passes."""
    patch.setattr(VectorClock, "tick", lambda self, _process: self)


@mutant(killer=f"{_RUN_STATE}a_later_notification_makes_up_for_a_lost_one")
def merge_overwrites(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a received clock replaces the service's own, so a late notification blocks an event again."""
    patch.setattr(VectorClock, "merge", lambda _self, other: other)


@mutant(killer=f"{_RUN_STATE}the_clock_alone_releases_an_event")
def compares_one_entry(patch: pytest.MonkeyPatch) -> None:
    """Mutant: only one entry of the prerequisite's clock is compared, so a clock that lacks event C releases F."""
    patch.setattr(RunState, "knows", lambda self, event: CLOCK_OF[event][OWNER[event]] <= self.clock[OWNER[event]])
