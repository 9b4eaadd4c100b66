"""No vote, decision or write that the primary has acknowledged is lost in a failover, with either consensus engine."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from db_node.database_machine import Seed, encode
from tests.integration.db_node.database_cluster import (
    TIMEOUT_S,
    DatabaseCluster,
    coordinator,
    database_cluster,
    read_at,
)
from tests.support.etcd import ENGINES
from tests.support.two_phase_commit.builders import abort, attempt, commit, transaction
from utils.db_client.client import DatabaseClient
from utils.pb import database_pb2 as pb
from utils.pb.database_pb2_grpc import DatabaseServiceStub
from utils.rpc.channel import Channel
from utils.rpc.errors import DeadlineExceeded, FailedPrecondition, InvalidArgument, NotFound, NotLeader, Unavailable
from utils.rpc.transport import open_channel
from utils.two_phase_commit.messages import VoteKind

SEED = encode(Seed({"stock:Book A": 10, "stock:Book B": 2, "price:Book A": 1_250}))


@pytest.fixture(params=ENGINES)
async def cluster(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[DatabaseCluster]:
    async with database_cluster(tmp_path, request.param) as running:
        yield running


async def seeded(cluster: DatabaseCluster) -> None:
    await (await cluster.leader()).node.propose(SEED, timeout_s=5)


async def test_a_vote_and_a_decision_are_on_every_node(cluster: DatabaseCluster) -> None:
    async with coordinator(*cluster.addresses) as executor:
        await seeded(cluster)
        votes = await executor.prepare(*(transaction(attempt(order=order), ("Book B", 1)) for order in (1, 2, 3)))
        assert [vote.kind for vote in votes] == [VoteKind.COMMIT, VoteKind.COMMIT, VoteKind.BUSY]
        done = await executor.decide(commit(attempt(order=1)), abort(attempt(order=2)), commit(attempt(order=9)))
        assert [response.done for response in done] == [True, True, False]
        index = (await cluster.leader()).node.status.last_applied
        await cluster.applied(index)
        snapshots = {member.machine.snapshot() for member in cluster.members.values()}
        assert len(snapshots) == 1
        for member in cluster.members.values():
            entry = member.machine.keyspace.get("stock:Book B")
            assert entry is not None
            assert (entry.value, entry.reserved, entry.version) == (1, 0, 2)


async def test_a_new_primary_knows_what_the_old_one_voted(cluster: DatabaseCluster) -> None:
    async with coordinator(*cluster.addresses) as executor:
        await seeded(cluster)
        first = await executor.prepare(transaction(attempt(order=1), ("Book B", 2)))
        await cluster.stop(await cluster.leader())
        assert await executor.prepare(transaction(attempt(order=1), ("Book B", 2))) == first
        (busy,) = await executor.prepare(transaction(attempt(order=2), ("Book B", 1)))
        assert busy.kind is VoteKind.BUSY
        assert (await executor.decide(commit(attempt(order=1))))[0].done
        (none_left,) = await executor.prepare(transaction(attempt(order=2), ("Book B", 1)))
        assert none_left.kind is VoteKind.ABORT


async def test_a_deposed_primary_neither_votes_nor_acknowledges(cluster: DatabaseCluster) -> None:
    await seeded(cluster)
    old = await cluster.leader()
    others = [member for member in cluster.members.values() if member is not old]
    async with coordinator(old.address) as deposed, coordinator(*(m.address for m in others)) as executor:
        (prepared,) = await deposed.prepare(transaction(attempt(order=1), ("Book B", 1)))
        assert prepared.kind is VoteKind.COMMIT
        cluster.partition([old], others)
        late = [
            asyncio.create_task(deposed.prepare(transaction(attempt(order=2), ("Book B", 1)), timeout_s=2)),
            asyncio.create_task(deposed.decide(commit(attempt(order=1)), timeout_s=2)),
        ]
        (newer,) = await executor.prepare(transaction(attempt(1, epoch=2, order=1), ("Book B", 1)))
        assert newer.kind is VoteKind.COMMIT
        for request in late:
            with pytest.raises((Unavailable, DeadlineExceeded)):
                await request
        cluster.heal()
        await executor.decide(commit(attempt(1, epoch=2, order=1)))
    leader = await cluster.leader()
    await leader.node.read_barrier(timeout_s=5)
    assert leader.machine.records.in_doubt == ()
    entry = leader.machine.keyspace.get("stock:Book B")
    assert entry is not None
    assert (entry.value, entry.reserved) == (1, 0)


async def test_the_client_finds_the_primary_and_a_linearizable_read_sees_the_last_write(
    cluster: DatabaseCluster,
) -> None:
    await seeded(cluster)
    client = DatabaseClient(cluster.addresses)
    assert await client.write("motd", "a", expected_version=0, timeout_s=10) == 1
    with pytest.raises(FailedPrecondition):
        await client.write("motd", "b", expected_version=0, timeout_s=10)
    await cluster.stop(await cluster.leader())
    assert await client.write("motd", "c", timeout_s=10) == 2
    entry = await client.read("motd", timeout_s=10)
    assert (entry.value, entry.version) == ("c", 2)
    assert await client.decrement_stock("Book A", 4, timeout_s=10) == 6
    with pytest.raises(InvalidArgument):
        await client.write("stock:Book A", "many", timeout_s=10)
    with pytest.raises(NotFound):
        await client.read("unheard of", timeout_s=10)
    await client.close()


async def test_decrements_apply_exactly_once_across_failovers(cluster: DatabaseCluster) -> None:
    await (await cluster.leader()).node.propose(encode(Seed({"stock:Book A": 1_000})), timeout_s=5)
    client = DatabaseClient(cluster.addresses)
    writes = [asyncio.create_task(client.decrement_stock("Book A", 1, timeout_s=20)) for _ in range(200)]
    await asyncio.wait(writes, return_when=asyncio.FIRST_COMPLETED)
    stopped = await cluster.leader()
    await cluster.stop(stopped)
    await cluster.start(stopped.config.node_id)
    left = await asyncio.gather(*writes)
    assert sorted(left) == list(range(800, 1_000)), "each write was carried out once"
    entry = await client.read("stock:Book A", timeout_s=10)
    assert (entry.value, entry.version) == (800, 201)
    await client.close()


async def test_a_partitioned_primary_serves_no_linearizable_read(cluster: DatabaseCluster) -> None:
    await seeded(cluster)
    old = await cluster.leader()
    cluster.partition([old], [member for member in cluster.members.values() if member is not old])
    client = DatabaseClient([old.address])
    with pytest.raises((Unavailable, DeadlineExceeded)):
        await client.read("stock:Book A", timeout_s=1)
    await client.close()


async def test_the_nodes_elect_a_primary_and_a_replica_redirects_a_write_to_it(cluster: DatabaseCluster) -> None:
    primary = await cluster.leader()
    write = pb.WriteRequest(key="motd", value=pb.Value(text="hello"))
    for member in cluster.members.values():
        await member.until(lambda member=member: member.node.status.leader_id is not None)
        async with contextlib.aclosing(Channel(member.address)) as channel:
            node = DatabaseServiceStub(channel)
            status = await node.GetStatus(pb.GetDatabaseStatusRequest(), timeout=TIMEOUT_S)
            assert (status.is_primary, status.primary_id) == (member is primary, primary.config.node_id)
            assert status.term == primary.node.status.term
            if member is primary:
                assert [(await node.Write(write, timeout=TIMEOUT_S)).version for _ in range(2)] == [1, 2]
            else:
                with pytest.raises(NotLeader) as redirect:
                    await node.Write(write, timeout=TIMEOUT_S)
                assert redirect.value.leader_address == primary.address


async def test_a_plain_grpc_client_calls_the_five_main_methods_without_request_ids(tmp_path: Path) -> None:
    async with database_cluster(tmp_path) as cluster, open_channel((await cluster.leader()).address) as channel:
        node = DatabaseServiceStub(channel)
        await node.Write(pb.WriteRequest(key="motd", value=pb.Value(text="hello")), timeout=TIMEOUT_S)
        await node.Write(pb.WriteRequest(key="stock:Dune", value=pb.Value(integer=5)), timeout=TIMEOUT_S)
        left = await node.DecrementStock(pb.DecrementStockRequest(book="Dune", quantity=2), timeout=TIMEOUT_S)
        stock = (await node.Read(pb.ReadRequest(key="stock:Dune"), timeout=TIMEOUT_S)).entry
        motd, listed = (await node.ReadAll(pb.ReadAllRequest(), timeout=TIMEOUT_S)).entries
        status = await node.GetStatus(pb.GetDatabaseStatusRequest(), timeout=TIMEOUT_S)
    assert (left.stock, stock.value.integer, stock.version) == (3, 3, 2)
    assert (motd.value.text, listed) == ("hello", stock)
    assert (status.is_primary, status.keys) == (True, 2)


async def test_every_node_serves_a_read_that_sees_the_last_write(cluster: DatabaseCluster) -> None:
    async with contextlib.aclosing(DatabaseClient(cluster.addresses)) as client:
        for value, address in enumerate(cluster.addresses * 3):
            await client.write("count", value, timeout_s=TIMEOUT_S)
            assert await read_at(address, "count") == value


async def test_a_partitioned_replica_never_returns_an_old_value(cluster: DatabaseCluster) -> None:
    await seeded(cluster)
    primary = await cluster.leader()
    replica = next(member for member in cluster.members.values() if member is not primary)
    assert await read_at(replica.address, "stock:Book A") == 10
    async with (
        contextlib.aclosing(DatabaseClient(cluster.addresses)) as client,
        contextlib.aclosing(Channel(replica.address)) as channel,
    ):
        node = DatabaseServiceStub(channel)
        cluster.partition([replica], [member for member in cluster.members.values() if member is not replica])
        await client.write("stock:Book A", 3, timeout_s=TIMEOUT_S)

        async def refuses_reads() -> None:
            with pytest.raises(NotLeader):
                await node.Read(pb.ReadRequest(key="stock:Book A"), timeout=TIMEOUT_S)
            with pytest.raises(NotLeader):
                await node.ReadAll(pb.ReadAllRequest(prefix="stock:"), timeout=TIMEOUT_S)

        # The replica refuses both before and after it has noticed the partition.
        await refuses_reads()
        await replica.until(lambda: replica.node.status.leader_id is None)
        await refuses_reads()
        stale = pb.ReadRequest(key="stock:Book A", consistency=pb.CONSISTENCY_STALE)
        assert (await node.Read(stale, timeout=TIMEOUT_S)).entry.value.integer == 10
        for _ in cluster.addresses:
            assert (await client.read("stock:Book A", timeout_s=TIMEOUT_S)).value == 3
    cluster.heal()
    assert await read_at(replica.address, "stock:Book A") == 3


async def test_concurrent_decrements_never_take_more_than_the_stock(cluster: DatabaseCluster) -> None:
    await seeded(cluster)
    async with contextlib.aclosing(DatabaseClient(cluster.addresses)) as client:
        decrements = (client.decrement_stock("Book A", 3, timeout_s=TIMEOUT_S) for _ in range(20))
        results = await asyncio.gather(*decrements, return_exceptions=True)
        assert sorted(result for result in results if not isinstance(result, FailedPrecondition)) == [1, 4, 7]
        assert (await client.read("stock:Book A", timeout_s=TIMEOUT_S)).value == 1


async def test_a_client_finds_a_book_that_was_just_written_whichever_node_it_calls_first(cluster: DatabaseCluster):
    addresses = list(cluster.addresses)
    for first in range(len(addresses)):
        async with contextlib.aclosing(DatabaseClient(addresses[first:] + addresses[:first])) as client:
            await (await cluster.leader()).node.propose(encode(Seed({f"price:Book {first}": 1})), timeout_s=TIMEOUT_S)
            found = await client.find_book_keys([f"book {first}"], "", timeout_s=TIMEOUT_S)
            assert list(found.book_keys) == [f"Book {first}"]
