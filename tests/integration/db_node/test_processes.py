"""The database as it is deployed, in three processes, with crashes of the primary."""

import asyncio
import contextlib
import os
from functools import partial
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from tests.integration.db_node.database_cluster import NODE_IDS, TIMEOUT_S, coordinator, database_processes, read_at
from tests.integration.verification.processes import is_serving
from tests.support.payment.payment_process import executor_double
from tests.support.processes import start_module
from tests.support.two_phase_commit.builders import attempt, commit, transaction
from tests.support.waiting import eventually_async
from utils.catalogue import load_catalogue
from utils.db_client.client import DatabaseClient
from utils.pb.database_pb2 import GetDatabaseStatusResponse
from utils.rpc.errors import DeadlineExceeded, Unavailable
from utils.two_phase_commit.messages import ResolutionKind, VoteKind


@pytest.mark.slow
async def test_a_reservation_survives_a_primary_crash_after_prepare(tmp_path: Path) -> None:
    async with database_processes(tmp_path) as processes, coordinator(*processes.addresses) as executor:
        client = DatabaseClient(processes.addresses)
        await processes.until(lambda status: status.is_primary and status.keys)
        votes = await executor.prepare(transaction(attempt(order=1), ("Book F", 1)))
        assert [vote.kind for vote in votes] == [VoteKind.COMMIT]
        killed = await processes.primary()
        await processes.kill(killed)
        # The only copy of Book F is still reserved on the new primary.
        (busy,) = await executor.prepare(transaction(attempt(order=2), ("Book F", 1)))
        assert busy.kind is VoteKind.BUSY
        assert (await client.read("stock:Book F", timeout_s=TIMEOUT_S)).reserved == 1
        assert (await executor.decide(commit(attempt(order=1))))[0].done
        # Restart the other two nodes as well, to show that the commit is durable.
        await processes.start(killed)
        for node_id in NODE_IDS:
            if node_id != killed:
                await processes.kill(node_id)
                await processes.start(node_id)
        (again,) = await executor.prepare(transaction(attempt(2, order=1), ("Book F", 1)))
        assert (again.kind, again.other_attempt) == (VoteKind.ALREADY_COMMITTED, attempt(order=1))
        entry = await client.read("stock:Book F", timeout_s=TIMEOUT_S)
        assert (entry.value, entry.reserved, entry.version) == (0, 0, 2)
        await client.close()


@pytest.mark.slow
async def test_a_new_primary_resolves_in_doubt_attempts_by_asking_the_executors(tmp_path: Path) -> None:
    async with (
        executor_double() as (executor, address),
        database_processes(tmp_path, executors=address, in_doubt_s=0.3) as processes,
        coordinator(*processes.addresses) as speaker,
    ):
        await processes.until(lambda status: status.is_primary and status.keys)
        executor.known = {
            attempt(order=1): ResolutionKind.COMMITTED,
            attempt(order=2): ResolutionKind.ABORTED,
        }
        votes = await speaker.prepare(*(transaction(attempt(order=order), ("Book E", 2)) for order in (1, 2, 3)))
        assert {vote.kind for vote in votes} == {VoteKind.COMMIT}
        await processes.kill(await processes.primary())
        status = await processes.until(
            lambda status: status.is_primary and len(status.reservations) == 1,
        )
        assert [reservation.order_id for reservation in status.reservations] == [attempt(order=3).order_id]
        client = DatabaseClient(processes.addresses)
        entry = await client.read("stock:Book E", timeout_s=TIMEOUT_S)
        assert (entry.value, entry.reserved) == (8, 2)
        await client.close()


@pytest.mark.slow
async def test_the_catalogue_is_seeded_and_stale_reads_report_their_staleness(tmp_path: Path) -> None:
    books = load_catalogue()
    async with database_processes(tmp_path) as processes:
        client = DatabaseClient(processes.addresses)
        for node_id in NODE_IDS:
            await processes.until(partial(_is_fresh, node_id))
        for _ in NODE_IDS:
            prices = await client.read_all_stale("price:", timeout_s=TIMEOUT_S)
            assert {entry.key: entry.value for entry in prices.entries} == {
                f"price:{book.title}": book.price_cents for book in books
            }
            assert prices.stale_ms is not None
            assert prices.stale_ms < 10_000
        await client.write("stock:Book A", 7, timeout_s=TIMEOUT_S)
        # Without a quorum, stale reads still succeed, but their staleness grows.
        primary = await processes.primary()
        survivor = next(node_id for node_id in NODE_IDS if node_id != primary)
        for node_id in NODE_IDS:
            if node_id != survivor:
                await processes.kill(node_id)
        await processes.until(lambda status: status.stale_ms >= 3_000)
        assert ((await client.read_stale("price:Book A", timeout_s=TIMEOUT_S)).stale_ms or 0) >= 3_000
        # DeadlineExceeded is raised if the timeout expires in the middle of an attempt.
        with pytest.raises((Unavailable, DeadlineExceeded)):
            await client.read("price:Book A", timeout_s=1)
        for node_id in NODE_IDS:
            if node_id != survivor:
                await processes.start(node_id)
        # Seeding after a restart does not overwrite existing stock.
        assert (await client.read("stock:Book A", timeout_s=TIMEOUT_S)).value == 7
        await client.close()


@pytest.mark.parametrize("count", [1, 3])
async def test_nodes_form_a_cluster_from_the_five_db_variables_and_keep_their_data_where_they_say(
    tmp_path: Path, count: int
) -> None:
    ports = dict(zip(NODE_IDS, reserve_ports(count), strict=False))
    peers = {node_id: f"127.0.0.1:{port}" for node_id, port in ports.items()}
    # These only keep the test out of the user's own home directory.
    contained = {"HOME": str(tmp_path), "PATH": os.environ["PATH"]}
    for version in (1, 2):
        nodes = []
        try:
            for node_id, port in ports.items():
                five = {
                    "DB_NODE_ID": node_id,
                    "DB_PORT": str(port),
                    "DB_ROLE": "PRIMARY" if node_id == NODE_IDS[0] else "REPLICA",
                    "DB_PEERS": ",".join(map("=".join, peers.items())),
                    "DB_NODE_COUNT": str(count),
                }
                nodes.append(await start_module("db_node", five | contained, log=tmp_path / f"{node_id}.log"))
            for address in peers.values():
                await eventually_async(partial(is_serving, address), f"{address} serves")
            async with contextlib.aclosing(DatabaseClient(list(peers.values()))) as client:
                assert await client.write("visits", 10 * version, timeout_s=4 * TIMEOUT_S) == version
            assert [await read_at(address, "visits") for address in peers.values()] == [10 * version] * count
        finally:
            for node in nodes:
                node.terminate()
            statuses = [await node.wait() for node in nodes]
        assert statuses == [0] * count
    [data] = await asyncio.to_thread(lambda: list(tmp_path.glob("**/bookstore-db")))
    for node_id, port in ports.items():
        directory = data / f"{node_id}-{port}"
        assert (directory / "raft").is_dir()
        assert str(directory) in (tmp_path / f"{node_id}.log").read_text()


def _is_fresh(node_id: str, status: GetDatabaseStatusResponse) -> bool:
    return status.node_id == node_id and status.HasField("stale_ms") and status.keys > 0
