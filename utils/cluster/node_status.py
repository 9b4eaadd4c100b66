"""Queries a node's health, role and leader, whichever engine it uses."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterable
from typing import TypeVar

import msgspec
from grpc_health.v1 import health_pb2, health_pb2_grpc

from utils.pb import order_executor_pb2, order_executor_pb2_grpc, raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel, StubChannel
from utils.rpc.errors import ServiceError, Unimplemented
from utils.rpc.transport import Credentials

_T = TypeVar("_T")


class NodeStatus(msgspec.Struct, frozen=True):
    node_id: str
    role: str
    # The node's current term, or its epoch if the cluster uses the Bully election.
    term: int
    leader_id: str
    # True if the node is the leader and has committed an entry of its own term.
    ready: bool
    # Why the cluster's log accepts no writes, or empty.
    storage_problem: str = ""
    # True while the node recovers its data, and so counts in no majority.
    is_in_doubt: bool = False
    # The id and the address of each voter, or empty if the node does not report them.
    voters: tuple[tuple[str, str], ...] = ()


async def ask_each(
    addresses: Iterable[str], ask: Callable[[Channel], Awaitable[_T]], credentials: Credentials | None = None
) -> list[_T | ServiceError]:
    """Awaits `ask` with a new channel to each address, concurrently. Returns each result, or its ServiceError."""

    async def ask_one(address: str) -> _T | ServiceError:
        async with contextlib.aclosing(Channel(address, credentials)) as channel:
            try:
                return await ask(channel)
            except ServiceError as error:
                return error

    return await asyncio.gather(*map(ask_one, addresses))


async def is_serving(channel: StubChannel, part: str = "", *, timeout_s: float) -> bool:
    """Raises ServiceError if the call fails, or if the process has not reported on `part`."""
    stub = health_pb2_grpc.HealthStub(channel)
    response = await stub.Check(health_pb2.HealthCheckRequest(service=part), timeout=timeout_s)
    return bool(response.status == health_pb2.HealthCheckResponse.SERVING)


async def ask_status(channel: StubChannel, *, timeout_s: float) -> NodeStatus:
    """Raises ServiceError if the call fails."""
    nodes = raft_pb2_grpc.RaftServiceStub(channel)
    try:
        status = await nodes.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=timeout_s)
    except Unimplemented:
        executors = order_executor_pb2_grpc.OrderExecutorServiceStub(channel)
        executor = await executors.GetExecutorStatus(order_executor_pb2.GetExecutorStatusRequest(), timeout=timeout_s)
        role = "leader" if executor.is_leader else "follower"
        return NodeStatus(executor.node_id, role, executor.epoch, executor.leader_id, executor.is_leader)
    return NodeStatus(
        node_id=status.node_id,
        role=status.role,
        term=status.term,
        leader_id=status.leader_id,
        ready=status.ready,
        storage_problem=status.storage_problem,
        is_in_doubt=bool(status.doubt),
        voters=tuple(sorted(status.voters.items())),
    )


async def status_or_none(channel: StubChannel, *, timeout_s: float) -> NodeStatus | None:
    try:
        return await ask_status(channel, timeout_s=timeout_s)
    except ServiceError:
        return None
