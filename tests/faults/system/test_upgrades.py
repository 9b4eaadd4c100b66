"""Upgrades from the previous release, with its real code. A node that exits at a format fails its test."""

import asyncio

import pytest

from bookstore.backup.cut import download
from bookstore.cli import upgrade
from bookstore.shop.checks import advice
from order_queue import upgrade_gate
from order_queue.shop import log_format, machine, snapshot_format
from order_queue.witnesses import cross_check
from payment.level_follower import POLL_S
from shop_rules.changes.personal_data import SetNote, digest
from tests.faults.system import faults, upgrades
from tests.faults.system.customers import Order
from tests.faults.system.guarantees import check_guarantees, until_repaired
from tests.faults.system.operations import LOST_STORE
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.upgrades import erasable_order, erase, switch
from tests.faults.system.world.host import Host
from tests.faults.system.world.releases import CURRENT, EARLIER, PREVIOUS, PREVIOUS_AT_15, PREVIOUS_AT_16, Release
from tests.faults.system.world.system import DATABASE, PAYMENT, QUEUE, Setup
from tests.support.order_queue.words import change_request
from utils.cluster import upgrades as members
from utils.pb.backup_pb2 import CaptureStateRequest
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.pb.witness_pb2 import AcceptStoreLossRequest
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.storage.format_levels import FLOOR_LEVEL, LEVELS, NEWEST_LEVEL

COMMAND = "`bookstore upgrade finish`"
LATER_LEVEL = NEWEST_LEVEL + 1


@pytest.fixture
def later_level(monkeypatch: pytest.MonkeyPatch) -> None:
    """Gives this checkout a level that the previous release lacks. A note on an order needs it."""
    monkeypatch.setitem(LEVELS, LATER_LEVEL, {})
    monkeypatch.setattr(SetNote, "since", LATER_LEVEL)
    for module in (advice, cross_check, members, upgrade):
        monkeypatch.setattr(module, "NEWEST_LEVEL", LATER_LEVEL)
    for stored in (log_format.COMMAND, snapshot_format.SNAPSHOT):
        monkeypatch.setattr(stored, "version", LATER_LEVEL)
    monkeypatch.setattr(upgrade_gate.activate, "__defaults__", (LATER_LEVEL,))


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


@pytest.mark.parametrize(("release", "seed"), [("1.5", 0), ("1.5", 1), ("1.5-level-15", 2), ("1.5-level-16", 3)])
def test_the_guarantees_hold_through_random_upgrades_and_downgrades(release: str, seed: int) -> None:
    simulate(*upgrades.plan(seed, EARLIER[release]), seed=seed)


@pytest.mark.parametrize(("previous", "payment_nodes"), [(PREVIOUS, 1), (PREVIOUS_AT_16, 1), (PREVIOUS_AT_15, 3)])
def test_a_shop_upgrades_node_by_node_while_it_sells_and_goes_back(
    previous: Release, payment_nodes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "_FLAT_PAGES_MAX", -1)

    async def scenario(shop: SimulatedShop) -> None:
        assert await shop.format_level() == previous.level
        order = await erasable_order(shop)
        shop.customers.start(3, is_varied=True)
        for release in (CURRENT, previous):
            for node in shop.nodes:
                await switch(shop, [node], release)
                await shop.customers.buy(discount_code="ADA-40")
            assert await shop.format_level() == FLOOR_LEVEL
            assert await journal_version(shop) == 6
            for cluster in shop.raft_clusters:
                await shop.cluster("snapshot", cluster)
        await erase(shop, order)
        assert COMMAND not in await shop.status()
        await check_guarantees(shop)

    simulate(scenario, Setup(release=previous, payment_nodes=payment_nodes))


@pytest.mark.parametrize("previous", [PREVIOUS_AT_15, PREVIOUS_AT_16])
def test_a_new_leader_raises_its_old_followers_to_the_floor_although_one_is_silent(previous: Release) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        new, silent = shop.followers(QUEUE)
        await switch(shop, [new], CURRENT)
        await shop.customers.buy()
        assert await shop.format_level() == previous.level
        with faults.silent(silent):
            await lead(shop, new)
            async with shop.within(10, "the shop sells"):
                await shop.customers.buy()
        await until_repaired(shop)
        await lead(shop, silent)
        assert await shop.format_level() == FLOOR_LEVEL
        await check_guarantees(shop)

    simulate(scenario, Setup(release=previous))


