"""One order that meets a bug, or a stuck participant, delays only itself. Its owner can see it, and end it.

The simulator fails any run in which a process exits.
"""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from order_executor.failing_steps import REPORTED_AFTER_S
from order_executor.retry_policy import POLL_WAIT_S
from order_executor.steps import FINISHED_DELAY_S
from order_queue.queue_core import QueueCore
from payment.payments import Payments
from tests.faults.system import added_participant, faults, seeds, states
from tests.faults.system.added_participant import NAME, AddedParticipant, Seats
from tests.faults.system.customers import STOCK
from tests.faults.system.failing_orders import BUGS, COPIES, Bug, fail_and_end, planted, reserved_copies
from tests.faults.system.guarantees import check_guarantees
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.system import DATABASE, EXECUTORS, PAYMENT, Setup
from utils.clocks.history import unpack
from utils.domain.order_number import order_number
from utils.pb.witness_pb2 import GetMarksRequest
from utils.pb.witness_pb2_grpc import WitnessServiceStub
from utils.rpc.containment import BUG_EVENT
from utils.rpc.errors import FailedPrecondition, Internal, ServiceError
from utils.two_phase_commit.io.journal import JournalledParticipant

_UNDECIDED = [name for name, bug in BUGS.items() if not (bug.is_after_commit or bug.blocks_cancellation)]
# Each case simulates a whole shop for seconds. So CI has only one bug in each service.
_IN_CI = ("executor/prepare", "database/hold", "payment/commit", "queue/dequeue")


def _case(name: str) -> object:
    return pytest.param(name, Setup(), marks=[pytest.mark.slow] * (name not in _IN_CI))


@pytest.mark.parametrize(
    ("name", "setup"),
    [
        *map(_case, BUGS),
        pytest.param("payment/hold", Setup(payment_nodes=3), marks=pytest.mark.slow),
        pytest.param("payment/commit", Setup(payment_nodes=3), marks=pytest.mark.slow),
    ],
    ids=lambda value: value if isinstance(value, str) else f"{value.payment_nodes} payment nodes",
)
def test_an_order_that_meets_a_bug_is_named_and_completes_after_the_fix(name: str, setup: Setup) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await fail_and_end(shop, BUGS[name], cancels=BUGS[name].is_after_commit)
        assert order.is_approved
        assert f"{BUGS[name].service} raised PlantedError" in str([event.fields for event in shop.events.all])
        await check_guarantees(shop)

    simulate(scenario, setup)


@pytest.mark.parametrize(
    ("name", "setup"),
    [*map(_case, _UNDECIDED), pytest.param("payment/hold", Setup(bully=True), marks=pytest.mark.slow)],
    ids=lambda value: value if isinstance(value, str) else "Bully" if value.bully else "Raft",
)
def test_the_owner_cancels_an_undecided_order_while_its_bug_stays(name: str, setup: Setup) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await fail_and_end(shop, BUGS[name], cancels=True)
        assert order.is_cancelled
        await check_guarantees(shop)

    simulate(scenario, setup)


@pytest.mark.parametrize(("function", "is_after_commit"), [("work", False), ("hold", False), ("commit", True)])
def test_a_bug_in_an_added_participant_fails_only_its_order(function: str, is_after_commit: bool) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        seats = AddedParticipant(shop)
        await seats.add()
        order = await fail_and_end(shop, Bug(NAME, Seats, function, is_after_commit), cancels=True)
        assert order.is_approved is is_after_commit
        await seats.check_seats()
        await check_guarantees(shop)

    simulate(scenario)


def test_an_order_that_meets_a_bug_in_the_queue_is_refused_and_orders_nothing() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = shop.customers.new_order({"plenty": COPIES})
        with planted(shop, Bug("order_queue", QueueCore, "_push"), order):
            with pytest.raises(Internal, match="order_queue raised PlantedError"):
                await shop.customers.submit(order, expected=(Internal,))
            assert not await shop.customers.is_stored(order)
            assert (await shop.customers.buy()).is_approved
        await check_guarantees(shop)

    simulate(scenario)


