"""The tests in this folder share one Compose project. Its startup time and sizes are printed after the run."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.deploy.compose.images import project
from tests.support.compose import ROOT, Compose, docker_is_there
from tests.support.needs import skip_without

_HERE = Path(__file__).parent
_RUNNING = pytest.StashKey[ExitStack]()
_FIGURES = pytest.StashKey[list[str]]()


@pytest.fixture(scope="session")
def compose(request: pytest.FixtureRequest) -> Iterator[Compose]:
    if not docker_is_there():
        skip_without("docker", "no Docker engine is available")
    stash = request.config.stash
    stash[_RUNNING] = running = ExitStack()
    compose = running.enter_context(project())
    stash[_FIGURES] = compose.figures
    yield compose
    running.close()


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Removes the containers after this folder's last test, so that they are gone before other tests start a system."""
    if nextitem is None or _HERE not in nextitem.path.parents:
        item.config.stash.get(_RUNNING, ExitStack()).close()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    figures = config.stash.get(_FIGURES, None)
    if figures is None:
        return
    terminalreporter.section("containers")
    for line in figures:
        terminalreporter.write_line(line)
    build = ROOT / "build"
    build.mkdir(exist_ok=True)
    (build / "containers.txt").write_text("\n".join([*figures, ""]))
