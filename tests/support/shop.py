"""Queries a running bookstore for its captures, refunds, stock and leaders, and kills its processes."""

import asyncio
import json
import os
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any

import psutil

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS, RPC_TIMEOUT_S, database_of, runtime, with_channel
from tests.support.waiting import eventually, eventually_async
from utils.api.sample_order import order_body
from utils.cluster.topology import ORCHESTRATOR, PAYMENT
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import STOCK_PREFIX
from utils.pb import (
    order_executor_pb2,
    order_executor_pb2_grpc,
    order_queue_pb2,
    order_queue_pb2_grpc,
    payment_pb2,
    payment_pb2_grpc,
    raft_pb2,
    raft_pb2_grpc,
)
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.verification.events import SUGGESTIONS

# Makes the simulated payment gateway deterministic: it authorises every card and declines every bank transfer.
FIXED_PAYMENT_OUTCOMES = {"PAYMENT_CARD_SUCCESS_RATE": "1", "PAYMENT_BANK_SUCCESS_RATE": "0"}
# Leaves a bookstore with full-text search only. The sample books' vectors would take half of a new shop's CPU time.
WITHOUT_MODEL = {"EMBEDDER_DIR": os.devnull}
# For a story in which no node fails. It saves six processes.
ONE_NODE = {"CLUSTER_NODES": "1"}
# For a long test that needs replicas, but not their timing. Heartbeats take most of an idle shop's CPU time.
SLOW_HEARTBEATS = {"HEARTBEAT_INTERVAL_MS": "600", "ELECTION_TIMEOUT_MS": "1400"}


def bank_transfer_body(*items: tuple[str, int]) -> dict[str, Any]:
    """Returns the body of a valid order that is paid from a bank account."""
    body = order_body(*items, paymentMethod="bankTransfer", bankAccount={"iban": "DE89370400440532013000"})
    del body["creditCard"]
    return body


def captures(system: RunningSystem) -> dict[str, int]:
    """Maps each order id to the captured amount in cents. Refunded orders are included."""
    return {capture.order_id: capture.amount_cents for capture in _captures(system)}


def refunds(system: RunningSystem) -> dict[str, str]:
    """Returns the refund codes by order id."""
    return {capture.order_id: capture.refund_code for capture in _captures(system) if capture.refund_code}


def _captures(system: RunningSystem) -> list[payment_pb2.Capture]:
    async def read(channel: Any) -> list[payment_pb2.Capture]:
        stub = payment_pb2_grpc.PaymentServiceStub(channel)
        found: list[payment_pb2.Capture] = []
        while True:
            after = found[-1].order_id if found else ""
            request = payment_pb2.ListCapturesRequest(after_order_id=after, max_captures=500)
            page = await stub.ListCaptures(request, timeout=RPC_TIMEOUT_S)
            if not page.captures:
                return found
            found += page.captures

    return runtime().run(with_channel(lambda: Channel(system.address(PAYMENT)), read))


def stock(system: RunningSystem) -> dict[str, int]:
    """Returns the stock by title. Each page of results is a linearizable read."""

    async def read(database: DatabaseClient) -> dict[str, int]:
        entries = await database.read_all(STOCK_PREFIX, timeout_s=RPC_TIMEOUT_S)
        return {entry.key.removeprefix(STOCK_PREFIX): int(entry.value) for entry in entries}

    return runtime().run(with_channel(lambda: database_of(system), read))


def missed_suggestions(system: RunningSystem, order_id: str) -> bool:
    """Returns whether the orchestrator logged that the suggestions service failed to respond for this order.

    The deadline is short and fixed, so a busy machine can miss it. Nothing else excuses an order without suggestions.
    """
    lines = (system.data_directory / "logs" / f"{ORCHESTRATOR}.log").read_text().splitlines()
    logged = [json.loads(line) for line in lines if order_id in line and "did not respond" in line]
    return any(line["peer"] == SUGGESTIONS for line in logged)


