"""Upgrades from earlier releases, with their real code. A node that exits at a format fails its test."""

import asyncio

import pytest

from bookstore.backup.cut import download
from bookstore.cli import upgrade
from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.rules.changes.personal_data import SetNote, digest
from order_queue import machine
from payment.level_follower import POLL_S
from tests.faults.system import faults, upgrades
from tests.faults.system.customers import Order
from tests.faults.system.guarantees import check_guarantees, until_repaired
from tests.faults.system.operations import LOST_STORE
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.upgrades import erasable_order, erase, stop_and_install, switch
from tests.faults.system.world.host import Host
from tests.faults.system.world.loop import current_process
from tests.faults.system.world.releases import CURRENT, OLD_AT_15, OLD_AT_16, PREVIOUS, Release
from tests.faults.system.world.system import DATABASE, EXECUTORS, PAYMENT, QUEUE, Setup
from tests.support.order_queue.words import change_request
from utils.pb.backup_pb2 import CaptureStateRequest
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.pb.witness_pb2 import AcceptStoreLossRequest
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.storage.format_levels import FLOOR_LEVEL, NEWEST_LEVEL, Stored, version_at

COMMAND = "`bookstore upgrade finish`"


@pytest.fixture
def notes_are_new(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes a note on an order need the level that the previous release lacks."""
    monkeypatch.setattr(SetNote, "since", NEWEST_LEVEL)


async def add_note(shop: SimulatedShop, order: Order) -> None:
    async with shop.stub(ChangeServiceStub, QUEUE) as queue:
        await queue.ChangeOrder(change_request(order.order_id, SetNote(digest(b""), b"sealed")), timeout=10)


async def lead(shop: SimulatedShop, node: Host) -> None:
    await shop.cluster("transfer", QUEUE, node.name)


async def journal_version(shop: SimulatedShop) -> int:
    """Returns the version that payment has after its next poll."""
    await asyncio.sleep(POLL_S + 1)
    async with shop.stub(BackupServiceStub, PAYMENT) as payment:
        capture = await payment.CaptureState(CaptureStateRequest(), timeout=5)
        content = b"".join([piece async for piece in download(payment, capture)])
    # This is `user_version` in SQLite's header.
    return int.from_bytes(content[60:64])


async def lose_queue_and_accept(shop: SimulatedShop) -> None:
    shop.events.expected_alarms.add(LOST_STORE)
    with faults.together(map(faults.dead, shop.clusters[QUEUE])):
        for node in shop.clusters[QUEUE]:
            node.disk.delete()
    async with shop.stub(CrossCheckServiceStub, QUEUE) as queue:
        await queue.AcceptStoreLoss(AcceptStoreLossRequest(stores=[QUEUE]), timeout=30)


async def refusal(shop: SimulatedShop) -> str:
    with pytest.raises(FailedPrecondition) as refused:
        await upgrade.finish(shop.addresses(QUEUE))
    return refused.value.message


# Not in CI: each seed takes seconds. In CI, the next test upgrades node by node, and goes back.
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_the_guarantees_hold_through_random_upgrades_and_downgrades(seed: int) -> None:
    simulate(*upgrades.plan(seed, PREVIOUS), seed=seed)


@pytest.mark.parametrize("payment_nodes", [1, 3])
def test_a_shop_upgrades_node_by_node_while_it_sells_and_goes_back(
    payment_nodes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "_FLAT_PAGES_MAX", -1)

    async def scenario(shop: SimulatedShop) -> None:
        order = await erasable_order(shop)
        shop.customers.start(3, is_varied=True)
        for release in (CURRENT, PREVIOUS):
            for node in shop.nodes:
                await switch(shop, [node], release)
                await shop.customers.buy(discount_code="ADA-40")
            assert await shop.format_level() == FLOOR_LEVEL
            assert await journal_version(shop) == 6
            for cluster in shop.raft_clusters:
                await shop.cluster("snapshot", cluster)
        await erase(shop, order)
        await check_guarantees(shop)

    simulate(scenario, Setup(release=PREVIOUS, payment_nodes=payment_nodes))


# Not in CI: it simulates a whole shop for seconds, for a rare condition.
@pytest.mark.slow
@pytest.mark.parametrize(("down", "bully"), [(PAYMENT, False), (DATABASE, False), (PAYMENT, True)])
def test_the_previous_release_finishes_a_cancellation_that_a_participant_has_missed(down: str, bully: bool) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        deciding = [*shop.clusters[EXECUTORS], *shop.clusters[QUEUE]]
        await switch(shop, deciding, CURRENT)
        order = shop.customers.new_order({"plenty": 1})
        with faults.together(map(faults.dead, shop.clusters[down])):
            shop.customers.add_visitor_with(order)
            await asyncio.sleep(1)
            async with shop.within(20, "the order is cancelled"):
                await shop.customers.cancel(order)
                await shop.customers.until_served()
            await stop_and_install(shop, deciding, PREVIOUS)
        await check_guarantees(shop)
        assert [reason.code for reason in (await shop.customers.look_up(order)).reasons] == ["cancelled"]

    simulate(scenario, Setup(release=PREVIOUS, bully=bully))


@pytest.mark.parametrize(("old", "payment_nodes"), [(OLD_AT_15, 1), (OLD_AT_15, 3), (OLD_AT_16, 1)])
def test_an_old_shop_reaches_the_floor_although_a_node_is_down(old: Release, payment_nodes: int) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await erasable_order(shop)
        assert await shop.format_level() == old.level
        late = shop.followers(QUEUE)[0]
        with faults.dead(late):
            await stop_and_install(shop, shop.nodes, CURRENT)
            async with shop.within(15, "the shop sells"):
                await shop.customers.buy()
        await until_repaired(shop)
        await lead(shop, late)
        assert await journal_version(shop) == 6
        await erase(shop, order)
        assert COMMAND in await shop.status()
        await check_guarantees(shop)

    simulate(scenario, Setup(release=old, payment_nodes=payment_nodes))


# Not in CI: it simulates a whole shop for seconds, for a rare condition.
@pytest.mark.slow
@pytest.mark.parametrize("delay_ms", [0, 1, 5])
def test_the_leader_can_lose_power_around_the_activation(delay_ms: int, monkeypatch: pytest.MonkeyPatch) -> None:
    activation = log_format.activation

    async def scenario(shop: SimulatedShop) -> None:
        leaders = []

        def cut_power_soon(level: int) -> bytes:
            monkeypatch.setattr(log_format, "activation", activation)
            leaders.append(current_process())
            shop.loop.schedule(delay_ms * 1_000, shop.hosts[current_process().name].cut_power)
            return activation(level)

        await shop.customers.buy()
        monkeypatch.setattr(log_format, "activation", cut_power_soon)
        await stop_and_install(shop, shop.nodes, CURRENT)
        shop.customers.start(3, is_varied=True)
        await shop.until(lambda: any(leader.has_vanished for leader in leaders), "the leader loses power", POLL_S + 5)
        await check_guarantees(shop)

    simulate(scenario, Setup(release=OLD_AT_15))


# Not in CI: it simulates a whole shop for seconds, for a rare condition.
@pytest.mark.slow
def test_a_shop_that_the_previous_release_left_below_the_floor_reaches_it_once_every_node_has_the_key() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        async def check_that_the_floor_waits() -> None:
            await asyncio.sleep(POLL_S)
            with pytest.raises(ServiceError):
                await shop.format_level()
            assert f"TEXT_KEY of its peers is missing on {keyless.name}" in await shop.status()
            assert "format level activated" not in [event.text for event in shop.events.all[upgraded_at:]]

        await shop.customers.buy()
        upgraded_at = len(shop.events.all)
        keyless, *others = shop.clusters[QUEUE]
        key = keyless.environment.pop("TEXT_KEY")
        await stop_and_install(shop, shop.nodes, PREVIOUS)
        await check_that_the_floor_waits()
        for node in others:
            shop.install(node, CURRENT)
            node.terminate()
            await check_that_the_floor_waits()
        keyless.environment["TEXT_KEY"] = key
        await switch(shop, [keyless], CURRENT)
        await shop.customers.buy(discount_code="ADA-40")
        await check_guarantees(shop)

    simulate(scenario, Setup(release=OLD_AT_15))


# Not in CI: it simulates a whole shop for seconds, for a rare condition.
@pytest.mark.slow
@pytest.mark.parametrize("earlier", [PREVIOUS, OLD_AT_15])
def test_the_floor_hides_no_loss_of_the_queue_and_the_previous_release_still_runs(earlier: Release) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await shop.customers.buy()
        # Otherwise the executors report the lost order again after their restart, which raises a second alarm.
        await asyncio.sleep(1)
        await stop_and_install(shop, shop.nodes, CURRENT)
        await lose_queue_and_accept(shop)
        assert any(event.text.startswith(LOST_STORE) for event in shop.events.all)
        await switch(shop, shop.nodes, PREVIOUS)
        assert await shop.format_level() == FLOOR_LEVEL
        async with shop.within(10, "the shop sells"):
            await shop.customers.buy()

    simulate(scenario, Setup(release=earlier))


@pytest.mark.usefixtures("notes_are_new")
def test_finishing_needs_every_member_up_and_upgraded() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await shop.customers.buy()
        await switch(shop, shop.nodes, CURRENT)
        with pytest.raises(FailedPrecondition, match=COMMAND):
            await add_note(shop, order)
        assert COMMAND in await shop.status()
        followers = sorted((shop.followers(cluster)[0] for cluster in shop.clusters), key=str)
        with faults.together(map(faults.dead, followers)):
            assert sorted((await refusal(shop)).split("; ")) == [f"{node} does not respond" for node in followers]
        # No service has this member in its settings.
        added = shop.add_node(DATABASE, "db-node4")
        added.start()
        await until_repaired(shop)
        assert await refusal(shop) == "db-node4 runs an earlier release"
        await switch(shop, [added], CURRENT)
        assert await upgrade.needs_finishing(shop.addresses(QUEUE))
        await upgrades.finish(shop)
        await add_note(shop, order)
        assert COMMAND not in await shop.status()
        await shop.customers.buy()
        await check_guarantees(shop)

    simulate(scenario, Setup(release=PREVIOUS, payment_nodes=3))


# Not in CI: it simulates a whole shop for seconds, for a rare condition.
@pytest.mark.slow
def test_an_upgrade_stays_finished_if_the_queue_is_lost_immediately() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await shop.customers.buy()
        await switch(shop, shop.nodes, CURRENT)
        await upgrades.finish(shop)
        await lose_queue_and_accept(shop)
        assert await shop.format_level() == NEWEST_LEVEL

    simulate(scenario, Setup(release=PREVIOUS))


@pytest.mark.parametrize("recovery", ["on", "off"])
def test_a_new_shop_starts_finished(recovery: str) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        assert await shop.format_level() == NEWEST_LEVEL
        assert await journal_version(shop) == version_at(NEWEST_LEVEL, Stored.PAYMENT_JOURNAL)

    simulate(scenario, Setup(environment={"RAFT_RECOVERY": recovery}))
