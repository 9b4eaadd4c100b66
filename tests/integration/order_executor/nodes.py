"""Runs executors in the test's process, and finds their leader."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

from order_executor.config import ExecutorConfig
from order_executor.node import ExecutorNode
from tests.integration.order_executor.neighbours import addresses
from tests.support.order_executor.crash_points import Trap, install
from tests.support.waiting import eventually_async
from utils.config import from_environment
from utils.pb import order_executor_pb2
from utils.pb.order_executor_pb2_grpc import OrderExecutorServiceStub
from utils.rpc.channel import Channel
from utils.rpc.errors import Unavailable

Status = order_executor_pb2.GetExecutorStatusResponse


@contextlib.asynccontextmanager
async def executors(
    environments: dict[str, dict[str, str]], trap: Trap | None = None
) -> AsyncIterator[dict[ExecutorNode, asyncio.Task[None]]]:
    """Three nodes and the tasks that run them, in this process."""
    tasks: dict[ExecutorNode, asyncio.Task[None]] = {}
    for environment in environments.values():
        node = ExecutorNode(from_environment(ExecutorConfig, environment))
        if trap is not None:
            install(node, trap)
        tasks[node] = asyncio.create_task(node.run(asyncio.Event()))
    try:
        yield tasks
    finally:
        for task in tasks.values():
            task.cancel()
        await asyncio.wait(tasks.values())
        for task in tasks.values():
            if not task.cancelled():
                task.result()


def leader(nodes: dict[ExecutorNode, asyncio.Task[None]]) -> ExecutorNode | None:
    return next((node for node, task in nodes.items() if node.election.status.ready and not task.done()), None)


@contextlib.asynccontextmanager
async def channel_to(address: str) -> AsyncIterator[Channel]:
    channel = Channel(address)
    try:
        yield channel
    finally:
        await channel.close()


async def status_of(address: str) -> Status:
    async with channel_to(address) as channel:
        stub = OrderExecutorServiceStub(channel)
        return await stub.GetExecutorStatus(order_executor_pb2.GetExecutorStatusRequest(), timeout=5)


async def statuses_when_a_leader_is_known(environments: dict[str, dict[str, str]]) -> dict[str, Status]:
    """Returns each node's status, by address."""

    async def agreed() -> dict[str, Status] | None:
        with contextlib.suppress(Unavailable):
            statuses = {address: await status_of(address) for address in addresses(environments)}
            leaders = [status.node_id for status in statuses.values() if status.is_leader]
            if len(leaders) == 1 and all(status.leader_id == leaders[0] for status in statuses.values()):
                return statuses
        return None

    return await eventually_async(agreed, "all nodes know the same leader")
