"""Real executors transfer leadership while orders flow, by rotation, on shutdown and when the leader is removed."""

import asyncio
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from order_executor import leader_epoch
from order_executor.config import ExecutorConfig
from order_executor.node import ExecutorNode
from tests.integration.order_executor.neighbours import addresses, executor_environments, neighbours, resolve_in_doubt
from tests.integration.order_executor.nodes import executors, leader
from tests.integration.raft.commands import cluster_command
from tests.support.order_executor.world import World, order_id, queued_order
from tests.support.waiting import eventually_async
from utils.config import from_environment

ORDERS = 30


async def test_leadership_rotates_while_orders_flow(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    # A slow order postpones the rotation, and on a busy machine any order may be slow.
    monkeypatch.setattr(leader_epoch, "DRAIN_TIMEOUT_S", 30.0)
    world = World(declined=[3])
    world.queue.put(*(queued_order(number) for number in range(ORDERS)))
    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path), LEADERSHIP_ROTATION="every:1")
        async with executors(environments) as nodes:
            await eventually_async(lambda: world.queue.is_done, "all orders complete")
            await resolve_in_doubt(world, addresses(environments))
            assert all(not task.done() for task in nodes.values())
    world.assert_consistent()
    epochs = [result.epoch for result in world.queue.results.values()]
    assert len(epochs) == ORDERS
    assert epochs == sorted(epochs)
    # Each order has its own term, unless a transfer has timed out on a busy machine. Most transfers must succeed
    # without an election timeout.
    log = capsys.readouterr().out
    assert len(set(epochs)) >= ORDERS - log.count("leadership was not handed over")
    assert len(set(epochs)) > ORDERS // 2
    assert log.count("why='the leader hands over to it'") > ORDERS // 2


async def test_a_new_executor_discovers_its_peers_gets_the_log_and_votes_after_the_leader_is_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The command must not take a slow node for a dead one.
    monkeypatch.setattr("bookstore.cli.cluster._STATUS_TIMEOUT_S", 60.0)
    world = World()
    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path))
        [port] = reserve_ports(1)
        address, known = f"127.0.0.1:{port}", addresses(environments)
        # The new node is told only its own address, and that of one member.
        joining = environments["order_executor_1"] | {
            "NODE_ID": "order_executor_4",
            "PORT": str(port),
            "DATA_DIR": str(tmp_path / "order_executor_4"),
            "RAFT_PEERS": f"order_executor_4={address}",
            "RAFT_JOIN": known[0],
        }

        async def command(*arguments: str) -> None:
            status, output = await cluster_command(",".join(known), *arguments, cluster="order_executor")
            assert status == 0, output

        async with executors(environments) as nodes:
            world.queue.put(queued_order(1))
            await eventually_async(lambda: world.queue.is_done, "the first order completes")
            old = await eventually_async(lambda: leader(nodes), "one leads")
            async with executors({"order_executor_4": joining}) as joined:
                [new] = joined
                await command("add", "order_executor_4", address)
                await eventually_async(lambda: new.election.decisions.decision(order_id(1)), "it has the decision")
                await command("remove", old.election.status.node_id)
                # Two of the three voters remain, so there is a majority only with the new one.
                for node in (old, next(node for node in nodes if node is not old)):
                    nodes[node].cancel()
                    await asyncio.wait((nodes[node],))
                world.queue.put(queued_order(2))
                await eventually_async(lambda: world.queue.is_done, "the second order completes")
                await eventually_async(lambda: new.election.decisions.decision(order_id(2)), "it has that decision")
                await resolve_in_doubt(world, [*known, address])
    world.assert_consistent()
    assert world.queue.results[order_id(2)].epoch > world.queue.results[order_id(1)].epoch


async def test_a_leader_that_is_asked_to_stop_hands_over_without_a_timeout(tmp_path: Path) -> None:
    world = World()
    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path))
        nodes: dict[ExecutorNode, tuple[asyncio.Task[None], asyncio.Event]] = {}
        for environment in environments.values():
            node = ExecutorNode(from_environment(ExecutorConfig, environment))
            stopping = asyncio.Event()
            nodes[node] = (asyncio.create_task(node.run(stopping)), stopping)
        tasks = {node: task for node, (task, _) in nodes.items()}
        await eventually_async(lambda: leader(tasks) is not None, "one leads")
        first = leader(tasks)
        assert first is not None
        world.queue.put(*(queued_order(number) for number in range(ORDERS)))
        await eventually_async(lambda: len(world.queue.results) > 0, "orders flow")
        epoch = first.election.status.epoch
        nodes[first][1].set()
        await nodes[first][0]
        # The old leader sent heartbeats until it exited, so no follower timed out. The new epoch must therefore come
        # from a leadership transfer.
        assert first.election.status.epoch > epoch
        world.queue.put(*(queued_order(number) for number in range(ORDERS, 2 * ORDERS)))
        await eventually_async(lambda: world.queue.is_done, "all orders complete")
        await resolve_in_doubt(world, addresses(environments))
        for task, stopping in nodes.values():
            stopping.set()
            await task
    world.assert_consistent()
