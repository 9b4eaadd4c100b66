"""A run with too little activity must fail, even if its history is linearizable."""

import contextlib
import random
from collections.abc import AsyncIterator

import pytest

from tests.faults.linearizability import faults
from tests.faults.linearizability.history import History
from tests.faults.linearizability.models import Read
from tests.faults.linearizability.report import Report
from tests.support.replicated_processes import ReplicatedProcesses
from utils.pb.raft_pb2 import GetRaftStatusResponse


@pytest.mark.parametrize(
    ("answered", "terms", "why"),
    [
        ([500, 0, 500], 3, "0 operations were answered at fault 2: too few"),
        ([20, 20, 20], 1, "3 faults led to 1 new terms: too few"),
    ],
    ids=["a fault that nobody saw", "faults without new terms"],
)
def test_a_run_with_too_little_activity_fails(answered: list[int], terms: int, why: str) -> None:
    Report([], answered=[20, 30, 20], terms=2).require(answered_min=20)
    with pytest.raises(AssertionError, match=why):
        Report([], answered=answered, terms=terms).require(answered_min=20)


class _StableCluster(ReplicatedProcesses):
    """A stub cluster without processes, whose leader and term never change."""

    def __init__(self) -> None:
        pass

    async def leader_status(self) -> GetRaftStatusResponse:
        return GetRaftStatusResponse(node_id="node_1", term=1)


async def test_clients_that_stop_getting_responses_are_detected_at_the_next_fault(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    busy, stops = History(), History()

    @contextlib.asynccontextmanager
    async def fault(_: ReplicatedProcesses, victim: str) -> AsyncIterator[None]:
        yield
        busy.answered(victim, Read(), busy.call(), None)
        if len(busy.operations) < 3:
            stops.answered(victim, Read(), stops.call(), None)
        else:
            stops.unanswered(victim, Read(), stops.call())

    monkeypatch.setattr(faults, "FAULTS", (fault,) * 3)
    monkeypatch.setattr(faults, "_FAULT_S", 0)
    monkeypatch.setattr(faults, "_HEALTHY_S", 0)
    report = await faults.inflict(_StableCluster(), random.Random(1), [busy, stops])
    assert (report.answered, report.terms) == ([1, 1, 0], 0)
