"""Slow links and slow CPUs: the simulator's models, and the shop under the hardest conditions of the random runs."""

import asyncio
from functools import partial

import pytest

from tests.faults.system import faults, seeds, starvation, transfers
from tests.faults.system.guarantees import check_guarantees, until_repaired
from tests.faults.system.run import Report, Scenario, simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.states import reached
from tests.faults.system.world.bandwidth import LinkSpeed
from tests.faults.system.world.cpu import CALLBACK_US, CpuQuota
from tests.faults.system.world.system import Setup

SLOWEST = LinkSpeed(mbit_per_s=2)


def test_connections_share_a_link_and_a_write_waits_for_room_in_its_buffer() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        ip = await shop.network.resolve(shop.nodes[0].name)
        large, small = [(await shop.network.connect(ip)).client_end for _ in range(2)]
        arrived_s: dict[int, float] = {}

        def receive(data: bytes) -> None:
            arrived_s[len(data)] = shop.now_s - began_s

        began_s = shop.now_s
        with faults.slow_network(shop, LinkSpeed(mbit_per_s=8, delay_s=0.05, buffer_bytes=100_000)):
            await large.write(receive, bytes(1_000_000))
            assert 0.9 <= shop.now_s - began_s < 0.95
            await large.write(receive, bytes(1))
            await small.write(receive, bytes(2))
            await asyncio.sleep(1)
        assert list(arrived_s) == [2, 1_000_000, 1]
        assert arrived_s[1_000_000] == pytest.approx(1.05, abs=0.01)

    simulate(scenario)


def test_starved_hosts_share_their_part_of_a_core() -> None:
    async def compute(seconds: float) -> None:
        for _ in range(round(seconds * 1e6 / CALLBACK_US)):
            await asyncio.sleep(0)

    async def scenario(shop: SimulatedShop) -> None:
        hosts = [shop.orchestrator, shop.terminal]
        began_s = shop.now_s
        with faults.starved(shop, hosts, CpuQuota(share=0.1)):
            await asyncio.gather(*(host.spawn(compute(0.1)) for host in hosts))
        assert shop.now_s - began_s == pytest.approx(2, abs=0.15)

    simulate(scenario)


def with_customers(plot: Scenario, setup: Setup | None = None) -> Report:
    async def scenario(shop: SimulatedShop) -> None:
        await until_repaired(shop)
        shop.customers.start(3, is_varied=True)
        await plot(shop)
        await check_guarantees(shop)

    return simulate(scenario, setup)


# Not in CI: it simulates a whole shop for seconds. In CI, a snapshot crosses a slow link.
@pytest.mark.slow
def test_an_import_crosses_a_slow_link() -> None:
    with_customers(partial(transfers.import_a_batch, speed=SLOWEST))


def test_a_snapshot_crosses_a_slow_link() -> None:
    report = with_customers(partial(transfers.catch_up, speed=SLOWEST), Setup(environment={"SNAPSHOT_ENTRIES": "20"}))
    assert "a node installs its leader's snapshot" in reached(report.events)


# Not in CI: it simulates a whole shop for seconds. In CI, a snapshot crosses a slow link.
@pytest.mark.slow
def test_large_pages_cross_a_slow_link() -> None:
    with_customers(partial(transfers.read_the_books, speed=SLOWEST))


@pytest.mark.slow
def test_a_starved_shop_sells_and_regains_its_speed() -> None:
    with_customers(partial(starvation.starve_all_hosts, quota=CpuQuota(share=0.04)))


@pytest.mark.slow
def test_five_starved_executors_keep_a_leader_under_bully() -> None:
    simulate(*seeds.plan(509), seed=509)
