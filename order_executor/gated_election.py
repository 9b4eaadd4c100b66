"""Keeps a leader from using a decision log that has lost data (utils/cluster/witnesses.py)."""

from collections.abc import Coroutine, Sequence
from typing import Any

from order_executor.ports import Election, LeaderStatus
from utils.cluster.witnesses import Gate
from utils.raft.io.service_errors import raft_errors
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog


class GatedElection:
    """An Election whose every write passes the witnesses' gate. Without a gate, the shop has no witnesses."""

    def __init__(self, election: Election, gate: Gate | None) -> None:
        self._election = election
        self._gate = gate

    @property
    def status(self) -> LeaderStatus:
        return self._election.status

    @property
    def decisions(self) -> DecisionLog:
        return self._election.decisions

    def changed(self) -> Coroutine[Any, Any, object]:
        return self._election.changed()

    async def record(self, commands: Sequence[Command], *, epoch: int) -> Sequence[OrderDecision | None]:
        await self._enter(epoch)
        return await self._election.record(commands, epoch=epoch)

    async def hand_over(self) -> None:
        await self._election.hand_over()

    async def stand_aside(self, successor: str) -> None:
        await self._election.stand_aside(successor)

    async def step_down(self) -> None:
        await self._election.step_down()

    async def confirm_log(self) -> None:
        """Returns once the witnesses accept the log in the current epoch. Raises NotLeader or Unavailable."""
        # The epoch may end during the check, and this node may lead the next one.
        while self._gate is not None and self._gate.open_term != self.status.epoch:
            await self._enter(self.status.epoch)

    async def _enter(self, epoch: int) -> None:
        if self._gate is None or self._gate.open_term == epoch:
            return
        if not self.status.leads(epoch):
            raise self.status.not_leader()
        with raft_errors():
            await self._gate.enter(epoch)
