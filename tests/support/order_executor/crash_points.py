"""Crashes an executor at the points in docs/learn/two_phase_commit.md, by intercepting its calls to other services."""

import asyncio
import enum
import itertools
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, cast

from order_executor.consensus_election import ConsensusElection
from order_executor.leader_epoch import LeaderEpoch
from order_executor.node import ExecutorNode
from order_executor.ports import Claimed, Election, OrderQueue
from utils.clocks.history import DATABASE, PAYMENT
from utils.domain.order_result import OrderResult
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command
from utils.two_phase_commit.io.participant_service import Participant
from utils.two_phase_commit.messages import Acknowledgement, Compensated, Compensation, Decision, Transaction, Vote
from utils.two_phase_commit.watermark import Watermark


class CrashPoint(enum.StrEnum):
    BEFORE_PREPARE = "before_prepare"
    ONE_PREPARED = "one_prepared"
    ALL_VOTES_IN = "all_votes_in"
    DECISION_PROPOSED = "decision_proposed"
    DECISION_COMMITTED = "decision_committed"
    ONE_TOLD = "one_told"
    ALL_TOLD = "all_told"
    COMPLETED = "completed"


# Some crash points lie between the calls to the two participants. Each such point is tested in both call orders.
ROWS = [
    (point, first)
    for point, first in itertools.product(CrashPoint, (DATABASE, PAYMENT))
    if first == DATABASE or point in (CrashPoint.ONE_PREPARED, CrashPoint.ONE_TOLD)
]


class Trap(ABC):
    """Crashes the first executor that reaches `point`. `first` names the participant to call before the other."""

    def __init__(self, point: CrashPoint, first: str) -> None:
        self.point = point
        self.first = first

    @property
    @abstractmethod
    def is_armed(self) -> bool: ...

    @abstractmethod
    async def crash(self) -> None:
        """Simulates a crash by never returning, or a pause by returning only after the next leader has taken over."""

    async def spring(self, *points: CrashPoint) -> None:
        if self.is_at(*points):
            await self.crash()

    def is_at(self, *points: CrashPoint) -> bool:
        return self.is_armed and self.point in points


def _crashing_record(election: Election, trap: Trap) -> Callable[..., Awaitable[Sequence[OrderDecision | None]]]:
    record = election.record

    async def crashing(commands: Sequence[Command], *, epoch: int) -> Sequence[OrderDecision | None]:
        await trap.spring(CrashPoint.ALL_VOTES_IN)
        is_proposed = _proposal_watch(election)
        proposal = asyncio.create_task(record(commands, epoch=epoch))
        if trap.is_at(CrashPoint.DECISION_PROPOSED):
            while not is_proposed():  # noqa: ASYNC110 - the log has no event to await
                await asyncio.sleep(0)
            await trap.crash()
        result = await proposal
        await trap.spring(CrashPoint.DECISION_COMMITTED)
        return result

    return crashing


def _proposal_watch(election: Election) -> Callable[[], bool]:
    """Returns a predicate that becomes true once the next proposal has been sent. The proposal may still be lost."""
    if isinstance(election, ConsensusElection):
        raft = election._node
        last_log_index = raft.status.last_log_index
        # With Raft, the proposal is in flight once it is in this node's log.
        return lambda: raft.status.last_log_index > last_log_index
    turns = itertools.count()
    # Without Raft there is no local log to watch. A few turns of the event loop are enough to send the proposal.
    return lambda: next(turns) > 3


class _CrashingParticipant:
    def __init__(self, inner: Participant, name: str, trap: Trap) -> None:
        self._inner = inner
        self._name = name
        self._trap = trap

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        await self._trap.spring(CrashPoint.BEFORE_PREPARE)
        if self._trap.is_at(CrashPoint.ONE_PREPARED):
            await self._first_only(lambda: self._inner.prepare(transactions, finished))
        return await self._inner.prepare(transactions, finished)

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        if self._trap.is_at(CrashPoint.ONE_TOLD):
            await self._first_only(lambda: self._inner.decide(decisions))
        return await self._inner.decide(decisions)

    async def compensate(self, compensation: Compensation) -> Compensated:
        return await self._inner.compensate(compensation)

    async def _first_only(self, call: Callable[[], Awaitable[Any]]) -> None:
        """Calls only the first participant, so that the second participant receives nothing before the crash."""
        if self._name != self._trap.first:
            await asyncio.Event().wait()
        await call()
        await self._trap.crash()


class _CrashingQueue:
    def __init__(self, inner: OrderQueue, trap: Trap) -> None:
        self._inner = inner
        self._trap = trap

    async def dequeue(self, epoch: int, held_order_ids: Sequence[str], max_orders: int, wait_s: float) -> Claimed:
        return await self._inner.dequeue(epoch, held_order_ids, max_orders, wait_s)

    async def complete(self, results: Sequence[OrderResult]) -> Sequence[None]:
        await self._trap.spring(CrashPoint.ALL_TOLD)
        done = await self._inner.complete(results)
        await self._trap.spring(CrashPoint.COMPLETED)
        return done


def install(node: ExecutorNode, trap: Trap) -> None:
    """Wraps the executor's ports, so that the trap can crash the executor when a call reaches the crash point."""
    ungated = node.election._election
    ungated.record = _crashing_record(ungated, trap)
    neighbours = cast("partial[LeaderEpoch]", node.executor._new_epoch).keywords
    neighbours["queue"] = _CrashingQueue(neighbours["queue"], trap)
    neighbours["participants"] = {
        name: _CrashingParticipant(participant, name, trap) for name, participant in neighbours["participants"].items()
    }