@contextmanager
def kept_down(system: RunningSystem, names: Iterable[str]) -> Iterator[None]:
    """Kills the processes with SIGKILL, and pauses the supervisor so that it restarts them only after the block."""
    supervisor = psutil.Process(system.state.pid)
    victims = [psutil.Process(system.pid(name)) for name in names]
    supervisor.suspend()
    try:
        eventually(lambda: supervisor.status() == psutil.STATUS_STOPPED, "the supervisor is paused")
        for victim in victims:
            victim.kill()
        # The paused supervisor cannot reap its children, so they remain zombies.
        eventually(lambda: all(victim.status() == psutil.STATUS_ZOMBIE for victim in victims), "the processes are dead")
        yield
    finally:
        supervisor.resume()


def raft_status(system: RunningSystem, node: str) -> raft_pb2.GetRaftStatusResponse:
    """Raises ServiceError if the node is down."""

    async def ask(channel: Any) -> raft_pb2.GetRaftStatusResponse:
        stub = raft_pb2_grpc.RaftServiceStub(channel)
        return await stub.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=RPC_TIMEOUT_S)

    return runtime().run(with_channel(lambda: Channel(system.address(node)), ask))


def leader(system: RunningSystem, cluster: str) -> str:
    """Waits for a leader that is ready."""

    async def ask(channel: Any) -> int | None:
        stub = raft_pb2_grpc.RaftServiceStub(channel)
        status = await stub.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=2)
        return status.term if status.role == "leader" and status.ready else None

    return _find_leader(system, cluster, ask)[1]


def executor_leader(system: RunningSystem) -> tuple[str, int]:
    """Waits until the executors have a leader, by any election algorithm, and returns it with its epoch."""

    async def ask(channel: Any) -> int | None:
        stub = order_executor_pb2_grpc.OrderExecutorServiceStub(channel)
        status = await stub.GetExecutorStatus(order_executor_pb2.GetExecutorStatusRequest(), timeout=2)
        return status.epoch if status.is_leader else None

    epoch, node = _find_leader(system, "order_executor", ask)
    return node, epoch


def settled_log_lengths(system: RunningSystem) -> Counter[str]:
    """Waits until no order has work left, not even in the background. Returns the length of each cluster's log."""

    async def is_executor_idle(channel: Any) -> bool:
        stub = order_executor_pb2_grpc.OrderExecutorServiceStub(channel)
        status = await stub.GetExecutorStatus(order_executor_pb2.GetExecutorStatusRequest(), timeout=RPC_TIMEOUT_S)
        return not status.orders_in_flight

    async def is_queue_idle(channel: Any) -> bool:
        stub = order_queue_pb2_grpc.OrderQueueServiceStub(channel)
        stats = await stub.GetQueueStats(order_queue_pb2.GetQueueStatsRequest(), timeout=RPC_TIMEOUT_S)
        return not (stats.waiting or stats.claimed or stats.unrecorded)

    def wait_until(is_idle: Callable[[Any], Awaitable[bool]], cluster: str) -> None:
        def wait(channel: Any) -> Awaitable[bool]:
            return eventually_async(lambda: is_idle(channel), f"{cluster} is idle")

        # A ClusterChannel follows a change of the leader.
        nodes = [system.address(node) for node in dict.fromkeys((leader(system, cluster), *CLUSTERS[cluster]))]
        runtime().run(with_channel(lambda: ClusterChannel(nodes), wait))

    wait_until(is_queue_idle, "order_queue")
    wait_until(is_executor_idle, "order_executor")
    return Counter({cluster: raft_status(system, leader(system, cluster)).last_log_index for cluster in CLUSTERS})


def _find_leader(system: RunningSystem, cluster: str, ask: Callable[[Any], Awaitable[int | None]]) -> tuple[int, str]:
    """Returns the leader's term and name. `ask` returns a node's term, or None if that node is not the leader."""

    async def term_of(node: str) -> int | None:
        try:
            return await with_channel(lambda: Channel(system.address(node)), ask)
        except ServiceError:
            return None

    async def find() -> tuple[int, str] | None:
        nodes = system.state.nodes(cluster)
        terms = await asyncio.gather(*map(term_of, nodes))
        # A deposed leader may still claim leadership, so the highest term wins.
        return max(((term, node) for term, node in zip(terms, nodes, strict=True) if term is not None), default=None)

    return runtime().run(eventually_async(find, f"{cluster} has a leader"))
