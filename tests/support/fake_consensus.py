"""A fake single-node Raft group without a log. It applies proposals immediately, unless a test injects a fault."""

import asyncio
from dataclasses import dataclass, replace
from typing import Any

from utils.raft.errors import NotLeaderError, RaftError
from utils.raft.io.proposals import trial_of
from utils.raft.state_machine import StateMachine


@dataclass(frozen=True)
class FakeStatus:
    node_id: str = "db-node1"
    term: int = 1
    leader_id: str | None = "db-node1"
    leader_address: str | None = "db-node1:50052"
    last_applied: int = 0
    ready: bool = True


class FakeConsensus:
    def __init__(self, machine: StateMachine) -> None:
        self._machine = machine
        self._trial = trial_of(machine, "fake")
        self.status = FakeStatus()
        self.commands: list[bytes] = []
        # The next proposals and read barriers raise these errors. If `applied_anyway` is set, a failing proposal is
        # applied before its error is raised.
        self.failures: list[RaftError] = []
        self.applied_anyway = False
        # Clear this event to simulate a lost quorum: proposals and read barriers then block.
        self.majority = asyncio.Event()
        self.majority.set()
        # `barriers` counts the read barriers that were started. `confirmed` is set whenever a barrier succeeds.
        self.barriers = 0
        self.confirmed = asyncio.Event()
        self._changed = asyncio.Event()

    async def propose(self, command: bytes, *, term: int | None = None, timeout_s: float) -> Any:
        assert timeout_s > 0
        self._require_leader()
        if term not in (None, self.status.term):
            raise NotLeaderError(self.status.leader_id, self.status.leader_address)
        if self._trial is not None and (error := self._trial.errors([command])[0]) is not None:
            raise error
        self.commands.append(command)
        await self.majority.wait()
        if self.failures:
            if self.applied_anyway:
                self.apply(command)
            raise self.failures.pop(0)
        return self.apply(command)

    def apply(self, command: bytes) -> Any:
        """Applies a command as a committed entry, as if any node had proposed it."""
        self.status = replace(self.status, last_applied=self.status.last_applied + 1)
        return self._machine.apply(self.status.last_applied, command)

    async def read_barrier(self, *, timeout_s: float, allow_follower: bool = False) -> None:
        assert timeout_s > 0
        self._require_leader(allow_follower=allow_follower)
        self.barriers += 1
        await self.majority.wait()
        self._require_leader(allow_follower=allow_follower)
        if self.failures:
            raise self.failures.pop(0)
        self.confirmed.set()

    async def changed(self) -> None:
        await self._changed.wait()

    def become(self, **status: Any) -> None:
        """Changes these fields of the status. Unless `term` is among them, the next term begins."""
        self.status = replace(self.status, **{"term": self.status.term + 1, **status})
        self.announce()

    def announce(self) -> None:
        """Wakes the tasks that are waiting in `changed`."""
        self._changed.set()
        self._changed = asyncio.Event()

    def lose_leadership(self) -> None:
        self.become(leader_id="db-node2", leader_address="db-node2:50052", ready=False)

    def win_leadership(self) -> None:
        self.become(leader_id="db-node1", leader_address="db-node1:50052", ready=True)

    def _require_leader(self, *, allow_follower: bool = False) -> None:
        """Even a follower's read needs a leader."""
        if self.status.leader_id is None or not (allow_follower or self.status.leader_id == self.status.node_id):
            raise NotLeaderError(self.status.leader_id, self.status.leader_address)
