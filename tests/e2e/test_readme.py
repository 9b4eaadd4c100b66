"""Follows the README's instructions for `make up`. test_fresh_clone.py also installs the shop, and uses its ports."""

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import psutil
import pytest
from playwright.sync_api import expect

from bookstore.launcher.system import PAGE, PORTS
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS
from tests.e2e.make_up import ROOT, make_up
from tests.support.chromium import LOW_CPU_OPTIONS, launched_chromium, needs_chromium, new_page
from tests.support.frontend.visit import expect_approved, open_shop, order
from tests.support.shop import kept_down, leader, raft_status
from tests.support.waiting import eventually
from tests.support.whole_shop.customers_log import CustomersLog
from tests.support.whole_shop.shop_http import shop_http
from utils.cluster.topology import ORCHESTRATOR

README = (ROOT / "README.md").read_text()
ORDERS = 5
# This replaces .venv/bin/python, so that the shop uses neither the data nor the ports of the user's own shop.
PYTHON_SCRIPT = """#!/bin/sh
case "$*" in
"-m bookstore up") exec {python} -m bookstore --data-dir {data} up --free-ports ;;
"-m bookstore "*) shift 2; exec {python} -m bookstore --data-dir {data} "$@" ;;
*) exec {python} "$@" ;;
esac
"""


def commands() -> list[str]:
    """Returns the commands in the README's console blocks."""
    blocks = re.findall(r"```console\n(.*?)```", README, flags=re.DOTALL)
    lines = [line for block in blocks for line in block.splitlines() if line.startswith("$ ")]
    return [part.strip() for line in lines for part in line.removeprefix("$ ").partition("#")[0].split("&&")]


class Terminal(NamedTuple):
    """Runs commands on the shop whose files are in `folder`."""

    folder: Path

    def words_of(self, command: str) -> list[str]:
        program, *arguments = command.split()
        python = str(self.folder / "python")
        return (
            ["make", *arguments, "--old-file=setup", f"PYTHON={python}"] if program == "make" else [python, *arguments]
        )

    def run(self, command: str) -> str:
        return subprocess.check_output(self.words_of(command), cwd=ROOT, text=True)


@pytest.fixture(scope="module")
def terminal(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Terminal]:
    folder = tmp_path_factory.mktemp("readme")
    script = PYTHON_SCRIPT.format(python=shlex.quote(sys.executable), data=shlex.quote(str(folder / "data")))
    (folder / "python").write_text(script)
    (folder / "python").chmod(0o700)
    terminal = Terminal(folder)
    assert "make up" in commands()
    with make_up(terminal.words_of("make up"), ROOT, folder / "up.log"):
        yield terminal


@pytest.fixture
def system(terminal: Terminal) -> RunningSystem:
    """A handle on the shop that `make up` runs. It neither starts nor stops the shop."""
    return RunningSystem(terminal.folder / "data")


def test_every_make_target_exists() -> None:
    targets = [command for command in commands() if command.startswith("make ")]
    assert {"make up", "make test"} <= set(targets)
    for command in targets:
        subprocess.run([*command.split(), "--dry-run"], cwd=ROOT, check=True, capture_output=True)


def test_ci_calls_the_test_command_of_the_readme() -> None:
    (parts,) = re.findall(r'^all_parts="(.*)"', (ROOT / ".ci/run").read_text(), re.MULTILINE)
    assert "test" in parts.split()


def test_the_addresses_are_those_of_make_up() -> None:
    assert f"starts the shop at http://localhost:{PORTS[PAGE]};" in README
    assert f".venv/bin/pytest --base-url http://localhost:{PORTS[ORCHESTRATOR]}" in commands()


@pytest.mark.system
@needs_chromium
def test_the_page_that_make_up_prints_takes_an_order(terminal: Terminal, system: RunningSystem) -> None:
    assert system.state.page in (terminal.folder / "up.log").read_text()
    with launched_chromium(*LOW_CPU_OPTIONS) as browser:
        page = open_shop(browser, system)
        expect(page.get_by_role("button", name="Place order")).to_be_visible()
        order(page)
        expect_approved(page)


@pytest.mark.system
def test_the_terminal_finds_the_leader_and_its_pid_and_make_up_restarts_it(
    terminal: Terminal, system: RunningSystem
) -> None:
    def shown_leader() -> list[str]:
        return re.findall(r"(\S+) leads in", terminal.run(".venv/bin/python -m bookstore cluster status order_queue"))

    (node,) = eventually(shown_leader, "the command shows a leader")
    rows = {row[0]: row for line in terminal.run("make status").splitlines() if (row := line.split())}
    assert PORTS.keys() <= rows.keys()
    before = system.state.process(node)
    assert str(before.pid) in rows[node]
    psutil.Process(before.pid).kill()
    eventually(lambda: (now := system.state.process(node)).restarts > before.restarts and now.healthy, "it restarts")


@pytest.mark.system
@pytest.mark.parametrize("cluster", CLUSTERS)
def test_a_leader_that_stays_down_is_replaced_and_catches_up_later(system: RunningSystem, cluster: str) -> None:
    log = CustomersLog(system)
    node = leader(system, cluster)
    before, old_term = system.state.process(node), raft_status(system, node).term
    with kept_down(system, [node]), shop_http(system) as http:
        log.order(http, ORDERS)
        log.check(http)
        successor = raft_status(system, leader(system, cluster))
        assert successor.node_id != node
        assert successor.term > old_term

    def is_restarted() -> bool:
        now = system.state.process(node)
        return now.pid not in (None, before.pid) and now.healthy

    def has_caught_up() -> bool:
        status = raft_status(system, node)
        return bool(status.leader_id) and status.last_applied >= successor.commit_index

    eventually(is_restarted, f"{node} is healthy in a new process")
    eventually(has_caught_up, f"{node} has applied the entries that were committed while it was down")
    with shop_http(system) as http:
        log.order(http, ORDERS)
        log.check(http)
    assert system.state.process(node).restarts == before.restarts + 1


# This test is last, because the stream's orders would count as charges in the tests above.
@pytest.mark.system
@needs_chromium
def test_the_lab_keeps_the_leader_down_and_the_pending_orders_complete(
    terminal: Terminal, system: RunningSystem
) -> None:
    stream, keep_down = "A steady stream", "Keep it down"
    assert all(f"**{button}**" in README for button in (stream, keep_down))
    log = terminal.folder / "up.log"
    link = eventually(lambda: system.state.lab, "the lab is open")
    eventually(lambda: link in log.read_text(), "`make up` prints the link to the lab")
    with launched_chromium(*LOW_CPU_OPTIONS) as browser:
        page = new_page(browser)
        page.goto(link)
        approved, waiting = (page.locator(f"#counts [data-key={name}] dd") for name in ("approved", "waiting"))
        page.get_by_role("button", name=stream).click()
        expect(approved).to_have_text(re.compile("[1-9]"))
        page.locator("#order_queue [data-role=leader]").first.click()
        killed = page.locator("#process-name").inner_text()
        page.get_by_label("The fault lasts").select_option("60 s")
        page.get_by_role("button", name=keep_down).click()
        expect(page.locator(f"#{killed}")).to_have_attribute("data-condition", "down")
        expect(page.locator(f"#order_queue [data-role=leader]:not(#{killed})")).to_have_count(1)
        expect(approved).not_to_have_text(approved.inner_text())
        page.get_by_role("button", name=stream).click()
        expect(waiting).to_have_text("0")
        for promise in ("lost", "stock", "charges"):
            expect(page.locator(f"#promise-{promise}")).to_have_attribute("data-state", "kept")
