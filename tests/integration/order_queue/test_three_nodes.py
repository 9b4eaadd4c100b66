"""What executors and orchestrators observe when the queue's leader changes, on each consensus engine."""

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path

import psycopg
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc

from bookstore.shop.rules.changes.money import RefundAll
from order_queue.node import QueueNode
from order_queue.wakeups import WORK, completion_of
from tests.support.etcd import ENGINES
from tests.support.order_queue.harness import approved, rejected, rejection_request
from tests.support.order_queue.queue_cluster import NODE_IDS, TIMEOUT_S, WAIT_MS, LocalQueue, local_queue, poll_request
from tests.support.order_queue.words import change_request, order_id
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from utils.pb import order_queue_pb2 as pb
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.refund_pb2 import CompleteRefundRequest
from utils.rpc.channel import Channel
from utils.rpc.errors import FailedPrecondition, NotLeader, Unavailable

# `local_queue` with its directory and engine already filled in.
QueueOn = Callable[..., AbstractAsyncContextManager[LocalQueue]]


@pytest.fixture(params=ENGINES)
def queue_on(request: pytest.FixtureRequest, tmp_path: Path) -> QueueOn:
    return partial(local_queue, tmp_path, engine=request.param)


async def test_priority_claims_and_waiting_callers_outlive_the_leader(queue_on: QueueOn) -> None:
    async with queue_on() as queue:
        for number in (1, 2, 3, 4):
            await queue.client.enqueue(number)
        assert await queue.client.poll(max_orders=3, epoch=5) == [1, 2, 3]
        await queue.client.complete(approved(1))
        customer = asyncio.create_task(queue.client.get(2, WAIT_MS))
        executor = asyncio.create_task(queue.client.poll(2, 3, 4, epoch=5, wait_ms=WAIT_MS))
        leader = await queue.leader()
        wakeups = queue.nodes[leader].wakeups
        await eventually_async(
            lambda: WORK in wakeups._waiting and completion_of(order_id(2)) in wakeups._waiting,
            "both calls wait",
            TIMEOUT_S,
        )
        await queue.stop(leader)
        await queue.client.enqueue(5)
        assert await executor == [5]
        for number in range(6, 21):
            await queue.client.enqueue(number, number % 5 + 1)
        # Orders 3 and 4 were dequeued earlier, but the executor never received those responses.
        quantities = {3: 1, 4: 1} | {number: number % 5 + 1 for number in range(6, 21)}
        expected = sorted(quantities, key=lambda number: (-quantities[number], number))
        assert await queue.client.poll(2, 5, max_orders=12, epoch=5) == expected[:12]
        assert await queue.client.poll(2, 5, *expected[:12], epoch=5) == expected[12:]
        with pytest.raises(FailedPrecondition):
            await queue.client.poll(epoch=4)
        await queue.client.complete(approved(2), rejected(3))
        assert (await customer).state == pb.OrderRecord.STATE_APPROVED
        assert (await queue.client.get(3)).state == pb.OrderRecord.STATE_REJECTED


async def test_a_follower_has_every_accepted_order_and_redirects_leader_only_requests(queue_on: QueueOn) -> None:
    async with queue_on() as queue:
        records = await asyncio.gather(*(queue.client.enqueue(number) for number in range(200)))
        assert len({record.position for record in records}) == 200
        await queue.client.complete(approved(1))
        leader = await queue.leader()
        snapshot = queue.nodes[leader].machine.snapshot()
        for node_id, node in queue.nodes.items():
            await eventually_async(partial(_has_completed, node, 1), "the node has applied the result", TIMEOUT_S)
            assert node.machine.snapshot() == snapshot, node_id
        follower = next(node_id for node_id in NODE_IDS if node_id != leader)
        async with stub_at(queue.address(follower)) as stub:
            with pytest.raises(NotLeader) as redirect:
                await stub.Dequeue(poll_request(), timeout=TIMEOUT_S)
            assert redirect.value.leader_address == queue.address(leader)
            completed = await stub.GetOrder(pb.GetOrderRequest(order_id=order_id(1)), timeout=TIMEOUT_S)
            assert completed.record.state == pb.OrderRecord.STATE_APPROVED
            with pytest.raises(NotLeader):
                await stub.GetOrder(pb.GetOrderRequest(order_id=order_id(1), with_delivery=True), timeout=TIMEOUT_S)
            with pytest.raises(NotLeader):
                await stub.GetOrder(pb.GetOrderRequest(order_id=order_id(2)), timeout=TIMEOUT_S)


# This test runs only on Raft. With etcd, a lone surviving node would become the leader and stay healthy.
@pytest.mark.parametrize("queue_on", ["raft"], indirect=True)
async def test_a_node_is_healthy_while_it_knows_a_leader(queue_on: QueueOn) -> None:
    async with queue_on() as queue:
        await queue.leader()
        await queue.client.enqueue(1)
        await _health_becomes(health_pb2.HealthCheckResponse.SERVING, queue.address(NODE_IDS[0]))
        await queue.stop(NODE_IDS[1])
        await queue.stop(NODE_IDS[2])
        await _health_becomes(health_pb2.HealthCheckResponse.NOT_SERVING, queue.address(NODE_IDS[0]))


