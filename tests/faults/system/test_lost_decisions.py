"""The executors lose a commit that only one participant has applied. Nobody may then abort that order."""

import asyncio
import contextlib

import pytest

from tests.faults.system import faults
from tests.faults.system.customers import Order
from tests.faults.system.guarantees import check_guarantees
from tests.faults.system.operations import LOST_STORE
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.test_executors import EARLY_INQUIRIES, HoldingTrap
from tests.faults.system.world.system import EXECUTORS, PAYMENT, QUEUE, Setup
from tests.support.order_executor.crash_points import CrashPoint
from utils.clocks import history
from utils.pb.stuck_order_pb2 import CancelOrderRequest
from utils.pb.stuck_order_pb2_grpc import PendingOrderServiceStub
from utils.pb.witness_pb2 import AcceptStoreLossRequest
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.errors import FailedPrecondition, ServiceError


async def lose_a_commit(shop: SimulatedShop, trap: HoldingTrap, *, keeps_old_copy: bool) -> Order:
    """Returns while the executors restart. An old copy has every earlier sale, and so looks complete."""
    shop.events.expected_alarms.add(LOST_STORE)
    await asyncio.sleep(1)
    executors = shop.clusters[EXECUTORS]
    images = {node: node.disk.image() for node in executors}
    order = shop.customers.new_order({"plenty": 1})
    shop.customers.add_visitor_with(order)
    await trap.catch()
    with faults.together(map(faults.dead, executors)):
        for node in executors:
            if keeps_old_copy:
                node.disk.restore(images[node])
            else:
                node.disk.delete()
    return order


async def try_to_cancel(shop: SimulatedShop, order: Order) -> None:
    async with shop.stub(PendingOrderServiceStub, QUEUE) as queue:
        with contextlib.suppress(ServiceError):
            await queue.CancelOrder(CancelOrderRequest(order_id=order.order_id, operator="owner"), timeout=6)


async def accept_the_loss(shop: SimulatedShop) -> None:
    async with shop.stub(CrossCheckServiceStub, QUEUE) as queue:
        await queue.AcceptStoreLoss(AcceptStoreLossRequest(stores=[EXECUTORS]), timeout=10)


async def expect_approval_after_accepting(shop: SimulatedShop, order: Order) -> None:
    assert f"--accept-loss {EXECUTORS}" in await shop.status()
    await accept_the_loss(shop)
    await shop.until(lambda: order.outcome, "the order completes")
    assert order.is_approved
    await check_guarantees(shop)


@pytest.mark.parametrize(
    ("told", "keeps_old_copy"),
    [
        (history.PAYMENT, False),
        (history.PAYMENT, True),
        pytest.param(history.DATABASE, True, marks=pytest.mark.slow),
    ],
)
def test_neither_a_cancellation_nor_an_inquiry_aborts_a_lost_commit(
    told: str, keeps_old_copy: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    trap = HoldingTrap(CrashPoint.ONE_TOLD, told, monkeypatch)

    async def scenario(shop: SimulatedShop) -> None:
        order = await lose_a_commit(shop, trap, keeps_old_copy=keeps_old_copy)
        await try_to_cancel(shop, order)
        await expect_approval_after_accepting(shop, order)

    simulate(scenario, Setup(environment=EARLY_INQUIRIES))


@pytest.mark.slow
def test_an_empty_log_presumes_no_abort_while_the_queue_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    trap = HoldingTrap(CrashPoint.ONE_TOLD, history.PAYMENT, monkeypatch)

    async def scenario(shop: SimulatedShop) -> None:
        order = await lose_a_commit(shop, trap, keeps_old_copy=False)
        with faults.together(map(faults.dead, shop.clusters[QUEUE])):
            await asyncio.sleep(4)
            # A leader presumes an abort only for the attempts of an earlier epoch.
            shop.leader(EXECUTORS).kill()
            await asyncio.sleep(10)
        await asyncio.sleep(5)
        await expect_approval_after_accepting(shop, order)

    simulate(scenario, Setup(environment=EARLY_INQUIRIES))


@pytest.mark.slow
def test_the_loss_is_not_accepted_while_payment_cannot_tell_what_it_has_charged(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    trap = HoldingTrap(CrashPoint.ONE_TOLD, history.PAYMENT, monkeypatch)

    async def scenario(shop: SimulatedShop) -> None:
        order = await lose_a_commit(shop, trap, keeps_old_copy=False)
        with faults.together(map(faults.dead, shop.clusters[PAYMENT])):
            await asyncio.sleep(5)
            with pytest.raises(FailedPrecondition, match="payment"):
                await accept_the_loss(shop)
        await asyncio.sleep(3)
        await expect_approval_after_accepting(shop, order)

    simulate(scenario)
