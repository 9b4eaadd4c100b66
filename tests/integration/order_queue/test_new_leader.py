"""The steps that a queue node goes through when it becomes the leader."""

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from bookstore.launcher.ports import reserve_ports
from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.servicer import ShopQueueServicer
from order_queue import node as queue_node
from order_queue.config import QueueConfig
from order_queue.wakeups import WORK
from tests.support.fake_consensus import FakeConsensus
from tests.support.order_queue import words
from tests.support.order_queue.harness import WAIT_MS, Context
from utils.pb import order_queue_pb2 as pb
from utils.raft.state_machine import StateMachine


class _Consensus(FakeConsensus):
    def add_to(self, server: object) -> None:
        pass

    async def start(self) -> None:
        pass

    async def stop(self) -> None:
        pass


def _consensus(_engine: str, _config: QueueConfig, machine: StateMachine) -> _Consensus:
    return _Consensus(machine)


async def _all_have_run() -> None:
    """Yields to the event loop until every other task is blocked."""
    for _ in range(10):
        await asyncio.sleep(0)


async def test_a_poll_that_arrives_before_a_new_leader_is_ready_still_gets_orders(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(queue_node, "consensus_node", _consensus)
    (port,) = reserve_ports(1)
    peers = {"db-node1": f"127.0.0.1:{port}"}
    config = QueueConfig(node_id="db-node1", bind_host="127.0.0.1", port=port, peers=peers, data_dir=str(tmp_path))
    node = queue_node.QueueNode(config)
    consensus: Any = node.consensus
    consensus.lose_leadership()
    await node.start()
    await _all_have_run()
    servicer = ShopQueueServicer(
        ShopReplica(consensus, node.machine, node.claims, node.wakeups, words.BOUNDS, archive=None)
    )
    # The poll arrives before the node's background task learns that the node has become the leader.
    consensus.status = replace(consensus.status, term=9, leader_id="db-node1")
    request = pb.DequeueRequest(executor_id="order_executor_1", epoch=1, max_orders=3, wait_ms=WAIT_MS)
    poll = asyncio.create_task(servicer.Dequeue(request, Context()))
    await _all_have_run()
    assert WORK in node.wakeups._waiting
    consensus.announce()
    await _all_have_run()
    consensus.status = replace(consensus.status, ready=True)
    consensus.announce()
    consensus.apply(encode(words.enqueue(1)))
    node.wakeups.wake(WORK)
    assert [claimed.order.order_id for claimed in (await poll).orders] == [words.order_id(1)]
    await node.stop()
