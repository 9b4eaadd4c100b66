"""Tests how an experiment fails or starts again when it does not observe what it expects."""

import asyncio
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any

import pytest

from lab.board import Board
from lab.experiments import RUNS_MAX, Experiments
from lab.faults.injector import Faults
from lab.scenarios import commit, run as run_module
from lab.scenarios.elections import tell_election
from lab.scenarios.events import happened
from lab.scenarios.run import Run
from tests.support.lab import scenes
from tests.support.lab.fake_lab import CLUSTERS
from tests.support.wording import Containing


class Lab:
    """Has a real timeline, but no processes and no orders."""

    def __init__(self) -> None:
        self.board = Board()
        self.note = self.board.timeline.note
        self.runs = 0

    async def run(
        self, scenario: Callable[[Run], Awaitable[None]], *, broken: tuple[str, ...] = (), name: str = "test"
    ) -> dict[str, Any]:
        """Returns the experiment's last report."""

        async def counted(run: Run) -> None:
            self.runs += 1
            self.note("node", "started")
            await scenario(run)

        timeline = self.board.timeline
        customers: Any = SimpleNamespace(open=[], stop_stream=lambda: None, order=lambda: asyncio.sleep(0))
        promises: Any = SimpleNamespace(note_next_check=lambda: self.note("lab", "promises checked", broken=broken))
        experiments = Experiments(self.board, Faults({}, lambda: None, timeline), customers, CLUSTERS, promises)
        experiments.actions[name] = counted
        experiments.start(name)
        return await anext(
            parts["experiment"]
            async for parts in self.board.changes()
            if parts.get("experiment", {}).get("state") in ("done", "failed")
        )


async def tell_the_start(run: Run) -> None:
    run.tell("It starts.", await run.expect("a start", happened("started")))


async def test_an_event_that_never_comes_fails_the_experiment_and_is_not_told(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(run: Run) -> None:
        await tell_the_start(run)
        monkeypatch.setattr(run_module, "WAIT_S_MAX", 0)
        run.tell("It exits.", await run.expect("an exit", happened("exited")))

    lab = Lab()
    lab.note("node", "exited")
    report = await lab.run(scenario)
    assert (report["state"], lab.runs) == ("failed", 1)
    assert report["failure"].startswith("Expected an exit")
    assert report["steps"] == ({"text": "It starts.", "events": (2,)},)


@pytest.mark.parametrize(("disturbed", "state"), [(RUNS_MAX - 1, "done"), (RUNS_MAX, "failed")])
async def test_a_disturbed_run_is_repeated_a_few_times_and_only_the_last_is_told(disturbed: int, state: str) -> None:
    async def scenario(run: Run) -> None:
        await tell_the_start(run)
        run.require("a calm run", lab.runs > disturbed)

    lab = Lab()
    report = await lab.run(scenario)
    assert (report["state"], lab.runs) == (state, RUNS_MAX)
    assert [step["events"] for step in report["steps"] if step["text"] == "It starts."] == [(RUNS_MAX,)]
    assert ("a calm run" in report["failure"]) is (state == "failed")


async def test_a_broken_promise_fails_the_experiment_without_another_run() -> None:
    lab = Lab()
    report = await lab.run(tell_the_start, broken=("charges",))
    assert (report["state"], lab.runs, len(report["steps"])) == ("failed", 1, 1)
    assert "charges" in report["failure"]


@pytest.mark.parametrize(
    ("rival", "told"),
    [
        ("candidate", "db-node2 and db-node3 are candidates in term 5, and each votes for itself. The vote is split"),
        ("follower", "db-node2 is a candidate in term 5, but gets no majority in time"),
        ("leader", "db-node3 wins term 5, but another election follows."),
    ],
)
async def test_an_election_is_told_with_its_probe_and_every_term(rival: str, told: str) -> None:
    async def scenario(run: Run) -> None:
        for event in scenes.split_vote():
            if (event.node, getattr(event, "term", 0)) == ("db-node3", 5):
                event.role = rival
            run.timeline.add(event)
        tell_election(run, "db_node", "db-node2", 6, after=run.last("the fault", happened("fault began")))

    probe, earlier, candidacy, *_ = (step["text"] for step in (await Lab().run(scenario))["steps"])
    assert probe == Containing("election timer", "375", "100 ms")
    assert earlier.startswith(told)
    assert "a candidate in term 6" in candidacy


@pytest.mark.parametrize(
    ("name", "engine", "failure"),
    [
        ("before-decision", "bully", 'needs Raft, but the order_executor nodes use Bully. Run "make up" or'),
        ("late-leader", "etcd", "needs Raft, but the order_executor nodes use etcd."),
        ("bully", "raft", 'needs Bully, but the order_executor nodes use Raft. Run "make up-bully" or'),
    ],
)
async def test_an_experiment_that_needs_another_engine_says_so_without_a_run(
    name: str, engine: str, failure: str
) -> None:
    lab = Lab()
    lab.board.timeline.add(scenes.state(0, "order_executor_1", "leader", engine=engine))
    report = await lab.run(tell_the_start, name=name)
    assert (report["state"], lab.runs) == ("failed", 0)
    assert failure in report["failure"]


async def test_the_narration_counts_a_third_participant() -> None:
    async def scenario(run: Run) -> None:
        run.order_id = scenes.ORDER_ID
        attempt = {"order_id": run.order_id, "epoch": 4}
        run.timeline.add(scenes.state(0, "order_executor_1", "leader"))
        for name in ("database", "payment", "loyalty"):
            for event in (
                *scenes.message(1, "order_executor_1", name, "Prepare", participant=name, **attempt),
                *scenes.message(2, "order_executor_1", name, "Decide", participant=name, commit=True, **attempt),
                *scenes.message(3, name, "order_executor_1", "Acknowledgement", participant=name, done=True, **attempt),
            ):
                run.timeline.add(event)
        await commit._tell_commit(run, 4, {"number": 1, "fields": {"state": "approved"}})

    step, _ = (await Lab().run(scenario))["steps"]
    assert step["text"].startswith("All 3 participants have committed the attempt of term 4")
    assert len(step["events"]) == 4
