"""A participant whose state is a replicated state machine, as in the database and in a payment cluster.

| what happens | the result |
|---|---|
| A follower is slow or dead. | Nothing waits for it. It catches up from the log or from a snapshot. |
| The leader dies. | The callers time out and find the next leader, which has every vote and acknowledgement. |
| A deposed leader still gets requests. | It can neither commit a command nor confirm a read, so it only fails them. |
| A majority is dead. | Requests fail within their timeout, and the other nodes report themselves as unhealthy. |
| The code raises for one order. | The leader's dry run finds that, and the command stays out of the log. |
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import Any, Final, Generic, TypeVar

from utils.clocks.history import EventHistory
from utils.cluster.leadership import whenever_leading
from utils.pb.servicers import add_servicers
from utils.raft.consensus import Consensus, ConsensusNode
from utils.raft.io.service_errors import raft_errors
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.rpc.server import RpcServer
from utils.runtime.delays import grown_s
from utils.runtime.tasks import background
from utils.two_phase_commit.io.in_doubt import Ages, InDoubtServicer
from utils.two_phase_commit.io.inquiry import InDoubtInquiry
from utils.two_phase_commit.io.participant_service import LocalParticipant, ParticipantServicer
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decide, Decision
from utils.two_phase_commit.participant import Record, Records, Work

TIMEOUT_S: Final = 5.0

_T = TypeVar("_T")


class ReplicatedRecords(Generic[Work]):
    """The base of a replicated LocalParticipant. A subclass adds `prepare` and `compensate`.

    Raises NotLeader on a follower, Unavailable if a command's outcome is unknown, and Internal if it meets a bug.
    """

    def __init__(self, node: Consensus) -> None:
        self._node = node

    @property
    def records(self) -> Records[Work]:
        """This node's copy, which may be stale outside `ask`."""
        raise NotImplementedError

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        acknowledgements: Sequence[Acknowledgement] = await self._propose(Decide(tuple(decisions)))
        return acknowledgements

    async def in_doubt(self) -> Sequence[Attempt]:
        """A follower returns no attempts, because only the leader resolves them."""
        return self._prepared() if self._node.status.ready else ()

    async def prepared_records(self) -> Sequence[Record[Work]]:
        """Unlike `in_doubt`, this is a linearizable read."""
        return await self.ask(lambda: [it for at in self._prepared() if (it := self.records.get(at.order_id))])

    async def history(self, order_id: str) -> EventHistory:
        record = await self.ask(lambda: self.records.get(order_id))
        return record.history if record is not None else ()

    async def ask(self, question: Callable[[], _T]) -> _T:
        """A linearizable read of the state machine. `question` must change nothing."""
        with raft_errors():
            await self._node.read_barrier(timeout_s=grown_s(TIMEOUT_S))
        return question()

    def _prepared(self) -> Sequence[Attempt]:
        raise NotImplementedError

    def _encode(self, command: Any, /) -> bytes:
        """Returns the command's entry in the log."""
        raise NotImplementedError

    async def _propose(self, command: object) -> Any:
        with raft_errors():
            return await self._node.propose(self._encode(command), timeout_s=grown_s(TIMEOUT_S))


class ParticipantReplica:
    """Serves consensus and two-phase commit on `server`, to which the caller may add other services."""

    def __init__(
        self,
        node: ConsensusNode,
        server: RpcServer,
        participant: LocalParticipant,
        *,
        name: str,
        executors: Sequence[str],
        in_doubt_s: float,
        origin: Origin | None = None,
    ) -> None:
        """`name` identifies the participant in the lab's recording.

        Without `executors`, an attempt stays in doubt until a coordinator sends the decision.
        """
        self._node = node
        self._server = server
        node.add_to(server)
        ParticipantServicer(participant, name, lambda: node.status.leader_id == node.status.node_id).add_to(server)
        self.executors = ClusterChannel(executors, origin=origin) if executors else None
        self._parts = [lambda: server.report_health(lambda: node.status.leader_id is not None, node.changed)]
        ages = Ages()
        if self.executors is not None:
            inquiry = InDoubtInquiry(self.executors, participant, in_doubt_s=in_doubt_s, name=name)
            self._parts.append(partial(whenever_leading, node, inquiry.run))
            ages = inquiry.ages
        add_servicers(server, InDoubtServicer(participant.prepared_records, ages))

    async def run(self, stopping: asyncio.Event, *parts: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Runs the node and `parts` until `stopping` is set.

        Raises LogDamagedError, and RuntimeError if the port is in use.
        """
        async with AsyncExitStack() as stack:
            await self.start_on(stack, *parts)
            await stopping.wait()

    async def start_on(self, stack: AsyncExitStack, *parts: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Like `run`, for a `Service`: everything runs until `stack` closes."""
        if self.executors is not None:
            stack.push_async_callback(self.executors.close)
        await self._node.start()
        # The node stops before the server, which it needs to transfer its leadership.
        stack.push_async_callback(self._server.stop)
        stack.push_async_callback(self._node.stop)
        await self._server.start()
        stack.push_async_callback(self._server.set_serving, False)
        work = [part() for part in (*self._parts, *parts)]
        await stack.enter_async_context(background(*work))
