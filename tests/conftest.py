"""What all tests share: one running bookstore for those that leave it whole, and who plays what beside whom."""

from collections.abc import Iterator
from contextlib import ExitStack

import httpx
import pytest
from hypothesis import settings

from bookstore.testing.running import RunningSystem
from tests.e2e.shop_http import shop_http
from tests.support.speed import PATIENCE
from utils.portability import allow_open_files

# Some tests open more connections than the 256 files that macOS allows at first.
allow_open_files(4_096)

# SimulatedGateway has no place in a test: cards are always authorised, bank transfers always declined.
LUCK = {"PAYMENT_CARD_SUCCESS_RATE": "1", "PAYMENT_BANK_SUCCESS_RATE": "0"}


# How long an example takes says something of the machine, and nothing of the code.
# Every run tries the same examples. `pytest --hypothesis-profile=random` tries new ones.
settings.register_profile("random", deadline=None, derandomize=False)
settings.register_profile("any machine", deadline=None, derandomize=True)
settings.load_profile("any machine")

# These publish ports that are the same everywhere, so one of them runs at a time.
FIXED_PORTS = ("tests/e2e/test_readme.py", "tests/containers", "tests/deploy/test_swarm.py")
PORTS, BOOKSTORE, IMAGES = "fixed ports", "the bookstore", "tests/deploy/test_images.py"
# What takes long begins first. Containers come last, because they and the tests beside them would be too slow to keep
# promises about time.
RANKS = {IMAGES: 0, BOOKSTORE: 1, PORTS: 3}
RANK_OF_OTHERS = 2
_RUNNING = pytest.StashKey[ExitStack]()


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> Iterator[None]:
    """Where several workers play, one of them plays all tests that share something.

    This wraps the hook because xdist reads the groups in the same hook, and would read them before they are set.
    """
    items.sort(key=lambda item: RANKS.get(_group(item), RANK_OF_OTHERS))
    for item in items:
        item.add_marker(pytest.mark.xdist_group(_group(item)))
        own_limit = item.get_closest_marker("timeout")
        limit_s = own_limit.args[0] if own_limit else float(item.config.getini("timeout"))
        item.add_marker(pytest.mark.timeout(limit_s * PATIENCE), append=False)
    return (yield)


def _group(item: pytest.Item) -> str:
    if item.nodeid.startswith(FIXED_PORTS):
        return PORTS
    return BOOKSTORE if _shares_the_bookstore(item) else item.nodeid.partition("::")[0]


def _shares_the_bookstore(item: pytest.Item | None) -> bool:
    """Some files have a `system` with settings of their own."""
    if not isinstance(item, pytest.Function) or "system" not in item.fixturenames:
        return False
    return item._fixtureinfo.name2fixturedefs["system"][-1].baseid == "tests"


@pytest.fixture(scope="session")
def system(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[RunningSystem]:
    """A bookstore as `make up` starts it. A test may kill its processes, and leaves it able to sell."""
    with ExitStack() as running:
        request.config.stash[_RUNNING] = running
        yield running.enter_context(RunningSystem(tmp_path_factory.mktemp("bookstore"), LUCK))


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """The bookstore stops after the last test that shares it: even without customers it keeps a machine busy."""
    if _shares_the_bookstore(item) and not _shares_the_bookstore(nextitem):
        item.config.stash[_RUNNING].close()


@pytest.fixture
def http(system: RunningSystem) -> Iterator[httpx.Client]:
    """The REST interface. At its end the vector clocks of all orders are checked."""
    with shop_http(system) as client:
        yield client
