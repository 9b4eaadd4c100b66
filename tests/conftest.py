"""Defines the shared fixtures, and sorts and groups the tests for parallel runs."""

import os
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from typing import TYPE_CHECKING

import httpx
import pytest
from hypothesis import settings

from bookstore.testing.running import RunningSystem
from tests.support import cheap_apps, grpc_servers
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, WITHOUT_MODEL
from tests.support.whole_shop.customer import Customer
from tests.support.whole_shop.shop_http import shop_http
from utils.imports import no_garbage_collection
from utils.observe import bugs
from utils.runtime.portability import allow_open_files

if TYPE_CHECKING:
    from playwright.sync_api import Browser

# Some tests open more connections than macOS's default limit of 256 open files.
allow_open_files(8_192)

# Hypothesis deadlines are off because they would measure the machine, not the code. Every run tries the same examples.
# `pytest --hypothesis-profile=random` tries new examples.
settings.register_profile("random", deadline=None, derandomize=False)
settings.register_profile("any machine", deadline=None, derandomize=True)
settings.load_profile("any machine")

# These tests bind fixed ports, so they must not run concurrently.
FIXED_PORTS = ("tests/e2e/test_fresh_clone.py", "tests/deploy/compose", "tests/deploy/test_swarm.py")
# These tests share a warm browser cache, and use all the CPU time that they get. One worker runs them.
SAMPLE_PAGES = "tests/browser/storefront/"
PORTS, BOOKSTORE, PAGES = "fixed ports", "the bookstore", "sample pages"
# Slow groups start first. Container tests run last, because their load would break timing assertions in other tests.
RANKS = {BOOKSTORE: 1, PAGES: 1, PORTS: 3}
RANK_OF_OTHERS = 2
# Within a rank, this order keeps the cores busy. Tests that mostly wait come first. Short tests come last, with all
# that are not named here, so that the workers end together.
EARLY_TESTS = (
    "tests/integration/",
    "tests/browser/shop/test_a_day_in_the_shop.py",
    "tests/e2e/test_",
    "tests/browser/shop/",
    "tests/browser/lab",
    "tests/e2e/",
    "tests/browser/",
    "tests/faults/model/",
    "tests/faults/assignments/",
    # A build changes the host's network, which aborts Chromium's requests. So it comes well after the browser tests.
    "tests/deploy/test_images.py",
    "tests/faults/simulation/",
    "tests/faults/",
)
SLOW_FOLDER_S = 5
_RUNNING = pytest.StashKey[ExitStack]()
_CHROMIUM = pytest.StashKey[tuple[ExitStack, "Browser"]]()


def pytest_configure(config: pytest.Config) -> None:
    """With WORKER_SESSIONS=1, gives each xdist worker the same share of the CPU as a bookstore's process.

    Linux's autogroup scheduling divides the CPU between sessions, and each process of a bookstore has its own. This is
    off by default, because Ctrl-C then no longer reaches the workers.
    """
    if os.environ.get("WORKER_SESSIONS") == "1" and hasattr(config, "workerinput"):
        os.setsid()


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> Iterator[None]:
    """Assigns tests that share a resource to the same xdist worker.

    xdist reads the groups in its own implementation of this hook. This function is a hook wrapper so that it runs
    before xdist does.
    """
    items.sort(key=_position)
    for item in items:
        item.add_marker(pytest.mark.xdist_group(_group(item)))
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """The imported modules and the collected tests live until the end, so the garbage collector can skip them."""
    with no_garbage_collection():
        return (yield)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Prints the time of each folder. The times of parallel workers add up."""
    seconds: Counter[str] = Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds["/".join(report.nodeid.partition("::")[0].split("/")[:-1][:3])] += report.duration
    if slow := [(folder, spent_s) for folder, spent_s in seconds.most_common() if spent_s >= SLOW_FOLDER_S]:
        terminalreporter.section(f"folders that took at least {SLOW_FOLDER_S} s")
        for folder, spent_s in slow:
            terminalreporter.write_line(f"{spent_s:6.0f} s  {folder}")


def _position(item: pytest.Item) -> tuple[int, int]:
    matches = (index for index, prefix in enumerate(EARLY_TESTS) if item.nodeid.startswith(prefix))
    return RANKS.get(_group(item), RANK_OF_OTHERS), next(matches, len(EARLY_TESTS))


def _group(item: pytest.Item) -> str:
    if item.nodeid.startswith(FIXED_PORTS):
        return PORTS
    if item.nodeid.startswith(SAMPLE_PAGES):
        return PAGES
    return BOOKSTORE if _shares(item, "system") else item.nodeid.partition("::")[0]


def _shares(item: pytest.Item | None, fixture: str) -> bool:
    """Returns whether the test uses this file's fixture of that name. A file that overrides the fixture does not."""
    if not isinstance(item, pytest.Function) or fixture not in item.fixturenames:
        return False
    return item._fixtureinfo.name2fixturedefs[fixture][-1].baseid == "tests"


