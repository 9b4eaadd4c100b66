"""Queries a node's health, role and leader, whichever engine it uses."""

import asyncio
import contextlib
from collections.abc import Callable, Iterable
from typing import Any

import msgspec
from grpc_health.v1 import health_pb2, health_pb2_grpc

from utils.pb import order_executor_pb2, order_executor_pb2_grpc, raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError, Unimplemented
from utils.rpc.transport import Credentials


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


async def ask_each(
    addresses: Iterable[str], ask: Callable[[Any], Any], credentials: Credentials | None = None
) -> list[Any]:
    """Awaits `ask` with a new channel to each address, concurrently. Returns each result, or its ServiceError."""

    async def ask_one(address: str) -> Any:
        async with contextlib.aclosing(Channel(address, credentials)) as channel:
            try:
                return await ask(channel)
            except ServiceError as error:
                return error

    return await asyncio.gather(*map(ask_one, addresses))


async def is_serving(channel: Channel, part: str = "", *, timeout_s: float) -> bool:
    """Raises ServiceError if the call fails, or if the process has not reported on `part`."""
    stub: Any = health_pb2_grpc.HealthStub(channel)
    response = await stub.Check(health_pb2.HealthCheckRequest(service=part), timeout=timeout_s)
    return bool(response.status == health_pb2.HealthCheckResponse.SERVING)


async def ask_status(channel: Channel, *, timeout_s: float) -> NodeStatus:
    """Raises ServiceError if the call fails."""
    nodes: Any = raft_pb2_grpc.RaftServiceStub(channel)  # type: ignore[arg-type]
    try:
        status = await nodes.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=timeout_s)
    except Unimplemented:
        executors: Any = order_executor_pb2_grpc.OrderExecutorServiceStub(channel)  # type: ignore[arg-type]
        executor = await executors.GetExecutorStatus(order_executor_pb2.GetExecutorStatusRequest(), timeout=timeout_s)
        role = "leader" if executor.is_leader else "follower"
        return NodeStatus(executor.node_id, role, executor.epoch, executor.leader_id, executor.is_leader)
    position = (status.node_id, status.role, status.term, status.leader_id)
    return NodeStatus(*position, status.ready, status.storage_problem, is_in_doubt=bool(status.doubt))


async def status_or_none(channel: Channel, *, timeout_s: float) -> NodeStatus | None:
    try:
        return await ask_status(channel, timeout_s=timeout_s)
    except ServiceError:
        return None
