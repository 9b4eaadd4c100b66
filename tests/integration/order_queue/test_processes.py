"""Queue processes that crash or are shut down gracefully."""

import asyncio
import shutil
from pathlib import Path

import psycopg

from tests.support.order_queue.harness import approved
from tests.support.order_queue.queue_cluster import TIMEOUT_S, WAIT_MS, QueueProcesses, queue_processes
from tests.support.order_queue.words import number_of
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from utils.extensions import SHOP_IS_MISSING
from utils.pb import order_queue_pb2 as pb
from utils.raft.io.failure import FORMAT_TOO_NEW
from utils.source import ROOT


async def test_a_leader_crash_loses_no_accepted_order(tmp_path: Path, postgres: PostgresServer) -> None:
    """Kills the leader while orders are being enqueued, and later kills all nodes while orders are being executed."""
    async with queue_processes(tmp_path, postgres.dsn) as queue:
        leader = await queue.leader()
        quantities = {number: number * 7 % 13 + 1 for number in range(1, 121)}
        positions: dict[int, int] = {}
        some_accepted = asyncio.Event()
        numbers = iter(quantities)

        async def enqueue_one_after_the_other() -> None:
            for number in numbers:
                positions[number] = (await queue.client.enqueue(number, quantities[number])).position
                if len(positions) == 20:
                    some_accepted.set()

        clients = [asyncio.create_task(enqueue_one_after_the_other()) for _ in range(16)]
        await some_accepted.wait()
        await queue.kill(leader)
        assert len(positions) < len(quantities), "no order was in flight: this run proves nothing"
        await asyncio.gather(*clients)
        assert len(set(positions.values())) == len(quantities)

        first = await queue.client.poll(max_orders=50)
        await queue.client.complete(*(approved(number) for number in first[:25]))
        await queue.start(leader)
        for node_id in queue.node_ids:
            await queue.kill(node_id)
        for node_id in queue.node_ids:
            await queue.start(node_id)

        # All queue nodes have now restarted. The executor still holds 25 of the 50 orders that it dequeued.
        # A new leader that still replays its log responds with no orders, so poll again, as an executor does.
        rest = await eventually_async(lambda: queue.client.poll(*first[25:]), "the new leader hands out orders")
        assert first + rest == sorted(quantities, key=lambda number: (-quantities[number], positions[number]))
        assert {(await queue.client.get(number)).state for number in first[:25]} == {pb.OrderRecord.STATE_APPROVED}
        stats = await queue.client.stats()
        assert (stats.waiting, stats.claimed, stats.completed) == (0, 95, 25)
        await queue.client.all_recorded()
        with psycopg.connect(postgres.dsn) as connection:
            rows = connection.execute("SELECT order_id FROM order_records WHERE state = 'approved'").fetchall()
        assert sorted(number_of(row[0]) for row in rows) == sorted(first[:25])

        # On a graceful shutdown, the leader redirects the waiting poll and exits cleanly.
        waiting = asyncio.create_task(queue.client.poll(*first[25:], *rest, wait_ms=WAIT_MS))
        leader = await queue.leader()
        assert await queue.stop(leader) == 0
        assert "Traceback" not in queue.log(leader)
        await queue.client.enqueue(121)
        assert await waiting == [121]


async def test_a_node_without_the_shop_refuses_peers_that_have_it_and_loses_nothing(tmp_path: Path) -> None:
    async with queue_processes(tmp_path, "") as queue:
        await queue.client.enqueue(1)
        leader = await queue.leader()
        stranger = next(node_id for node_id in queue.node_ids if node_id != leader)
        await queue.kill(stranger)
        # The node returns without its data, so all that it reads comes from its peers.
        shutil.rmtree(tmp_path / stranger)
        for package in ("order_queue", "utils", "bookstore"):
            shutil.copytree(ROOT / package, tmp_path / "code" / package, ignore=shutil.ignore_patterns("shop"))
        await queue.start(stranger, tmp_path / "code")
        assert await asyncio.wait_for(queue.processes[stranger].wait(), TIMEOUT_S) == FORMAT_TOO_NEW
        assert SHOP_IS_MISSING in queue.log(stranger)
        await queue.client.enqueue(2)

        await queue.start(stranger)
        await eventually_async(lambda: _has_caught_up(queue, stranger), "the node with the shop has caught up")
        assert await queue.client.poll() == [1, 2]


async def _has_caught_up(queue: QueueProcesses, node_id: str) -> bool:
    committed = (await queue.leader_status()).commit_index
    status = await queue.status(node_id)
    return status is not None and status.last_applied >= committed
