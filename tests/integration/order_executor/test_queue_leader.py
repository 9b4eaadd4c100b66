"""Kills the queue's leader while the executor does not yet know whether its decision was committed.

Both the executor and the queue are real.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import World
from tests.support.order_queue.queue_cluster import TIMEOUT_S, QueueProcesses, queue_processes
from tests.support.order_queue.words import order_id
from tests.support.waiting import eventually_async
from utils.pb import order_queue_pb2 as pb
from utils.rpc.cluster import ClusterChannel
from utils.two_phase_commit.messages import Attempt, Transaction

pytestmark = pytest.mark.slow


@contextlib.asynccontextmanager
async def executor_at(queue: QueueProcesses, world: World) -> AsyncIterator[Setup]:
    """Runs an executor whose proposals stay unresolved until the test commits them."""
    channel = ClusterChannel(tuple(queue.addresses.values()))
    setup = Setup(world, channel=channel)
    setup.node.fates.extend(["late"] * 1_000)
    async with setup.running():
        yield setup
    await channel.close()


@pytest.mark.parametrize("declined", [frozenset(), frozenset({order_id(1)})], ids=["COMMIT", "REJECT"])
async def test_the_same_executor_polls_the_next_leader_and_does_not_take_the_order_again(
    declined: frozenset[str], tmp_path: Path
) -> None:
    world = World()
    world.ledger.declined = declined
    async with queue_processes(tmp_path) as queue:
        await queue.client.enqueue(1)
        async with executor_at(queue, world) as setup:
            await eventually_async(lambda: setup.node.commands, "a decision is proposed", TIMEOUT_S)
            await queue.kill(await queue.leader())
            await queue.client.enqueue(2)
            # The queue's new leader learns that the first order is in flight, so it dispatches only the second.
            await eventually_async(
                lambda: any(asked.order_id == order_id(2) for asked in attempts(world)),
                "the second order is prepared",
                TIMEOUT_S,
            )
            assert (await queue.client.get(1)).state == pb.OrderRecord.STATE_PENDING
            setup.node.fates.clear()
            setup.node.commit_late()
            completed = await asyncio.gather(*(queue.client.get(number, 20_000) for number in (1, 2)))
    first = pb.OrderRecord.STATE_REJECTED if declined else pb.OrderRecord.STATE_APPROVED
    assert [record.state for record in completed] == [first, pb.OrderRecord.STATE_APPROVED]
    assert [asked for asked in attempts(world) if asked.order_id == order_id(1)] == [Attempt(order_id(1), 1, 1)]
    assert world.ledger.captured.keys() == {order_id(1), order_id(2)} - declined


def attempts(world: World) -> list[Attempt]:
    return [message.attempt for message in world.payment.received if isinstance(message, Transaction)]