# Not in CI: it simulates a whole shop for seconds, for a rare condition.
@pytest.mark.slow
def test_hundreds_of_failing_orders_hold_nothing_and_do_not_slow_a_healthy_one(monkeypatch: pytest.MonkeyPatch) -> None:
    hold = Payments.hold

    def buggy(payments: Payments, attempt: Any, work: Any) -> Any:
        if work.amount_cents == 100 * COPIES:
            raise KeyError
        return hold(payments, attempt, work)

    async def usual_time_s(shop: SimulatedShop) -> float:
        total_s = 0.0
        for _ in range(10):
            order = await shop.customers.buy()
            total_s += shop.now_s - order.placed_at_s
            await asyncio.sleep(0.23)
        return total_s

    async def scenario(shop: SimulatedShop) -> None:
        shop.events.expected_alarms.add(BUG_EVENT)
        before_s = await usual_time_s(shop)
        with monkeypatch.context() as patch:
            patch.setattr(Payments, "hold", buggy)
            failing = [shop.customers.new_order({"plenty": COPIES}) for _ in range(200)]
            for order in failing:
                order.request.wait_ms = 0
            await asyncio.gather(*map(shop.customers.submit, failing))
            await asyncio.sleep(2)
            assert await usual_time_s(shop) <= 2 * before_s
            assert await reserved_copies(shop) <= COPIES, "only the order whose turn it is holds copies"
            tracebacks = [event.fields["order_id"] for event in shop.events.all if event.text == BUG_EVENT]
            assert sorted(tracebacks) == sorted(order.order_id for order in failing)
        async with shop.within(10, "all orders complete after the fix"):
            for order in failing:
                assert (await shop.customers.look_up(order, wait_ms=10_000)).confirmation_code

    simulate(scenario)


@pytest.mark.parametrize(
    ("name", "payment_nodes", "bully"),
    [
        ("database/commit", 3, False),
        pytest.param("database/hold", 3, True, marks=pytest.mark.slow),
        pytest.param("payment/commit", 1, True, marks=pytest.mark.slow),
        pytest.param("executor/read", 1, False, marks=pytest.mark.slow),
    ],
)
def test_a_stuck_order_with_the_last_copies_keeps_neither_orders_waiting_nor_their_records(
    name: str, payment_nodes: int, bully: bool
) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        stuck = shop.customers.new_order({"last": STOCK["last"]})
        with planted(shop, BUGS[name], stuck):
            shop.customers.add_visitor_with(stuck)
            await shop.events.next(BUG_EVENT, within_s=5)
            if BUGS[name].is_after_commit:
                async with shop.within(2, "the next buyer hears that the book is sold out"):
                    assert not (await shop.customers.buy({"last": 1})).is_approved
            for _ in range(4):
                await asyncio.gather(*(shop.customers.buy() for _ in range(4)))
                await asyncio.sleep(FINISHED_DELAY_S + POLL_WAIT_S)
            await shop.customers.buy()
            for cluster in (DATABASE, EXECUTORS):
                async with shop.stub(WitnessServiceStub, cluster) as store:
                    kept = (await store.GetMarks(GetMarksRequest(), timeout=5)).orders
                assert len(kept) <= 2, f"{cluster} keeps more than the stuck order and the latest one"
            assert stuck.outcome is None
            with faults.together(map(faults.dead, map(shop.leader, shop.clusters))):
                await asyncio.sleep(1)
        await check_guarantees(shop)
        assert stuck.is_approved

    constants = {"order_executor.leader_epoch.STUCK_POSITIONS": 4, "order_executor.leader_epoch.PUBLISH_POSITIONS": 1}
    setup = Setup(payment_nodes=payment_nodes, bully=bully, constants=constants, environment={"SNAPSHOT_ENTRIES": "10"})
    simulate(scenario, setup)


def test_the_owner_cancels_orders_while_payment_is_down_also_one_that_no_executor_has_taken() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        orders = [shop.customers.new_order({"plenty": 1}) for _ in range(2)]
        with faults.dead(shop.leader(PAYMENT)):
            for order in orders:
                shop.customers.add_visitor_with(order)
                await asyncio.sleep(1)
            assert await reserved_copies(shop) == 1
            taken, queued = [await shop.customers.wait_of(order) for order in orders]
            assert "waits for the vote of payment" in taken
            assert "waits in the queue" in queued
            async with shop.within(15, "both orders are cancelled"):
                for order in reversed(orders):
                    await shop.customers.cancel(order)
                await shop.customers.until_served()
            assert await reserved_copies(shop) == 0
        assert not any(order.is_approved for order in orders)
        await check_guarantees(shop)

    simulate(scenario, Setup(environment={"EXECUTOR_IN_FLIGHT_MAX": "1"}))


