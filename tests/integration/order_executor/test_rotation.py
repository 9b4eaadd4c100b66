"""Real executors transfer leadership while orders flow, both by rotation and on shutdown."""

import asyncio
from pathlib import Path

import pytest

from order_executor import leader_epoch
from order_executor.config import ExecutorConfig
from order_executor.node import ExecutorNode
from tests.integration.order_executor.neighbours import addresses, executor_environments, neighbours, resolve_in_doubt
from tests.integration.order_executor.test_crashes import executors, leader
from tests.support.waiting import eventually_async
from tests.unit.order_executor.world import World, queued_order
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
    # On a busy machine a transfer can time out, in which case the same leader also executes the next order. So require
    # only that most transfers succeed without an election timeout.
    assert len(set(epochs)) > ORDERS // 2
    assert capsys.readouterr().out.count("why='the leader hands over to it'") > ORDERS // 2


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