async def test_each_completed_order_is_recorded_once_despite_an_outage_and_a_failover(
    queue_on: QueueOn, postgres: PostgresServer
) -> None:
    async with queue_on(postgres.dsn) as queue:
        for number in range(1, 6):
            await queue.client.enqueue(number)
        await queue.client.complete(approved(1))
        await queue.client.all_recorded()
        postgres.stop()
        await queue.client.complete(approved(2), rejected(3))
        await queue.client.stub.RecordRejection(rejection_request(9), timeout=10)
        assert (await queue.client.stats()).unrecorded == 3
        await queue.stop(await queue.leader())
        await queue.client.complete(approved(4))
        assert (await queue.client.get(2)).state == pb.OrderRecord.STATE_APPROVED
        postgres.start()
        await queue.client.all_recorded()
        assert (await queue.client.stats()).completed == 5
        with psycopg.connect(postgres.dsn) as connection:
            states = connection.execute("SELECT order_id, state FROM order_records ORDER BY order_id").fetchall()
        ends = {1: "approved", 2: "approved", 3: "rejected", 4: "approved", 9: "rejected"}
        assert states == [(order_id(number), state) for number, state in ends.items()]


async def test_no_order_or_refund_waits_for_a_silent_postgresql_even_under_a_new_leader(
    tmp_path: Path, postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Any call that waited for PostgreSQL would now wait for ever.
    monkeypatch.setattr("order_queue.records.record_store.TIMEOUT_S", 3_600)
    monkeypatch.setattr("utils.storage.postgres.CONNECT_TIMEOUT_S", 3_600)
    monkeypatch.setattr("order_queue.records.archive_keeper.CHECK_INTERVAL_S", 0.01)
    async with local_queue(tmp_path, postgres.dsn) as queue:
        await queue.client.enqueue(1)
        await queue.client.complete(approved(1))
        await queue.client.all_recorded()
        postgres.pause()
        try:
            for number in (2, 3):
                await queue.client.enqueue(number)
                assert await queue.client.poll(wait_ms=WAIT_MS) == [number]
                await queue.client.complete(approved(number))
                refund = change_request(order_id(number - 1), RefundAll("Damaged.", restock=False))
                await queue.client.changes.ChangeOrder(refund, timeout=TIMEOUT_S)
                done = CompleteRefundRequest(order_id=refund.order_id, refund_code="R-1")
                await queue.client.refunds.CompleteRefund(done, timeout=TIMEOUT_S)
                assert (await queue.client.get(number - 1)).refund.refund_code == "R-1"
                if number == 2:
                    await queue.stop(await queue.leader())
        finally:
            postgres.resume()
        await queue.client.all_recorded()
    assert postgres.sql("SELECT refund->>'refund_code' FROM order_records ORDER BY order_id") == ["R-1", "R-1", None]


# This test runs only on Raft, because eviction does not depend on the consensus engine.
@pytest.mark.parametrize("queue_on", ["raft"], indirect=True)
async def test_old_orders_are_evicted_on_every_node_and_served_from_postgresql(
    queue_on: QueueOn, postgres: PostgresServer
) -> None:
    async with queue_on(postgres.dsn, keys_remembered_s=0.2) as queue:
        await queue.client.enqueue(1, 3)
        await queue.client.complete(approved(1))
        completed = await queue.client.get(1)
        await queue.client.all_recorded()
        later = itertools.count(2)

        async def is_evicted() -> bool:
            # Complete another order, because only a completion makes the leader look for old orders to evict.
            number = next(later)
            await queue.client.enqueue(number)
            await queue.client.complete(approved(number))
            return all(node.machine.is_evicted(order_id(1)) for node in queue.nodes.values())

        await eventually_async(is_evicted, "every node has evicted the order", TIMEOUT_S)
        assert await queue.client.get(1) == await queue.client.enqueue(1, 3) == completed
        assert await queue.client.poll() == []
        postgres.stop()
        try:
            # Call the leader directly, because a cluster client would retry on every node until it times out.
            async with stub_at(queue.address(await queue.leader())) as stub:
                with pytest.raises(Unavailable, match="was evicted"):
                    await stub.GetOrder(pb.GetOrderRequest(order_id=order_id(1)), timeout=TIMEOUT_S)
            assert (await queue.client.enqueue(next(later))).state == pb.OrderRecord.STATE_PENDING
        finally:
            postgres.start()


def _has_completed(node: QueueNode, count: int) -> bool:
    return node.machine.completed_count == count


@contextlib.asynccontextmanager
async def stub_at(address: str) -> AsyncIterator[OrderQueueServiceStub]:
    """A stub that talks to one node and does not follow redirects."""
    channel = Channel(address)
    yield OrderQueueServiceStub(channel)
    await channel.close()


async def _health_becomes(status: int, address: str) -> None:
    channel = Channel(address)
    stub = health_pb2_grpc.HealthStub(channel)

    async def is_so() -> bool:
        response = await stub.Check(health_pb2.HealthCheckRequest(), timeout=5)
        return bool(response.status == status)

    await eventually_async(is_so, f"the health status is {status}", TIMEOUT_S)
    await channel.close()
