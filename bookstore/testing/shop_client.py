"""Helpers that let tests and benchmarks call a running bookstore."""

import contextlib
from collections.abc import Awaitable, Callable
from functools import cache
from typing import TypeVar

from bookstore.launcher.system import DB_NODES, EXECUTOR_NODES, QUEUE_NODES
from bookstore.testing.running import RunningSystem
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import stock_key
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel

CLUSTERS = {"db_node": DB_NODES, "order_queue": QUEUE_NODES, "order_executor": EXECUTOR_NODES}
RPC_TIMEOUT_S = 10.0

_T = TypeVar("_T")
_Channel = TypeVar("_Channel", bound=Channel | ClusterChannel | DatabaseClient)


@cache
def runtime() -> BlockingRuntime:
    """Returns this process's single event loop. gRPC binds itself to the first loop that uses it."""
    return BlockingRuntime()


async def with_channel(make: Callable[[], _Channel], use: Callable[[_Channel], Awaitable[_T]]) -> _T:
    """Creates a channel in the running event loop, passes it to `use`, and closes it."""
    async with contextlib.aclosing(make()) as channel:
        return await use(channel)


def set_stock(system: RunningSystem, copies: dict[str, int]) -> None:
    async def write(database: DatabaseClient) -> None:
        for title, count in copies.items():
            await database.write(stock_key(title), count, timeout_s=RPC_TIMEOUT_S)

    runtime().run(with_channel(lambda: database_of(system), write))


def database_of(system: RunningSystem) -> DatabaseClient:
    return DatabaseClient([system.address(node) for node in system.state.nodes("db_node")])
