"""Runs a scenario on a new simulated shop.

    def test_the_shop_sells_without_the_primary() -> None:
        async def scenario(shop: SimulatedShop) -> None:
            primary = shop.leader(DATABASE)
            with faults.silent(primary):
                async with shop.within(3, "an order completes"):
                    await shop.customers.buy()
                assert primary.name in await shop.status()
            await check_guarantees(shop)

        simulate(scenario)

The services run in the caller's process, so they see a test's monkeypatches and mutants.
"""

import asyncio
import contextlib
import gc
import tempfile
import traceback
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest

from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world import patches
from tests.faults.system.world.events import Event
from tests.faults.system.world.system import Setup
from utils.raft.errors import RaftError
from utils.rpc.errors import ServiceError

Scenario = Callable[[SimulatedShop], Coroutine[object, None, None]]
_LIMIT_S: Final = 600.0


@dataclass(frozen=True, kw_only=True)
class Report:
    error: Exception | None
    events: list[Event]
    trace: int
    simulated_s: float


def simulate(scenario: Scenario, setup: Setup | None = None, *, seed: int = 0) -> Report:
    """Like `run`, for a test: if the scenario fails, prints the events and raises the error."""
    report = run(scenario, setup or Setup(), seed)
    if report.error is not None:
        print(*report.events, sep="\n")
        raise report.error
    return report


def run(scenario: Scenario, setup: Setup, seed: int) -> Report:
    """The scenario begins when the shop has sold its first book."""
    with _new_shop(setup, seed) as shop:
        error = None
        try:
            _play(scenario, shop)
        except Exception as failure:  # noqa: BLE001 the caller reports it
            error = failure
        return Report(error=error, events=list(shop.events.all), trace=shop.events.trace(), simulated_s=shop.now_s)


def _play(scenario: Scenario, shop: SimulatedShop) -> None:
    async def open_and_play() -> None:
        await shop.open()
        await scenario(shop)

    shop.terminal.start()
    task = shop.terminal.spawn(open_and_play())
    shop.loop.run(task, _LIMIT_S)
    task.result()
    call_errors = tuple(release.own(kind) for release in shop.releases for kind in (ServiceError, RaftError))
    for error in shop.loop.unhandled_errors():
        # A call may fail after its caller has given up or died.
        if not isinstance(error, call_errors):
            raise AssertionError(f"a task failed unnoticed: {error!r}\n{''.join(traceback.format_exception(error))}")  # noqa: TRY004


@contextlib.contextmanager
def _new_shop(setup: Setup, seed: int) -> Iterator[SimulatedShop]:
    with contextlib.ExitStack() as stack:
        # A collection would run finalizers at moments that the seed does not decide.
        if gc.isenabled():
            gc.disable()
            stack.callback(gc.enable)
        root = stack.enter_context(tempfile.TemporaryDirectory(prefix="simulated-shop-"))
        shop = SimulatedShop(seed, setup, Path(root))
        patches.install(shop, stack.enter_context(pytest.MonkeyPatch.context()))
        stack.callback(asyncio._set_running_loop, asyncio._get_running_loop())
        asyncio._set_running_loop(shop.loop._as_loop)
        stack.callback(shop.loop.cancel_all)
        yield shop
