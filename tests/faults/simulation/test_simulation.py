"""The short simulation that runs with every test suite."""

import itertools
import subprocess
import sys

import pytest

from tests.faults.simulation.damage import DAMAGES
from tests.faults.simulation.faults import CRASH_POINTS
from tests.faults.simulation.settings import ELECTION_TIMEOUT_MS
from tests.faults.simulation.simulation import Report, Simulation, SimulationFailed
from tests.faults.simulation.stage import Stage

FIRST_SEED = 300
SEEDS_THAT_COUNT = 25
# Some events are rare: only one seed in thirty has a dropped proposal.
SEEDS_RUN_MAX = 200


def test_the_invariants_hold_under_random_faults() -> None:
    """Runs seeds until enough simulations have been meaningful, and every required kind of event has occurred."""
    counted: list[Report] = []
    for seed in range(FIRST_SEED, FIRST_SEED + SEEDS_RUN_MAX):
        report = Simulation(seed).run()
        if report.counts:
            counted.append(report)
        if len(counted) >= SEEDS_THAT_COUNT and not _missed(counted):
            return
    pytest.fail(f"{len(counted)} of {SEEDS_RUN_MAX} seeds count; events that never occurred: {_missed(counted)}")


def _missed(reports: list[Report]) -> list[str]:
    """Returns the required kinds of event that occurred in none of the runs."""
    events = ("snapshots installed", "transfers", "damages refused", "failed syncs", "lost disks", "dead machines")
    events += ("remove: done", "remove: unknown", "remove: abandoned", "join: done")
    events += ("returns empty, recovery off", "returns empty, recovery on")
    events += tuple(f"damage: {kind.__name__}" for kind in DAMAGES)
    outcomes = ("result", "read", "follower read", "dropped", "unknown", "refused")
    missed = [event for event in events if not any(report.happened.get(event) for report in reports)]
    missed += [f"outcome {outcome}" for outcome in outcomes if not any(r.outcomes.get(outcome) for r in reports)]
    checks = ("slow links: a snapshot", "slow links: a stalled follower", "slow CPUs: a failover afterwards")
    checks += ("a silent leader during brief pauses", "a silent leader soon after starvation")
    checks += ("a killed leader on a calm machine", "a leader's connection swallows its messages")
    missed += [check for check in checks if not any(check in report.checks for report in reports)]
    steps = {step for report in reports for step in itertools.pairwise(report.voters)}
    missed += [f"{old} to {new} voters" for old, new in ((1, 2), (4, 5), (2, 1)) if (old, new) not in steps]
    points = [point for point in CRASH_POINTS if not any(report.crash_points.get(point) for report in reports)]
    return missed + (points if len(points) >= len(CRASH_POINTS) // 3 else [])


def test_the_same_seed_leaves_the_same_trace() -> None:
    first = Simulation(7).run()
    assert Simulation(7).run() == first
    assert Simulation(8).run().trace != first.trace
    # The trace must also be the same in another process, where string hashes differ.
    code = "from tests.faults.simulation.simulation import Simulation; print(Simulation(7).run().trace)"
    other = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    assert int(other.stdout.split()[-1]) == first.trace


# Not in CI: it takes seconds, and tests only the simulator's own output.
@pytest.mark.slow
def test_a_failure_reports_its_seed_and_the_command_that_replays_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.raft.core.log.RaftLog.is_candidate_up_to_date", lambda *_: True)
    with pytest.raises(SimulationFailed, match=r"replay it with: python -m tests.faults.simulation --seed \d+"):
        _run_seeds(SEEDS_RUN_MAX)


# Not in CI: it takes seconds, and tests only the simulator's own output.
@pytest.mark.slow
def test_a_range_runs_exactly_its_seeds() -> None:
    command = [sys.executable, "-m", "tests.faults.simulation", "--range", "7-8"]
    output = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout
    commands = sum(Simulation(seed).run().commands_committed for seed in (7, 8))
    assert f" {commands} commands" in output
    assert "2 seeds run" in output


def _run_seeds(seeds: int) -> None:
    for seed in range(seeds):
        Simulation(seed).run()


def test_a_leader_transfers_leadership_before_it_shuts_down() -> None:
    stage = Stage()
    old = stage.leader()
    old.shut_down()
    # The wait is shorter than an election timeout, so only a leadership transfer can produce a leader in time.
    soon_s = ELECTION_TIMEOUT_MS / 2_000
    stage.run_while(lambda: not any(other.leads for other in stage.others(old)), seconds_max=soon_s)
