"""One executor on a single-node log, which applies proposals immediately and fails on demand."""

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from types import MappingProxyType
from typing import Any, Literal

from order_executor.consensus_election import ConsensusElection
from order_executor.executor import Executor
from order_executor.leader_epoch import LeaderEpoch
from order_executor.ports import OrderQueue
from order_executor.queue_client import OrderQueueClient
from order_executor.shop.refunds import Refunds
from tests.support.order_executor.world import ParticipantDouble, World
from tests.support.waiting import eventually_async
from utils.raft.errors import NotLeaderError, OutcomeUnknownError, ProposalRefusedError, TransferFailedError
from utils.two_phase_commit.decision_log import DecisionLog


@dataclass(frozen=True)
class Status:
    node_id: str
    term: int
    leader_id: str | None
    leader_address: str | None
    last_applied: int
    ready: bool


# With the outcome "late", the caller is told that the proposal's outcome is unknown. The proposal commits later, when
# the node next becomes a ready leader or the test calls `commit_late`.
Fate = Literal["refused", "lost", "unknown", "late"]


@dataclass
class MemoryNode:
    """A single-node log. `fates` scripts the outcomes of the next proposals; all other proposals are committed."""

    machine: DecisionLog
    term: int = 1
    ready: bool = True
    leads: bool = True
    index: int = 0
    fates: deque[Fate] = field(default_factory=deque)
    proposals: list[bytes] = field(default_factory=list)
    transfers: int = 0
    transfer_fails: asyncio.Event = field(default_factory=asyncio.Event)
    _late: list[bytes] = field(default_factory=list)
    _change: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def status(self) -> Status:
        return Status("executor_1", self.term, "executor_1" if self.leads else None, None, self.index, self.ready)

    def become(self, *, term: int, ready: bool, leads: bool | None = None) -> None:
        """Sets the node's term and role.

        `leads` defaults to `ready`. During a handover, a node leads but is not ready.
        """
        if ready:
            self.commit_late()
        self.term, self.ready, self.leads = term, ready, ready if leads is None else leads
        change, self._change = self._change, asyncio.Event()
        change.set()

    def commit_late(self) -> None:
        """Commits the proposals whose scripted outcome was "late"."""
        for command in self._late:
            self._apply(command)
        self._late = []

    async def changed(self) -> None:
        await self._change.wait()

    async def read_barrier(self, *, timeout_s: float) -> None:
        """Returns immediately, because a single node is always up to date."""

    async def transfer_leadership(self, to: str | None = None, *, timeout_s: float) -> None:
        """Blocks until the test either ends the term or sets `transfer_fails`."""
        term = self.term
        self.become(term=term, ready=False, leads=True)
        self.transfers += 1
        while self.term == term:
            # Read `self._change` here and not in the new task, because `become` may replace it before the task runs.
            change = asyncio.create_task(self._change.wait())
            failing = asyncio.create_task(self.transfer_fails.wait())
            await asyncio.wait((change, failing), return_when=asyncio.FIRST_COMPLETED)
            change.cancel()
            failing.cancel()
            if self.transfer_fails.is_set():
                self.transfer_fails.clear()
                self.become(term=term, ready=True)
                raise TransferFailedError("nobody has taken over in time")

    async def propose(self, command: bytes, *, term: int | None = None, timeout_s: float) -> Any:
        if not self.ready or term != self.term:
            raise NotLeaderError(None, None)
        await asyncio.sleep(0.001)
        self.proposals.append(command)
        fate = self.fates.popleft() if self.fates else "committed"
        if fate == "refused":
            raise ProposalRefusedError("the disk is full")
        if fate == "lost":
            raise OutcomeUnknownError("never to be seen again")
        if fate == "late":
            self._late.append(command)
            raise OutcomeUnknownError("it will be committed")
        result = self._apply(command)
        if fate == "unknown":
            raise OutcomeUnknownError("it was committed")
        return result

    def _apply(self, command: bytes) -> Any:
        self.index += 1
        return self.machine.apply(self.index, command)


class Setup:
    """One executor, whose node is the leader of term 1 by default."""

    def __init__(
        self,
        world: World,
        *,
        in_flight_max: int = 64,
        term: int = 1,
        rotate_after: int | None = None,
        decisions: DecisionLog | None = None,
        joined: Mapping[str, ParticipantDouble] = MappingProxyType({}),
        queue: OrderQueue | None = None,
    ) -> None:
        """Pass `decisions` to share another executor's log, `joined` to add participants, or `queue` to replace the
        world's queue.
        """
        self.world = world
        self.decisions = decisions or DecisionLog()
        self.node = MemoryNode(self.decisions, term=term)
        election = ConsensusElection(self.node, self.decisions)
        queue = queue or OrderQueueClient(world.queue, "order_executor_1")
        participants = {"database": world.database, "payment": world.payment, **joined}
        new_epoch = partial(
            LeaderEpoch,
            election=election,
            queue=queue,
            participants=participants,
            background=[Refunds(queue, participants)],
            in_flight_max=in_flight_max,
            rotate_after=rotate_after,
        )
        self.executor = Executor(election, new_epoch)

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        task = asyncio.create_task(self.executor.run())
        try:
            yield
            if task.done():
                task.result()
        finally:
            task.cancel()
            await asyncio.wait((task,))

    async def all_complete(self) -> None:
        await eventually_async(lambda: self.world.queue.is_done, "all orders complete")
        await eventually_async(lambda: self.executor.orders_in_flight == 0, "no order is in flight")
        assert self.decisions.unfinished() == []
        self.world.assert_consistent()
