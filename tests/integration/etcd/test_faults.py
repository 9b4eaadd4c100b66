"""Faults specific to the etcd engine: crashed or paused members, lost responses, and late writes of old leaders.

All tests share one cluster. Each test leaves it healthy, and writes its own distinct commands.
"""

import asyncio
import contextlib
import itertools
from collections.abc import AsyncGenerator, AsyncIterator

import httpx
import pytest
import pytest_asyncio

from tests.support.etcd import needs_etcd
from tests.support.etcd_cluster import EtcdCluster, etcd_cluster
from tests.support.journal import Journal
from tests.support.waiting import eventually_async
from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdRefusedError, EtcdUnavailableError
from utils.etcd.layout import EtcdLeader, Layout, View
from utils.raft.errors import NotLeaderError, RaftError

pytestmark = [needs_etcd, pytest.mark.asyncio(loop_scope="module")]

TIMEOUT_S = 30.0


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def nodes(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[EtcdCluster[Journal]]:
    async with etcd_cluster(tmp_path_factory.mktemp("etcd"), Journal, snapshot_entries=50) as running:
        yield running


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def direct_client(nodes: EtcdCluster[Journal]) -> AsyncIterator[EtcdClient]:
    """A client that talks to etcd directly, bypassing the nodes."""
    client = EtcdClient(tuple(nodes.etcd.endpoints.values()))
    yield client
    await client.close()


def layout_of(nodes: EtcdCluster[Journal]) -> Layout:
    return Layout(next(iter(nodes.configs.values())).cluster_id)


async def record(nodes: EtcdCluster[Journal], command: bytes) -> int:
    """Retries the proposal until it is committed, and returns its log index."""
    async with asyncio.timeout(TIMEOUT_S):
        while True:
            leader = await nodes.leader()
            with contextlib.suppress(RaftError):
                index, _ = await leader.node.propose(command, timeout_s=10)
                return int(index)


async def all_hold(nodes: EtcdCluster[Journal], commands: set[bytes]) -> list[bytes]:
    """Asserts that all nodes have the same log, which contains `commands`. Returns the log, including duplicates."""
    leader = await nodes.leader()
    await nodes.applied(leader.node.status.last_applied)
    assert set(leader.machine.commands) >= commands
    assert all(member.machine.commands == leader.machine.commands for member in nodes.members.values())
    return leader.machine.commands


async def test_an_append_whose_response_is_lost_succeeds_exactly_once(nodes: EtcdCluster[Journal]) -> None:
    index = await record(nodes, b"before the loss") + 1
    leader = await nodes.leader()
    follower = next(member for member in nodes.members.values() if member is not leader)
    nodes.links(leader).lose_answers()
    proposal = asyncio.create_task(leader.node.propose(b"once", timeout_s=TIMEOUT_S))
    await follower.applied(index)
    assert follower.machine.commands[-1] == b"once"
    assert not proposal.done()
    nodes.links(leader).heal()
    assert (await proposal)[0] == index
    assert (await all_hold(nodes, {b"once"})).count(b"once") == 1


async def test_writes_continue_without_an_etcd_follower(nodes: EtcdCluster[Journal]) -> None:
    etcd_leader = await nodes.etcd.leader()
    killed, silent = (name for name in nodes.etcd.endpoints if name != etcd_leader)
    await nodes.etcd.kill(killed)
    await record(nodes, b"without the killed")
    await nodes.etcd.start(killed)
    await nodes.etcd.healthy(killed)
    nodes.etcd.pause(silent)
    await record(nodes, b"without the silent")
    nodes.etcd.resume(silent)
    await nodes.etcd.healthy(silent)
    await all_hold(nodes, {b"without the killed", b"without the silent"})


async def test_writes_continue_after_etcd_elects_another_leader(nodes: EtcdCluster[Journal]) -> None:
    etcd_leader = await nodes.etcd.leader()
    writers = [asyncio.create_task(record(nodes, b"early %d" % number)) for number in range(20)]
    await asyncio.wait(writers, return_when=asyncio.FIRST_COMPLETED)
    nodes.etcd.pause(etcd_leader)
    writers += [asyncio.create_task(record(nodes, b"late %d" % number)) for number in range(20)]
    await asyncio.gather(*writers)
    nodes.etcd.resume(etcd_leader)
    await nodes.etcd.healthy(etcd_leader)
    await all_hold(nodes, {b"%b %d" % (when, number) for when in (b"early", b"late") for number in range(20)})


async def test_nothing_is_committed_and_no_node_is_ready_until_etcd_regains_its_quorum(
    nodes: EtcdCluster[Journal],
) -> None:
    leader = await nodes.leader()
    [first, second, _] = nodes.etcd.endpoints
    for name in (first, second):
        nodes.etcd.pause(name)
    with pytest.raises(RaftError):
        await leader.node.propose(b"perhaps", timeout_s=TIMEOUT_S)
    for member in nodes.members.values():
        await member.until(lambda member=member: member.node.status.leader_id is None)
    for name in (first, second):
        nodes.etcd.resume(name)
    await record(nodes, b"with a majority")
    await all_hold(nodes, {b"with a majority"})


async def test_writes_wait_while_etcd_is_full_and_resume_when_an_operator_frees_space(
    nodes: EtcdCluster[Journal], direct_client: EtcdClient
) -> None:
    """The operator follows the steps in docs/operate/etcd.md."""
    leader = await nodes.leader()
    members = [f"http://{endpoint}/v3" for endpoint in nodes.etcd.endpoints.values()]
    async with httpx.AsyncClient(trust_env=False, timeout=TIMEOUT_S) as operator:

        async def order(url: str, **request: object) -> None:
            (await operator.post(url, json=request)).raise_for_status()

        await order(f"{members[0]}/maintenance/alarm", action="ACTIVATE", alarm="NOSPACE")
        with pytest.raises(EtcdRefusedError, match="space exceeded"):
            await direct_client.grant_lease(60, timeout_s=TIMEOUT_S)
        waiting = asyncio.create_task(record(nodes, b"for want of space"))
        view = layout_of(nodes).view(await direct_client.txn(layout_of(nodes).look(0), timeout_s=TIMEOUT_S))
        await order(f"{members[0]}/kv/compaction", revision=view.revision, physical=True)
        for member in members:
            await order(f"{member}/maintenance/defragment")
        assert not waiting.done()
        assert leader.node.status.leader_id == leader.config.node_id, "a lease needs no space"
        await order(f"{members[0]}/maintenance/alarm", action="DEACTIVATE", alarm="NOSPACE")
    await waiting
    await all_hold(nodes, {b"for want of space"})


async def test_a_deposed_leaders_late_writes_have_no_effect(
    nodes: EtcdCluster[Journal], direct_client: EtcdClient
) -> None:
    """Simulates a leader that was paused for a long time in the middle of sending a request."""
    index = await record(nodes, b"of the old leader")
    old = await nodes.leader()
    term = old.node.status.term
    layout = layout_of(nodes)
    late = layout.append(term, index + 1, (b"late",))
    await old.node.transfer_leadership(timeout_s=TIMEOUT_S)
    new = await nodes.leader()
    for request in (late, layout.append(term, index, (b"late",)), layout.write_chunk(term, index, 0, b"late")):
        assert not (await direct_client.txn(request, timeout_s=TIMEOUT_S)).succeeded
    view = layout.view(await direct_client.txn(late, timeout_s=TIMEOUT_S))
    assert (view.term, view.head) == (new.node.status.term, index)
    await record(nodes, b"of the new leader")
    assert b"late" not in await all_hold(nodes, {b"of the new leader"})


async def test_an_append_that_is_sent_twice_is_carried_out_once(
    nodes: EtcdCluster[Journal], direct_client: EtcdClient
) -> None:
    index = await record(nodes, b"twice")
    term = (await nodes.leader()).node.status.term
    same = layout_of(nodes).append(term, index, (b"twice",))
    assert not (await direct_client.txn(same, timeout_s=TIMEOUT_S)).succeeded
    assert (await all_hold(nodes, {b"twice"})).count(b"twice") == 1


async def test_the_log_in_etcd_stays_short(nodes: EtcdCluster[Journal], direct_client: EtcdClient) -> None:
    before = await record(nodes, b"before many")
    layout = layout_of(nodes)
    async with asyncio.timeout(TIMEOUT_S):
        for start in itertools.count(step=10):
            # Only a new command triggers a snapshot, so keep proposing.
            await asyncio.gather(*(record(nodes, b"%d" % number) for number in range(start, start + 10)))
            view = layout.view(await direct_client.txn(layout.look(0), timeout_s=TIMEOUT_S))
            snapshot_index = view.snapshot.last_included_index if view.snapshot else 0
            # Compaction deletes whole batches, so the log can be empty after it.
            if snapshot_index >= before + 200 and all(index > before + 150 for index, _ in view.entries):
                return


async def drain(changes: AsyncGenerator[None, None]) -> None:
    async for _ in changes:
        pass


async def test_a_watch_on_an_unresponsive_member_fails_and_can_restart_on_another(
    nodes: EtcdCluster[Journal],
) -> None:
    layout = layout_of(nodes)
    asked_first, *_ = nodes.etcd.endpoints
    client = EtcdClient(tuple(nodes.etcd.endpoints.values()))
    async with contextlib.aclosing(client.watch(layout.watch_start, layout.watch_end)) as changes:
        await anext(changes)
        nodes.etcd.pause(asked_first)
        waiting = asyncio.create_task(drain(changes))
        await client.txn(layout.look(0), timeout_s=TIMEOUT_S)
        with pytest.raises(EtcdUnavailableError):
            await asyncio.wait_for(waiting, TIMEOUT_S)
    async with contextlib.aclosing(client.watch(layout.watch_start, layout.watch_end)) as changes:
        await asyncio.wait_for(anext(changes), TIMEOUT_S)
    nodes.etcd.resume(asked_first)
    await nodes.etcd.healthy(asked_first)
    await client.close()


async def test_a_restarted_leader_does_not_wait_for_its_old_lease_to_expire(
    nodes: EtcdCluster[Journal], direct_client: EtcdClient
) -> None:
    """etcd still holds the leader key that this node wrote before its restart. The key's lease would last an hour."""
    for member in list(nodes.members.values()):
        await nodes.stop(member)
    layout, node_id = layout_of(nodes), next(iter(nodes.configs))
    lease = await direct_client.grant_lease(3_600, timeout_s=TIMEOUT_S)
    request = layout.campaign(EtcdLeader(node_id, nodes.configs[node_id].peers[node_id]), lease.ID)

    async def campaign() -> int | None:
        return layout.term_won(await direct_client.txn(request, timeout_s=TIMEOUT_S), lease.ID)

    # A stopped leader may have failed to revoke its lease, so its own key can stay until that lease expires.
    term = await eventually_async(campaign, "the stopped leader's key is gone", TIMEOUT_S)
    back = await nodes.start(node_id)
    await back.until(lambda: back.node.status.ready)
    assert back.node.status.term > term
    await back.node.propose(b"more", timeout_s=TIMEOUT_S)
    for other in nodes.configs.keys() - {node_id}:
        await nodes.start(other)


async def test_a_follower_that_reaches_etcd_but_lags_refuses_a_read(nodes: EtcdCluster[Journal]) -> None:
    leader = await nodes.leader()
    follower = next(member for member in nodes.members.values() if member is not leader)
    await follower.until(lambda: follower.node.status.leader_id is not None)
    replica, is_held, released = follower.node._replica, asyncio.Event(), asyncio.Event()
    look = replica.look

    async def held_look() -> View:
        is_held.set()
        await released.wait()
        return await look()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(replica, "look", held_look)
        try:
            await asyncio.wait_for(is_held.wait(), TIMEOUT_S)
            await record(nodes, b"not applied yet")
            with pytest.raises(NotLeaderError):
                await follower.node.read_barrier(timeout_s=TIMEOUT_S, allow_follower=True)
        finally:
            released.set()
