"""Runs eight experiments that inject a fault at a chosen moment. The explanations are in page/js/experiments.js."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Final

import msgspec

from lab.board import Board
from lab.customers import Customers, Purchase
from lab.faults.injector import WAITS, Fault, FaultKind, Faults
from lab.timing import now_ms, until
from utils.rpc.errors import ServiceError
from utils.topology import PAYMENT

# No experiment, and no fault that an experiment injects, lasts longer than this limit.
_TIMEOUT_S: Final = 60.0
_PROMISES: Final = ("lost", "stock", "charges")


class ExperimentProgress(msgspec.Struct, frozen=True):
    """`state` is running, done or failed. If `order_id` is set, the page links to that order's event history."""

    name: str
    state: str
    started_ms: int
    steps: tuple[str, ...] = ()
    order_id: str = ""


class Experiments:
    """Runs one experiment at a time, and publishes its progress on the board."""

    def __init__(
        self,
        board: Board,
        faults: Faults,
        customers: Customers,
        clusters: Mapping[str, Collection[str]],
    ) -> None:
        self._board = board
        self._faults = faults
        self._customers = customers
        self._clusters = clusters
        self._task: asyncio.Task[None] | None = None
        self._progress = ExperimentProgress("", "done", 0)
        self.actions: Mapping[str, Callable[[], Awaitable[None]]] = {
            "queue-leader": self._queue_leader,
            "before-decision": self._before_decision,
            "after-decision": self._after_decision,
            "late-leader": self._late_leader,
            "payment": self._payment,
            "last-copy": self._last_copy,
            "majority": self._majority,
            "slow-verification": self._slow_verification,
        }

    def start(self, name: str) -> None:
        """Starts an experiment, after stopping any that is running."""
        self.stop()
        self._task = asyncio.create_task(self._run(name))

    def stop(self) -> None:
        if self._task is not None and not self._task.done():
            self._task.cancel()
            self._faults.heal()
            self._add_step("The experiment was stopped.")
            self._show(state="failed")

    async def _run(self, name: str) -> None:
        self._progress = ExperimentProgress(name, "running", now_ms())
        self._show()
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                await self.actions[name]()
                self._add_step("Now every order must complete, and every promise must hold.")
                await until(lambda: not self._customers.open and not self._customers.unchecked)
                # Each promise is checked once a second.
                await asyncio.sleep(2.5)
                await until(lambda: not any(promise["unknown"] for promise in self._promises()))
            is_kept = not any(promise["broken"] for promise in self._promises())
            self._add_step("All promises are kept." if is_kept else "A promise is broken.")
            self._show(state="done" if is_kept else "failed")
        except (TimeoutError, ServiceError) as error:
            self._add_step(f"The experiment did not finish. {error}")
            self._show(state="failed")
        finally:
            self._faults.heal()

    def _promises(self) -> list[dict[str, str]]:
        return [self._board[f"promise {name}"] for name in _PROMISES]

    async def _queue_leader(self) -> None:
        self._add_step("Customers order continuously.")
        self._customers.stream()
        await asyncio.sleep(2)
        leader = await self._leader("order_queue")
        self._add_step(f"{leader} leads the queue. It is killed.")
        self._inject(FaultKind.DOWN, leader, 5)
        successor = await self._leader("order_queue", other_than=leader)
        self._add_step(f"{successor} leads now, in a new term, and orders continue.")
        await asyncio.sleep(3)
        self._customers.stop_stream()

    async def _before_decision(self) -> None:
        step = "has both votes, and dies before it can decide. Nobody may charge the customer now."
        _, successor = await self._lose_executor(FaultKind.DIE_AT, "before", step)
        self._add_step(f"{successor} has taken over and made a new attempt.")

    async def _after_decision(self) -> None:
        step = "has recorded the decision, and dies before it can send it."
        _, successor = await self._lose_executor(FaultKind.DIE_AT, "after", step)
        self._add_step(f"{successor} has found the decision in its log, and sent it to the participants.")

    async def _late_leader(self) -> None:
        step = "is paused in the middle of the order. The other executors continue."
        leader, successor = await self._lose_executor(FaultKind.PAUSE_AT, "before", step)
        self._add_step(f"{successor} has completed the order. Now {leader} resumes as a stale leader.")
        self._faults.heal(leader)
        await asyncio.sleep(1)

    async def _lose_executor(self, kind: FaultKind, moment: str, step: str) -> tuple[str, str]:
        """Kills or pauses the leading executor during an order. Returns the old and the new leader's names."""
        leader = await self._leader("order_executor")
        purchase = await self._order_until(kind, f"log-record-{moment}-executor", leader)
        self._add_step(f"{leader} {step}")
        successor = await self._leader("order_executor", other_than=leader)
        await self._until_completed(purchase)
        return leader, successor

    async def _payment(self) -> None:
        purchase = await self._order_until(FaultKind.DIE_AT, "payment-decide-after-service", PAYMENT)
        self._add_step("Payment has charged the customer, and dies before it can acknowledge the commit.")
        await asyncio.sleep(1)
        self._faults.heal(PAYMENT)
        await self._until_completed(purchase)
        self._add_step("Payment has recovered from its journal. The retried commit got the same response.")

    async def _last_copy(self) -> None:
        primary = await self._leader("db_node")
        self._add_step("Two customers order the last copy at the same time.")
        buyers = await self._customers.contest()
        self._inject(FaultKind.DOWN, primary, 5)
        self._add_step(f"{primary}, the database's primary, dies.")
        await self._until_completed(*buyers)
        self._add_step(f"One is {buyers[0].state}, the other one is {buyers[1].state}.")

    async def _majority(self) -> None:
        leader = await self._leader("order_queue")
        other = next(name for name in self._clusters["order_queue"] if name != leader)
        self._add_step("Five customers order, and then two of the three nodes of the queue stop.")
        accepted = [await self._customers.order() for _ in range(5)]
        await until(lambda: all(purchase.order_id for purchase in accepted))
        self._inject(FaultKind.DOWN, leader, 12)
        self._inject(FaultKind.DOWN, other, 6)
        await asyncio.sleep(1)
        late = await self._customers.order()
        await asyncio.sleep(3)
        self._add_step(f"The shop is unavailable to a new customer, who is still {late.state}.")
        await until(lambda: late.order_id)
        self._add_step(f"{other} has recovered. Two of three are a majority, and the customer's order is accepted.")

    async def _slow_verification(self) -> None:
        self._inject(FaultKind.PAUSE, "fraud_detection", 3)
        await asyncio.sleep(0.1)
        self._add_step("Fraud detection is paused for three seconds, and a customer orders.")
        purchase = await self._customers.order()
        await asyncio.sleep(2)
        self._add_step("A and B have happened. D has not, and C, E and F wait for it.")
        await self._until_completed(purchase)
        self._show(order_id=purchase.order_id)
        self._add_step(
            "Fraud detection resumes, and the others follow. The vector clocks show the same order as always."
        )

    async def _order_until(self, kind: FaultKind, point: str, process: str) -> Purchase:
        """Places an order, and returns when `process` has crashed or paused at `point` while handling it."""
        # Place one order before arming the fault. The first order of a title also writes its initial stock, and that
        # write could trigger the fault too early.
        await self._until_completed(await self._customers.order())
        self._add_step(f"{process} is restarted with a crash point for the next order.")
        self._inject(kind, process, _TIMEOUT_S, point)
        await until(lambda: self._effect(process) == WAITS)
        purchase = await self._customers.order()
        await until(lambda: self._effect(process) not in ("", WAITS))
        self._show(order_id=purchase.order_id)
        return purchase

    def _effect(self, process: str) -> str:
        return next((str(fault["effect"]) for fault in self._board["faults"] if fault["process"] == process), "")

    async def _until_completed(self, *purchases: Purchase) -> None:
        await until(lambda: all(purchase.is_completed for purchase in purchases))

    async def _leader(self, cluster: str, *, other_than: str = "") -> str:
        """Waits for a leader and returns its name. If two nodes claim to lead, the one with the higher term wins."""

        def leaders() -> list[tuple[int, str]]:
            nodes = {name: self._board[f"node {name}"] for name in self._clusters[cluster]}
            return [
                (node["term"], name)
                for name, node in nodes.items()
                if node["role"] == "leader" and not node["silent_since_ms"] and name != other_than
            ]

        await until(leaders)
        return max(leaders())[1]

    def _inject(self, kind: FaultKind, process: str, duration_s: float, point: str = "") -> None:
        self._faults.begin(Fault(kind, process, duration_s, point=point))

    def _add_step(self, step: str) -> None:
        self._show(steps=(*self._progress.steps, step))

    def _show(self, **changes: object) -> None:
        self._progress = msgspec.structs.replace(self._progress, **changes)
        self._board.put("experiment", self._progress)