def test_an_order_for_which_a_participant_stays_busy_gives_up_its_place_and_can_be_cancelled() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        seats = AddedParticipant(shop)
        await seats.add()
        order = shop.customers.new_order({"plenty": 2})
        seats.behaviour.failing = frozenset([order.order_id])
        shop.customers.add_visitor_with(order)
        await asyncio.sleep(1)
        async with shop.within(10, "a later order gets the only place"):
            assert (await shop.customers.buy()).is_approved
        await asyncio.sleep(REPORTED_AFTER_S)
        assert "seats votes BUSY" in await shop.status()
        assert "seats votes BUSY" in await shop.customers.wait_of(order)
        await shop.customers.cancel(order)
        await check_guarantees(shop)
        assert not order.is_approved

    simulate(scenario, Setup(environment={"EXECUTOR_IN_FLIGHT_MAX": "1"}))


def test_the_owner_waives_the_acknowledgement_of_a_participant_that_has_lost_its_vote() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        shop.events.expected_alarms |= {"alarm: a decision contradicts", "alarm: the order cannot be completed"}
        seats = AddedParticipant(shop)
        await seats.add()
        order = shop.customers.new_order({"plenty": 1})
        with faults.hung(shop.leader(PAYMENT)):
            shop.customers.add_visitor_with(order)
            await seats.until_it_holds(order)
            await asyncio.sleep(0.1)
            with pytest.raises(FailedPrecondition, match="has lost its vote"):
                await shop.customers.waive(order, NAME)
            seats.host.kill()
            seats.host.disk.delete()
        await asyncio.sleep(10)
        number = order_number((await shop.customers.look_up(order)).position)
        status = await shop.status()
        assert "seats has no record of its vote" in status
        assert f"orders waive {number} seats" in status
        with pytest.raises(FailedPrecondition, match="a commit is never undone"):
            await shop.customers.cancel(order)
        await shop.customers.waive(order, NAME)
        await shop.until(lambda: order.is_approved, "the order is approved")
        record = await shop.customers.look_up(order, with_delivery=True)
        assert [unpack(event).name for event in record.waivers] == ["owner waived the acknowledgement of seats"]
        async with shop.within(10, "its refund does not wait for that participant either"):
            await shop.customers.refund(order)
        await check_guarantees(shop)

    simulate(scenario)


def test_a_cancellation_survives_the_death_of_the_leader_that_recorded_it() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = shop.customers.new_order({"plenty": 1})
        with faults.hung(shop.leader(PAYMENT)):
            shop.customers.add_visitor_with(order)
            await asyncio.sleep(1)
            cancelling = asyncio.create_task(shop.customers.cancel(order))
            assert await shop.events.next("cancelled by the owner", within_s=1)
            shop.leader(EXECUTORS).cut_power()
        await cancelling
        await check_guarantees(shop)
        assert not order.is_approved

    simulate(scenario)


# The plots of these seeds are `fail_any_order` and `add_fail_and_remove`.
_FAILING_SEED, _PARTICIPANT_SEED = 18, 19


# Not in CI: it tests the simulator's random runs, which take seconds each.
@pytest.mark.slow
def test_random_runs_create_failing_orders_and_a_failing_participant() -> None:
    reached: set[str] = set()
    for seed in (_FAILING_SEED, _PARTICIPANT_SEED):
        reached |= states.reached(simulate(*seeds.plan(seed), seed=seed).events)
    assert reached >= {
        "an order meets a bug",
        "an added participant fails to prepare a held order again",
        "an added participant is removed while it is down",
    }


# Not in CI: it tests the simulator's random runs, which take seconds each.
@pytest.mark.slow
def test_a_random_run_finds_a_hold_that_is_released_twice(monkeypatch: pytest.MonkeyPatch) -> None:
    def without_savepoint(_participant: object, request: Callable[[], object]) -> object:
        try:
            return request()
        except ServiceError as error:
            return error

    monkeypatch.setattr(JournalledParticipant, "_result_or_error", without_savepoint)
    with pytest.raises(AssertionError, match="seats are free"):
        simulate(*seeds.plan(_PARTICIPANT_SEED), seed=_PARTICIPANT_SEED)


def test_a_sold_out_order_is_rejected_although_a_participant_is_down_and_then_removed() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        seats = AddedParticipant(shop)
        await seats.add()
        await added_participant.remove_while_down(shop, seats)
        await check_guarantees(shop)

    simulate(scenario)
