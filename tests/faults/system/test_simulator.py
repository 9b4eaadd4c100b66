"""The simulator replays a seed exactly, and each of its checks can fail."""

import asyncio
import gc
import os
import pkgutil
import re
import subprocess
import sys
import time
import weakref
from dataclasses import fields, replace
from pathlib import Path

import pytest

from db_node.config import DatabaseConfig
from order_executor.config import ExecutorConfig
from order_queue.config import QueueConfig
from payment.config import PaymentConfig
from tests.faults.mutants.mutants import MUTANTS
from tests.faults.system import aimed, faults, resizing, states, thresholds
from tests.faults.system.campaign import Job, run_all
from tests.faults.system.guarantees import check_guarantees
from tests.faults.system.lasting import Cell, Injection
from tests.faults.system.run import Scenario, simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.table import CELLS
from tests.faults.system.world.releases import PACKAGES
from tests.faults.system.world.system import Setup
from utils.domain.order import BRAND_TEST_DECLINED, Reason


def test_the_printed_command_replays_a_seed_to_the_microsecond() -> None:
    job = Job(seed=4)
    report = job.run()
    # Strings have other hashes in the other process, so sets of them iterate in another order.
    environment = os.environ | {"PYTHONHASHSEED": "1"}
    command = [sys.executable, *job.command.split()[1:]]
    replay = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert f"with trace {report.trace}:" in replay.stdout
    assert "FAULT" in replay.stdout


def test_every_threshold_that_a_seed_may_shrink_exists() -> None:
    configs = (QueueConfig, ExecutorConfig, DatabaseConfig, PaymentConfig)
    variables = {field.metadata.get("variable") for config in configs for field in fields(config)}
    assert {*thresholds.VARIABLES, *thresholds.CAPACITIES, *thresholds.UNEVEN_VARIABLES} <= variables
    for name, values in thresholds.CONSTANTS.items():
        assert max(values) < pkgutil.resolve_name(name), name


def test_a_run_fails_if_its_threshold_does_not_exist() -> None:
    with pytest.raises(AttributeError, match="RENAMED"):
        simulate(check_guarantees, Setup(constants={"order_queue.servicer.RENAMED": 1}))


def test_a_finished_run_leaves_the_memory() -> None:
    """Otherwise the garbage collector's pauses grow to seconds, and time out the real servers of later tests."""
    loops = weakref.WeakSet()

    async def scenario(shop: SimulatedShop) -> None:
        loops.add(shop.loop)

    simulate(scenario)
    gc.collect()
    assert not loops


def test_each_node_has_its_own_clocks_and_settings() -> None:
    async def read_clocks() -> tuple[float, float]:
        began_s = time.monotonic()
        await asyncio.sleep(1)
        assert time.monotonic() - began_s == pytest.approx(1, abs=0.01)
        return time.time(), time.monotonic()

    async def scenario(shop: SimulatedShop) -> None:
        wall, monotonic = zip(*await asyncio.gather(*(node.spawn(read_clocks()) for node in shop.nodes)), strict=True)
        assert max(wall) - min(wall) > 60
        assert max(monotonic) - min(monotonic) > 0.01
        assert {node.environment["QUEUE_AGEING"] for node in shop.nodes} == {"0", "2"}

    simulate(scenario, Setup(clock_drift=0.1, clock_skew_s=3_600, uneven_environment={"QUEUE_AGEING": ("0", "2")}))


def test_the_services_still_log_the_events_that_the_simulator_waits_for() -> None:
    root = Path(__file__).parents[3]
    source = "".join(
        file.read_text()
        for package in (*PACKAGES, "bookstore/shop/extensions")
        for file in (root / package).rglob("*.py")
    )
    texts = (*aimed.STEPS, *aimed.RARE_STEPS, aimed.REBUILD_WAITS, resizing.JOINED, *states.LOGGED.values())
    missing = [text for text in texts if not re.search(rf'log\.\w+\(\s*"{text}"', source)]
    assert not missing


@pytest.mark.slow
def test_a_campaign_reports_the_states_that_it_never_reached(capsys: pytest.CaptureFixture[str]) -> None:
    assert run_all([Job(seed=0)], workers=1)
    assert "NEVER REACHED: the queue refuses an order" in capsys.readouterr().out


async def a_blackout(shop: SimulatedShop) -> None:
    with faults.together(map(faults.silent, shop.nodes)):
        pass
    await check_guarantees(shop)


async def a_declined_card(shop: SimulatedShop) -> None:
    await shop.customers.buy(card=BRAND_TEST_DECLINED)
    await check_guarantees(shop)


async def a_customer_who_ordered_for_another_amount(shop: SimulatedShop) -> None:
    shop.customers.orders[0].request.order.items[0].unit_price_cents += 1
    shop.customers.orders[0].request.order.amount_cents += 1
    await check_guarantees(shop)


async def an_eviction(shop: SimulatedShop) -> None:
    for _ in range(3):
        await shop.customers.buy()
    await asyncio.sleep(3)
    await check_guarantees(shop)


@pytest.mark.slow
def test_a_log_that_is_never_synced_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.faults.simulation.disk.SimulatedFile.sync_data", lambda _: None)
    with pytest.raises(AssertionError, match=r"guarantee 1|lost data"):
        simulate(a_blackout)


@pytest.mark.slow
def test_a_rejection_for_an_untrue_reason_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("payment.simulated_gateway._TEST_CARD_DECLINED", Reason("out_of_stock", "Sold out."))
    with pytest.raises(AssertionError, match="guarantee 4"):
        simulate(a_declined_card)


@pytest.mark.slow
def test_a_payment_of_another_amount_is_found() -> None:
    with pytest.raises(AssertionError, match="guarantee 3"):
        simulate(a_customer_who_ordered_for_another_amount)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "scenario", "finding"),
    [
        ("a_hold_is_never_released", a_declined_card, "guarantee 2"),
        ("runs_an_evicted_order_again", an_eviction, "guarantee 5"),
    ],
)
def test_a_broken_guarantee_is_found(
    mutant: str, scenario: Scenario, finding: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    next(it for it in MUTANTS if it.name == mutant).apply(monkeypatch)
    with pytest.raises(AssertionError, match=finding):
        simulate(scenario, Setup(environment={"QUEUE_REMEMBERED_MAX": "1"}))


@pytest.mark.slow
def test_a_cell_fails_if_the_shop_stalls() -> None:
    cell = replace(CELLS["raft/node/payment.leader/dead"], must_sell=True)
    with pytest.raises(AssertionError, match="no order completed"):
        simulate(cell.play)


@pytest.mark.slow
def test_a_cell_fails_if_leaders_keep_changing_or_status_is_silent() -> None:
    cell = Cell("no fault", lambda _: Injection(faults.together([]), ["db-node1"]))
    with pytest.raises(AssertionError, match=r"the leadership flaps.*status does not name db-node1"):
        simulate(cell.play, Setup(environment={"LEADERSHIP_ROTATION": "every:1"}))
