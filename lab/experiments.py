"""Runs the experiments of lab/scenarios. Their questions and the theory are in page/js/experiments.js."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Final

import msgspec

from lab.board import Board
from lab.customers import Customers
from lab.faults.injector import Faults
from lab.promises import Promises
from lab.scenarios import bully, commit, failing_order, services
from lab.scenarios.events import either, happened, state
from lab.scenarios.run import Disturbed, NotObserved, Run, listed
from lab.timeline import TimelineStep
from lab.timing import now_ms
from utils.rpc.errors import ServiceError
from utils.runtime.tasks import Tasks

RUNS_MAX: Final = 5
SCENARIOS: Final[Mapping[str, Callable[[Run], Awaitable[None]]]] = {
    "queue-leader": services.queue_leader,
    "before-decision": commit.before_decision,
    "after-decision": commit.after_decision,
    "late-leader": commit.late_leader,
    "payment": commit.payment,
    "last-copy": services.last_copy,
    "majority": services.majority,
    "slow-verification": services.slow_verification,
    "partitioned-leader": commit.partitioned_leader,
    "failing-order": failing_order.failing_order,
    "bully": bully.leader_returns,
}
# The experiments that need a certain engine, and the cluster that must run it.
NEEDS: Final = {
    **dict.fromkeys(
        ("before-decision", "after-decision", "late-leader", "partitioned-leader"), (commit.EXECUTORS, "raft")
    ),
    "majority": (services.QUEUE, "raft"),
    "bully": (commit.EXECUTORS, "bully"),
}
_ENGINES: Final = {"raft": "Raft", "bully": "Bully", "etcd": "etcd"}
_COMMANDS: Final = {
    "raft": '"make up" or "docker compose up"',
    "bully": '"make up-bully" or "docker compose --env-file docker/bully.env up"',
}


class ExperimentProgress(msgspec.Struct, frozen=True):
    """`state` is running, done or failed. If `order_id` is set, the page links to that order's event history."""

    name: str
    state: str
    started_ms: int
    steps: tuple[TimelineStep, ...] = ()
    order_id: str = ""
    # The number of the run's first event.
    first_event: int = 0
    # What a failed experiment expected, or else why the previous run was abandoned.
    failure: str = ""


@dataclass
class Experiments:
    """Runs one experiment at a time, at full speed, and publishes its progress on the board."""

    board: Board
    faults: Faults
    customers: Customers
    clusters: Mapping[str, Collection[str]]
    promises: Promises

    def __post_init__(self) -> None:
        self._timeline = self.board.timeline
        self._tasks = Tasks()
        self._task: asyncio.Task[None] | None = None
        self._progress = ExperimentProgress("", "done", 0)
        self.actions = dict(SCENARIOS)

    def start(self, name: str) -> None:
        """Starts an experiment, after stopping any that is running."""
        self.stop()
        self._progress = ExperimentProgress(name, "running", now_ms(), first_event=self._timeline.number + 1)
        self._show()
        self._task = self._tasks.start(self._run(name))

    def stop(self) -> None:
        if self._task is not None and not self._task.done():
            self._task.cancel()
            self.faults.heal()
            self._show(state="failed", failure="The experiment was stopped.")

    async def close(self) -> None:
        self.stop()
        await self._tasks.close()

    async def _run(self, name: str) -> None:
        try:
            await self._check_engine(name)
            for _ in range(RUNS_MAX - 1):
                try:
                    return await self._run_once(name)
                except Disturbed as error:
                    self._show(failure=str(error))
            await self._run_once(name)
        except (NotObserved, ServiceError) as error:
            self.faults.heal()
            self._show(state="failed", failure=str(error))

    async def _check_engine(self, name: str) -> None:
        if name in NEEDS:
            cluster, needed = NEEDS[name]
            if (engine := await self._new_run().engine(cluster)) != needed:
                raise NotObserved(
                    f"This experiment needs {_ENGINES[needed]}, but the {cluster} nodes use {_ENGINES[engine]}. "
                    f"Run {_COMMANDS[needed]}, and open the lab that it prints."
                )

    async def _run_once(self, name: str) -> None:
        self._show(steps=(), order_id="")
        await self._settle()
        run = self._new_run()
        self._show(started_ms=now_ms(), first_event=run.began_after + 1)
        await self.actions[name](run)
        await run.heal_all()
        self.customers.stop_stream()
        now = {"number": self._timeline.number}
        self.promises.note_next_check()
        checked = await run.expect("a check of the promises for every order", happened("promises checked"), after=now)
        if broken := checked["fields"]["broken"]:
            raise NotObserved(f"Expected all promises to be kept, but the check of {listed(broken)} failed.")
        run.tell("All promises are kept: no order is lost, and the stock and the charges match the outcomes.", checked)
        self._show(state="done", failure="")

    async def _settle(self) -> None:
        """Ends all faults and orders, because another order could trigger a crash point."""
        self.customers.stop_stream()
        await self.faults.end()
        run = self._new_run()
        is_restart = either(happened("exited"), happened("started"))
        for event in filter(is_restart, self._timeline.present()):
            node = event["node"]
            if node in self._timeline.states and self._timeline.states[node]["number"] < event["number"]:
                await run.expect(f"{node} to recover", state(node), after=event)
        # This order shows that the shop works. It also stocks the lab's title, which is a write to the database.
        await self.customers.order()
        for purchase in list(self.customers.open):
            await run.outcome(purchase)

    def _new_run(self) -> Run:
        def show(run: Run) -> None:
            self._show(steps=tuple(run.steps), order_id=run.order_id)

        return Run(self._timeline, self.faults, self.customers, self.clusters, show)

    def _show(self, **changes: object) -> None:
        self._progress = msgspec.structs.replace(self._progress, **changes)
        self.board.put("experiment", self._progress)
