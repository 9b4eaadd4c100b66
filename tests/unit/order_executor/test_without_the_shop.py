"""An executor without the shop sells against the simulated bank, and approves no order that has a bill."""

from pathlib import Path
from unittest import mock

import pytest

from order_executor.config import ExecutorConfig
from order_executor.extension import Extension
from order_executor.node import ExecutorNode
from order_executor.stuck_orders import StuckOrderServicer, remedy
from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import World, order_id, queued_order
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import Context
from tests.support.waiting import eventually_async
from tests.unit.order_executor.environment import ENVIRONMENT
from utils.config import from_environment
from utils.domain.order_result import OrderState
from utils.domain.reasons import CANCELLED
from utils.extensions import SHOP_IS_MISSING
from utils.pb.stuck_order_pb2 import RejectOrderRequest

BILLED = words.order_id(1)


def world_with_a_bill() -> World:
    billed = words.billed(1)
    world = World({"Book A": 10, billed.items[0].book_key: 10})
    world.queue.put(billed, queued_order(2))
    return world


async def test_an_order_with_a_bill_is_set_aside_with_its_cause_while_the_others_sell() -> None:
    world = world_with_a_bill()
    setup = Setup(world, extension=Extension())
    async with setup.running():
        await eventually_async(lambda: world.queue.handed_out.count(BILLED) > 10, "the order is tried again", 60)
        leading = setup.executor.leading
        assert leading is not None
        (problem,) = leading.failing.report(lambda waiting: remedy(leading, waiting))
    assert SHOP_IS_MISSING in problem
    assert f"bookstore orders cancel {BILLED}" in problem
    assert {key: result.approved for key, result in world.queue.results.items()} == {order_id(2): True}
    asked = {message.attempt.order_id for message in (*world.database.received, *world.payment.received)}
    assert asked == {order_id(2)}


async def test_the_order_is_approved_once_an_executor_with_the_shop_leads() -> None:
    world = world_with_a_bill()
    alone = Setup(world, extension=Extension())
    async with alone.running():
        await eventually_async(lambda: order_id(2) in world.queue.results, "the other order completes")
    with_shop = Setup(world, term=2, decisions=alone.decisions)
    async with with_shop.running():
        await with_shop.all_complete()
    assert world.queue.records[BILLED].state is OrderState.APPROVED


async def test_the_owner_can_cancel_the_order() -> None:
    world = world_with_a_bill()
    setup = Setup(world, extension=Extension())
    async with setup.running():
        await eventually_async(lambda: order_id(2) in world.queue.results, "the other order completes")
        (pending,) = world.queue.machine.queue.snapshot()
        request = RejectOrderRequest(order_id=BILLED, position=pending.position)
        await StuckOrderServicer(setup.election, setup.executor).RejectOrder(request, Context())
        await setup.all_complete()
    assert world.queue.results[BILLED].reasons == (CANCELLED,)


async def test_a_node_asks_its_extension_about_each_order(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    world = world_with_a_bill()
    monkeypatch.setattr("order_executor.node._Extension", Extension)
    monkeypatch.setattr("order_executor.node.ClusterChannel", mock.Mock(return_value=world.queue))
    # A gRPC server that is never run keeps its port, and prints an error when Python exits.
    monkeypatch.setattr("order_executor.node.RpcServer", mock.Mock())
    monkeypatch.setattr("order_executor.node.Links", mock.Mock())
    environment = ENVIRONMENT | {"DATA_DIR": str(tmp_path), "RAFT_RECOVERY": "off"}
    leader = ExecutorNode(from_environment(ExecutorConfig, environment)).executor._new_epoch(1)
    claimed = await leader._dequeue()
    assert [one.order.order_id for one in claimed.orders] == [order_id(2)]
    assert SHOP_IS_MISSING in claimed.unusable[BILLED].message
    assert leader._background == ()
