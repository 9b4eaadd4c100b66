"""What the stores share for their cross-check: names, texts, and the gate that stops changes."""

import asyncio
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Final

from utils.domain.keyed_hashes import keyed_hash
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE, PAYMENT
from utils.pb import witness_pb2 as pb, witness_pb2_grpc
from utils.raft.consensus import Consensus, ConsensusStatus
from utils.raft.errors import NotLeaderError, ProposalDroppedError
from utils.rpc.channel import StubChannel
from utils.rpc.errors import PermissionDenied, ServiceError, Unimplemented
from utils.runtime.tasks import Tasks

POSTGRES: Final = "postgres"
KEY: Final = "order_id_key"
NAMES: Final = {
    ORDER_QUEUE: "the order queue",
    DB_NODE: "the database",
    ORDER_EXECUTOR: "the executors' decision log",
    PAYMENT: "payment's journal",
    POSTGRES: "PostgreSQL",
}
# The stores whose loss the owner can accept.
ACCEPTABLE: Final = (ORDER_QUEUE, DB_NODE, ORDER_EXECUTOR, KEY)
# These errors come from an earlier version, or from a queue that has no witnesses.
ABSTAINS: Final = (Unimplemented, PermissionDenied)
# How long the queue waits for a witness. A verdict may take two such rounds.
WITNESS_TIMEOUT_S: Final = 2.0
VERDICT_TIMEOUT_S: Final = 5.0


class HaltedError(ProposalDroppedError):
    """The witnesses allow no change now. Nothing was proposed, and callers retry as they do during an outage."""


def fingerprint(key: str) -> str:
    return keyed_hash(key.strip(), "key fingerprint", b"").hex()[:16]


def names(stores: Iterable[str]) -> str:
    return " and ".join(NAMES[store] for store in stores)


def problem_of(verdict: pb.Verdict) -> str:
    """Returns why the shop is stopped, or "" if it is not."""
    if verdict.findings:
        causes = " ".join(finding.cause for finding in verdict.findings)
        return f"the shop has stopped. {causes} `bookstore audit` names the remedy"
    return "" if verdict.is_open else f"the shop cannot start without {names(verdict.unreachable)}"


class Gate:
    """Lets a leader change its data only after one successful check in its term. After that it costs a comparison."""

    def __init__(self, check: Callable[[], Coroutine[Any, Any, str]]) -> None:
        """`check` returns why the gate stays closed, or ""."""
        self._check = check
        # A check may take longer than any caller waits, so it has a task of its own.
        self._tasks = Tasks()
        self._checking: tuple[int, asyncio.Task[str]] | None = None
        self.open_term: int | None = None

    async def enter(self, term: int) -> None:
        """Raises HaltedError."""
        if self.open_term == term:
            return
        if self._checking is None or self._checking[0] != term or self._checking[1].done():
            self._checking = term, self._tasks.start(self._check())
        if problem := await asyncio.shield(self._checking[1]):
            raise HaltedError(problem)
        self.open_term = term

    async def close(self) -> None:
        await self._tasks.close()


def gate_of_store(queue: StubChannel, store: str, is_empty: Callable[[], bool] = lambda: False) -> Gate:
    """Returns a gate that asks the queue, through the channel `queue`.

    A store that has data works without a verdict while the queue is down. An empty one may have lost it, so it waits.
    """
    stub = witness_pb2_grpc.CrossCheckServiceStub(queue)

    async def check() -> str:
        try:
            verdict = await stub.CrossCheck(pb.CrossCheckRequest(fresh=True), timeout=VERDICT_TIMEOUT_S)
        except ABSTAINS:
            return ""
        except ServiceError:
            verdict = pb.Verdict(is_open=not is_empty(), unreachable=[ORDER_QUEUE])
        if store in verdict.unreachable and is_empty():
            verdict.is_open = False
        return problem_of(verdict)

    return Gate(check)


class GatedNode:
    """A Consensus whose proposals pass a gate. With `gates_reads`, so do the leader's read barriers."""

    def __init__(self, node: Consensus, gate: Gate, *, gates_reads: bool = False) -> None:
        self._node = node
        self._gate = gate
        self._gates_reads = gates_reads

    @property
    def status(self) -> ConsensusStatus:
        return self._node.status

    def changed(self) -> Coroutine[Any, Any, None]:
        return self._node.changed()

    async def propose(self, command: bytes, *, timeout_s: float) -> Any:
        await self._enter()
        return await self._node.propose(command, timeout_s=timeout_s)

    async def read_barrier(self, *, timeout_s: float, allow_follower: bool = False) -> None:
        if self._gates_reads:
            await self._enter()
        await self._node.read_barrier(timeout_s=timeout_s, allow_follower=allow_follower)

    async def _enter(self) -> None:
        # The term may end during the check, and this node may lead the next one.
        while self._gate.open_term != (status := self._node.status).term:
            if status.leader_id != status.node_id:
                raise NotLeaderError(status.leader_id, status.leader_address)
            await self._gate.enter(status.term)
