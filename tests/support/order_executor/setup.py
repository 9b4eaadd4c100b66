"""One executor on a single-node log, which applies proposals immediately and fails on demand."""

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator, Mapping
from functools import partial
from types import MappingProxyType
from typing import Any, Literal

from bookstore.shop.extensions.order_executor.extension import ShopExtension
from bookstore.shop.extensions.order_executor.refund_queue import RefundQueueClient
from bookstore.shop.extensions.order_executor.refunds import Refunds
from order_executor.consensus_election import ConsensusElection
from order_executor.executor import Executor
from order_executor.extension import Extension
from order_executor.leader_epoch import LeaderEpoch
from order_executor.queue_client import OrderQueueClient
from tests.support.fake_consensus import FakeConsensus, FakeStatus
from tests.support.order_executor.world import ParticipantDouble, World
from tests.support.waiting import eventually_async
from utils.raft.errors import NotLeaderError, OutcomeUnknownError, ProposalRefusedError, TransferFailedError
from utils.rpc.cluster import ClusterChannel
from utils.two_phase_commit.decision_log import DecisionLog

NODE_ID = "executor_1"
# With the outcome "late", the caller is told that the proposal's outcome is unknown. The proposal commits later, when
# the node next becomes a ready leader or the test calls `commit_late`.
Fate = Literal["refused", "lost", "unknown", "late"]


class ExecutorsNode(FakeConsensus):
    """Adds leadership transfers. `fates` scripts the outcomes of the next proposals; all others are committed."""

    def __init__(self, decisions: DecisionLog, term: int) -> None:
        super().__init__(decisions)
        self.status = FakeStatus(node_id=NODE_ID, term=term, leader_id=NODE_ID, leader_address=None)
        self.fates: deque[Fate] = deque()
        self.transfers = 0
        self.transfer_fails = asyncio.Event()
        self._late: list[bytes] = []

    def become(self, *, ready: bool, **status: Any) -> None:
        """Unless `leader_id` is given, a ready node leads, and any other node knows no leader."""
        if ready:
            self.commit_late()
        super().become(**{"ready": ready, "leader_id": NODE_ID if ready else None, **status})

    def commit_late(self) -> None:
        """Commits the proposals whose scripted outcome was "late"."""
        for command in self._late:
            self.apply(command)
        self._late = []

    async def read_barrier(self, *, timeout_s: float, allow_follower: bool = False) -> None:
        """Returns immediately, because a single node is always up to date."""

    async def transfer_leadership(self, to: str | None = None, *, timeout_s: float) -> None:
        """Blocks until the test either ends the term or sets `transfer_fails`."""
        term = self.status.term
        self.become(term=term, ready=False, leader_id=NODE_ID)
        self.transfers += 1
        while self.status.term == term:
            # Read `self._changed` here and not in the new task, because `become` may replace it before the task runs.
            change = asyncio.create_task(self._changed.wait())
            failing = asyncio.create_task(self.transfer_fails.wait())
            await asyncio.wait((change, failing), return_when=asyncio.FIRST_COMPLETED)
            change.cancel()
            failing.cancel()
            if self.transfer_fails.is_set():
                self.transfer_fails.clear()
                self.become(term=term, ready=True)
                raise TransferFailedError("nobody has taken over in time")

    async def propose(self, command: bytes, *, term: int | None = None, timeout_s: float) -> Any:
        if not self.status.ready or term != self.status.term:
            raise NotLeaderError(None, None)
        await asyncio.sleep(0.001)
        self.commands.append(command)
        fate = self.fates.popleft() if self.fates else "committed"
        if fate == "refused":
            raise ProposalRefusedError("the disk is full")
        if fate == "lost":
            raise OutcomeUnknownError("never to be seen again")
        if fate == "late":
            self._late.append(command)
            raise OutcomeUnknownError("it will be committed")
        result = self.apply(command)
        if fate == "unknown":
            raise OutcomeUnknownError("it was committed")
        return result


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
        channel: ClusterChannel | None = None,
        extension: Extension | None = None,
    ) -> None:
        """Pass `decisions` to share another executor's log, `joined` to add participants, or `channel` to reach the
        queue differently. An `extension` replaces the shop's.
        """
        self.world = world
        self.decisions = decisions or DecisionLog()
        self.node = ExecutorsNode(self.decisions, term)
        self.election = ConsensusElection(self.node, self.decisions)
        channel = channel or world.queue
        extension = extension or ShopExtension()
        queue = OrderQueueClient(channel, "order_executor_1", why_refused=extension.why_refused)
        participants = {"database": world.database, "payment": world.payment, **joined}
        new_epoch = partial(
            LeaderEpoch,
            election=self.election,
            queue=queue,
            participants=participants,
            background=[Refunds(RefundQueueClient(channel), participants)],
            in_flight_max=in_flight_max,
            rotate_after=rotate_after,
        )
        self.executor = Executor(self.election, new_epoch)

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
