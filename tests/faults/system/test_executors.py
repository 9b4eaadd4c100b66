"""The executors' leader fails at chosen moments, between the real queue, database and payment service."""

import asyncio

import pytest

from order_executor.config import ExecutorConfig
from order_executor.node import ExecutorNode
from tests.faults.system import faults
from tests.faults.system.faults import HostFault
from tests.faults.system.guarantees import check_guarantees
from tests.faults.system.lasting import FAILOVER_S_MAX
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.system import DATABASE, EXECUTORS, PAYMENT, QUEUE, Setup
from tests.support.order_executor.crash_points import ROWS, CrashPoint, Trap, install
from utils.clocks import history
from utils.domain.order import BRAND_TEST_DECLINED

EARLY_INQUIRIES = {"IN_DOUBT_S": "0.5"}


class HoldingTrap(Trap):
    """Holds the leader's calls at the crash point, until the scenario has injected its fault."""

    def __init__(self, point: CrashPoint, first: str, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(point, first)
        self._is_armed = False
        self._caught = asyncio.Event()
        self._released = asyncio.Event()
        self.nodes: dict[str, ExecutorNode] = {}
        create = ExecutorNode.__init__

        def create_with_trap(node: ExecutorNode, config: ExecutorConfig) -> None:
            create(node, config)
            install(node, self)
            self.nodes[config.node_id] = node

        monkeypatch.setattr(ExecutorNode, "__init__", create_with_trap)

    @property
    def is_armed(self) -> bool:
        return self._is_armed

    async def crash(self) -> None:
        self._caught.set()
        await self._released.wait()

    async def catch(self) -> None:
        """Returns at the crash point. The leader continues as soon as the caller awaits something."""
        self._is_armed = True
        await self._caught.wait()
        self._is_armed = False
        self._released.set()


async def buy_three(shop: SimulatedShop) -> None:
    """One order is approved, one is declined and one is out of stock, so a fault meets both kinds of decision."""
    buy = shop.customers.buy
    orders = await asyncio.gather(buy(), buy(card=BRAND_TEST_DECLINED), buy({"last": 4}))
    assert [order.is_approved for order in orders] == [True, False, False]


def fail_the_leader(trap: HoldingTrap, fault: HostFault, *, bully: bool = False) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        # The leader is still finishing the shop's first order.
        await asyncio.sleep(0.3)
        buying = asyncio.create_task(buy_three(shop))
        await trap.catch()
        old = shop.leader(EXECUTORS)
        with fault(old):
            async with shop.within(FAILOVER_S_MAX, "the next leader completes the orders"):
                await buying
                await shop.customers.buy()
            await shop.until(lambda: not unfinished(trap, shop), "the next leader records them as finished")
        await check_guarantees(shop)

    simulate(scenario, Setup(bully=bully, environment=EARLY_INQUIRIES))


def unfinished(trap: HoldingTrap, shop: SimulatedShop) -> int:
    leader = trap.nodes[shop.leader(EXECUTORS).name]
    return len(shop.customers.orders) - leader.election.decisions.finished_count


# CI has every crash point only with Raft, because Bully is off by default.
@pytest.mark.parametrize("election", ["raft", pytest.param("bully", marks=pytest.mark.slow)])
@pytest.mark.parametrize(("point", "first"), ROWS)
def test_the_next_leader_completes_the_orders_of_a_crashed_one(
    point: CrashPoint, first: str, election: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    fail_the_leader(HoldingTrap(point, first, monkeypatch), faults.dead, bully=election == "bully")


@pytest.mark.slow
@pytest.mark.parametrize("point", CrashPoint)
def test_a_paused_leader_that_resumes_after_its_successor_has_no_effect(
    point: CrashPoint, monkeypatch: pytest.MonkeyPatch
) -> None:
    fail_the_leader(HoldingTrap(point, history.DATABASE, monkeypatch), faults.hung)


def test_decisions_survive_a_power_failure_of_all_executors(monkeypatch: pytest.MonkeyPatch) -> None:
    trap = HoldingTrap(CrashPoint.ONE_TOLD, history.DATABASE, monkeypatch)

    async def scenario(shop: SimulatedShop) -> None:
        buying = asyncio.create_task(buy_three(shop))
        await trap.catch()
        with faults.together(map(faults.silent, shop.clusters[EXECUTORS])):
            await asyncio.sleep(0.5)
            assert not buying.done()
        await buying
        await check_guarantees(shop)

    simulate(scenario, Setup(environment=EARLY_INQUIRIES))


def test_orders_resume_when_a_dependency_recovers_at_the_same_address() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        for cluster in (QUEUE, DATABASE, PAYMENT):
            with faults.together(map(faults.dead, shop.clusters[cluster])):
                buying = asyncio.create_task(shop.customers.buy())
                # The callers' backoff grows meanwhile.
                await asyncio.sleep(2)
                assert not buying.done()
            async with shop.within(FAILOVER_S_MAX, f"an order completes after {cluster} has recovered"):
                await buying
        await check_guarantees(shop)

    simulate(scenario)


def test_five_nodes_tolerate_the_loss_of_two() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        with faults.dead(shop.leader(EXECUTORS)):
            await buy_three(shop)
            with faults.dead(shop.leader(EXECUTORS)):
                await buy_three(shop)
        await check_guarantees(shop)

    simulate(scenario, Setup(executors=5))


def test_bully_the_next_highest_takes_over_and_the_old_leader_takes_over_again() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        *_, third, fourth = shop.clusters[EXECUTORS]
        shop.customers.start(interval_s=0.3)
        await shop.until(lambda: shop.leader(EXECUTORS) is fourth, "the highest node leads")
        for fault in (faults.dead, faults.hung):
            with fault(fourth):
                await shop.until(lambda: shop.leader(EXECUTORS) is third, "the next highest node leads")
                await shop.customers.buy()
            await shop.until(lambda: shop.leader(EXECUTORS) is fourth, "the highest node leads again")
            await shop.customers.buy()
        assert f"{fourth} leads in epoch" in await shop.cluster("status", EXECUTORS)
        await check_guarantees(shop)

    simulate(scenario, Setup(bully=True, executors=4, environment=EARLY_INQUIRIES))


def test_bully_replaces_a_leader_that_keeps_crashing_as_quickly_as_the_first_time() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        *_, second, third = shop.clusters[EXECUTORS]
        failovers_s = []
        for _ in range(6):
            await shop.until(lambda: shop.leader(EXECUTORS) is third, "the highest node leads")
            await shop.customers.buy()
            with faults.dead(third):
                crashed_at = asyncio.get_running_loop().time()
                await shop.until(lambda: shop.leader(EXECUTORS) is second, "the next highest node leads")
                failovers_s.append(asyncio.get_running_loop().time() - crashed_at)
        assert max(failovers_s) < 1.5 * failovers_s[0], failovers_s

    simulate(scenario, Setup(bully=True))


def test_the_executors_leader_steps_down_after_a_stall_of_all_disks(monkeypatch: pytest.MonkeyPatch) -> None:
    trap = HoldingTrap(CrashPoint.ALL_VOTES_IN, history.DATABASE, monkeypatch)

    async def scenario(shop: SimulatedShop) -> None:
        processes = {node: node.process for node in shop.nodes}
        epoch = shop.leader(EXECUTORS).leading_term
        async with asyncio.TaskGroup() as tasks:
            buying = tasks.create_task(shop.customers.buy())
            # A node notices the stall only if it writes, and the leader is about to write its decision.
            await trap.catch()
            with faults.together(map(faults.disk_hung, shop.nodes)):
                await asyncio.sleep(5)
            async with shop.within(FAILOVER_S_MAX, "the order completes"):
                assert (await buying).is_approved
        assert [node for node in shop.nodes if node.process is not processes[node]] == []
        assert shop.leader(EXECUTORS).leading_term > epoch
        await check_guarantees(shop)

    simulate(scenario)