@pytest.mark.parametrize("delay_ms", [0, 1, 5])
def test_the_leader_can_lose_power_around_the_activation(delay_ms: int, monkeypatch: pytest.MonkeyPatch) -> None:
    activation = log_format.activation

    async def scenario(shop: SimulatedShop) -> None:
        def cut_power_soon(level: int) -> bytes:
            monkeypatch.setattr(log_format, "activation", activation)
            shop.loop.schedule(delay_ms * 1_000, new.cut_power)
            return activation(level)

        new = shop.followers(QUEUE)[0]
        await switch(shop, [new], CURRENT)
        monkeypatch.setattr(log_format, "activation", cut_power_soon)
        shop.customers.start(3, is_varied=True)
        process = new.process
        await lead(shop, new)
        await shop.until(lambda: new.process is not process, "the leader loses power", POLL_S + 5)
        await check_guarantees(shop)

    simulate(scenario, Setup(release=PREVIOUS_AT_15))


def test_the_floor_waits_until_every_node_can_decrypt_the_texts() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        keyless = shop.clusters[QUEUE][0]
        key = keyless.environment.pop("TEXT_KEY")
        for node in shop.clusters[QUEUE]:
            shop.install(node, CURRENT)
        with faults.together(map(faults.dead, shop.clusters[QUEUE])):
            await asyncio.sleep(1)
        await asyncio.sleep(POLL_S)
        with pytest.raises(ServiceError):
            await shop.format_level()
        assert f"TEXT_KEY of its peers is missing on {keyless.name}" in await shop.status()
        assert "format level activated" not in [event.text for event in shop.events.all]
        keyless.environment["TEXT_KEY"] = key
        await switch(shop, [keyless], CURRENT)
        await shop.customers.buy(discount_code="ADA-40")
        await check_guarantees(shop)

    simulate(scenario, Setup(release=PREVIOUS_AT_15))


@pytest.mark.parametrize("previous", [PREVIOUS, PREVIOUS_AT_15])
def test_the_floor_hides_no_loss_of_the_queue_and_the_shop_can_still_return(previous: Release) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await shop.customers.buy()
        for node in shop.clusters[QUEUE]:
            shop.install(node, CURRENT)
        await lose_queue_and_accept(shop)
        assert any(event.text.startswith(LOST_STORE) for event in shop.events.all)
        await switch(shop, shop.nodes, previous)
        assert await shop.format_level() == FLOOR_LEVEL
        async with shop.within(10, "the shop sells"):
            await shop.customers.buy()

    simulate(scenario, Setup(release=previous))


@pytest.mark.usefixtures("later_level")
def test_the_previous_release_can_return_until_a_later_level_is_active() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await shop.customers.buy()
        await switch(shop, shop.nodes, CURRENT)
        with pytest.raises(FailedPrecondition, match=COMMAND):
            await add_note(shop, order)
        assert COMMAND in await shop.status()
        for cluster in shop.raft_clusters:
            await shop.cluster("snapshot", cluster)
        await switch(shop, shop.nodes, PREVIOUS_AT_15)
        await check_guarantees(shop)

    simulate(scenario, Setup(release=PREVIOUS_AT_15))


@pytest.mark.usefixtures("later_level")
def test_finishing_needs_every_member_up_and_upgraded() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await shop.customers.buy()
        await switch(shop, shop.nodes, CURRENT)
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
        await upgrade.finish(shop.addresses(QUEUE))
        await add_note(shop, order)
        assert COMMAND not in await shop.status()

    simulate(scenario, Setup(release=PREVIOUS, payment_nodes=3))


@pytest.mark.usefixtures("later_level")
def test_an_upgrade_stays_finished_if_the_queue_is_lost_immediately() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await shop.customers.buy()
        await switch(shop, shop.nodes, CURRENT)
        await upgrade.finish(shop.addresses(QUEUE))
        await lose_queue_and_accept(shop)
        assert await shop.format_level() == LATER_LEVEL

    simulate(scenario, Setup(release=PREVIOUS))


@pytest.mark.usefixtures("later_level")
@pytest.mark.parametrize("recovery", ["on", "off"])
def test_a_new_shop_starts_finished(recovery: str) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        assert await shop.format_level() == LATER_LEVEL
        assert await journal_version(shop) == 6

    simulate(scenario, Setup(environment={"RAFT_RECOVERY": recovery}))