@pytest.fixture(scope="session", autouse=True)
def _cheap_apps() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        cheap_apps.install(patch)
        yield


@pytest.fixture(scope="session", autouse=True)
def _running_servers() -> Iterator[dict[object, str]]:
    with pytest.MonkeyPatch.context() as patch:
        yield grpc_servers.track(patch)


@pytest.fixture(scope="module", autouse=True)
def _no_leaked_servers(_running_servers: dict[object, str]) -> Iterator[None]:
    """A server that outlives its test file would add to the counters and the standard output of later tests."""
    yield
    creators = list(_running_servers.values())
    _running_servers.clear()
    assert not creators, "start each gRPC server that you create, and stop it before the test file ends"


def pytest_runtest_setup() -> None:
    """A bug that an earlier test has injected would be a problem of every server in this process."""
    bugs._last_seen.clear()


@pytest.fixture(scope="session")
def system(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[RunningSystem]:
    """The bookstore that most tests share. A test may kill processes, but orders must work afterwards."""
    with ExitStack() as running:
        request.config.stash[_RUNNING] = running
        yield running.enter_context(
            RunningSystem(tmp_path_factory.mktemp("bookstore"), FIXED_PAYMENT_OUTCOMES | WITHOUT_MODEL)
        )


@pytest.fixture(scope="module")
def browser(request: pytest.FixtureRequest) -> "Browser":
    """This worker's Chromium. A test opens a context of its own in it, and closes that context."""
    from tests.support.chromium import LOW_CPU_OPTIONS, launched_chromium  # noqa: PLC0415 Playwright is slow to import.

    if _CHROMIUM not in request.config.stash:
        running = ExitStack()
        request.config.stash[_CHROMIUM] = running, running.enter_context(launched_chromium(*LOW_CPU_OPTIONS))
    return request.config.stash[_CHROMIUM][1]


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Stops what the next test does not need. An idle bookstore uses CPU, and Playwright occupies the event loop."""
    stash = item.config.stash
    if _shares(item, "system") and not _shares(nextitem, "system"):
        stash[_RUNNING].close()
    is_last_of_file = nextitem is None or nextitem.path != item.path
    if _CHROMIUM in stash and is_last_of_file and not _shares(nextitem, "browser"):
        running, _ = stash[_CHROMIUM]
        del stash[_CHROMIUM]
        running.close()


@pytest.fixture
def http(system: RunningSystem) -> Iterator[httpx.Client]:
    """A client of the REST API. On teardown it checks the vector clocks of all accepted orders."""
    with shop_http(system) as client:
        yield client


@pytest.fixture
def shop_or_url(system: RunningSystem) -> RunningSystem | str:
    """`--base-url` replaces this fixture with its URL (tests/support/base_url.py)."""
    return system


@pytest.fixture
def customer(shop_or_url: RunningSystem | str) -> Iterator[Customer]:
    """For tests that also run against the user's shop. Like `http`, it checks the clocks of all accepted orders."""
    with shop_http(shop_or_url) as client:
        yield Customer(client, system=None if isinstance(shop_or_url, str) else shop_or_url)
