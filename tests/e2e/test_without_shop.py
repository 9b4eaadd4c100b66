"""A copy of the code without the shop's two folders starts, sells books, and refuses the data of the whole program."""

import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import Browser

from bookstore.launcher.state import mark_as_live
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.testing.running import RunningSystem
from tests.support.bookstore.stored_logs import write_log
from tests.support.chromium import needs_chromium
from tests.support.formats.recorded_logs import log_of
from tests.support.frontend.visit import defects_of, expect_approved, open_shop, order
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, WITHOUT_MODEL, executor_leader, kept_down, leader, stock
from tests.support.waiting import eventually
from tests.support.whole_shop.shop_http import shop_http
from tests.support.wording import Containing
from utils.api.sample_order import order_body
from utils.cluster.topology import BACK_OFFICE, PAYMENT
from utils.extensions import SHOP_IS_MISSING
from utils.source import PACKAGES, ROOT
from utils.storage.format_levels import NEWEST_LEVEL

pytestmark = pytest.mark.system

APPROVED = "Order Approved"
IMPORT_EVERY_COMMAND = """
import importlib
from bookstore.cli.main import COMMANDS

for command in COMMANDS.values():
    importlib.import_module(command.module)
"""


@pytest.fixture(scope="module", autouse=True)
def _in_the_copy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """A process that a test starts finds the copy first, because that is its working directory."""
    copy = tmp_path_factory.mktemp("checkout")
    for package in PACKAGES:
        shutil.copytree(ROOT / package, copy / package)
    shutil.copy(ROOT / "pyproject.toml", copy)
    shutil.rmtree(copy / "bookstore/shop")
    shutil.rmtree(copy / "bookstore/back_office")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(copy)
        yield


@pytest.fixture(scope="module")
def system(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningSystem]:
    with RunningSystem(tmp_path_factory.mktemp("data"), FIXED_PAYMENT_OUTCOMES | WITHOUT_MODEL) as system:
        yield system


def run(data_directory: Path, *words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(data_directory), *words]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)


def output_of(data_directory: Path, *words: str) -> str:
    done = run(data_directory, *words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def completed(http: httpx.Client, order_id: str) -> dict:
    def outcome() -> dict | None:
        body = http.get(f"/v2/orders/{order_id}").raise_for_status().json()
        return None if body["status"] == "PENDING" else body

    return eventually(outcome, "the order is completed")


def sell_through_both_routes(http: httpx.Client) -> None:
    copies_before = http.get("/api/database/stock/Book A").json()["stock"]
    assert http.post("/checkout", json=order_body(("Book A", 1), ("Book B", 2))).json()["status"] == APPROVED
    accepted = http.post("/v2/checkout", json=order_body(("Book A", 2))).json()
    assert accepted["status"] == "PENDING"
    assert completed(http, accepted["orderId"])["status"] == APPROVED
    assert http.get("/api/database/stock/Book A").json()["stock"] == copies_before - 3


def leaders(system: RunningSystem) -> list[str]:
    return [leader(system, "order_queue"), leader(system, "db_node"), executor_leader(system)[0]]


def test_help_lists_only_the_commands_that_work(tmp_path: Path) -> None:
    listed = set(re.findall(r"^    (\S+)", output_of(tmp_path, "--help"), re.MULTILINE))
    assert {"up", "status", "db", "cluster", "orders", "backup"} <= listed
    assert not {"settings", "books", "ledger", "payments", "back-office"} & listed
    subprocess.run([sys.executable, "-c", IMPORT_EVERY_COMMAND], check=True)


def test_up_starts_no_back_office_and_status_checks_every_process(system: RunningSystem) -> None:
    output = system.data_directory / "up.log"
    eventually(lambda: "Watch it at work" in output.read_text(), "`up` has printed its links")
    assert "Back office" not in output.read_text()
    assert BACK_OFFICE not in [process.name for process in system.state.processes]
    status = output_of(system.data_directory, "status")
    assert all(process.name in status for process in system.state.processes)
    assert not re.search("could not be checked|raised|does not implement", status)


def test_books_are_sold_and_fraud_is_rejected_through_the_api(system: RunningSystem) -> None:
    with shop_http(system) as http:
        assert http.get("/").status_code == 200
        sell_through_both_routes(http)
        suspect = order_body(("Book A", 1), user={"name": "Ada", "contact": "ada@suspicious.ru"})
        assert http.post("/checkout", json=suspect).json()["status"] == "Order Rejected"
        assert http.get(f"/v2/orders/{'0' * 32}").status_code == 404


def test_the_operator_takes_copies_and_cancels_a_stuck_order(system: RunningSystem) -> None:
    data = system.data_directory
    assert output_of(data, "db", "take", "Book C", "2") == "48 copies of Book C are left\n"
    with httpx.Client(base_url=system.orchestrator_url, timeout=60, trust_env=False) as http:
        with kept_down(system, [PAYMENT]):
            order_id = http.post("/v2/checkout", json=order_body(("Book C", 1))).json()["orderId"]
            number = http.get(f"/v2/orders/{order_id}").json()["orderNumber"]
            assert "The list is incomplete: payment" in run(data, "orders", "in-doubt").stderr
            assert f"Order {number} is cancelled" in output_of(data, "orders", "cancel", number)
        assert completed(http, order_id)["status"] == "Order Rejected"
    assert order_id in output_of(data, "cluster", "log", "order_queue", "--order", number)
    audited = output_of(data, "audit")
    assert "Mismatches: 0." in audited
    assert "Not checked: the orders, the payments, the reservations and the stock" in audited


def test_books_are_sold_through_the_api_while_all_leaders_are_down(system: RunningSystem) -> None:
    old_leaders = leaders(system)
    with shop_http(system) as http, kept_down(system, old_leaders):
        assert not set(leaders(system)) & set(old_leaders)
        sell_through_both_routes(http)


# Not in CI: it restarts three nodes again. In CI, the test above sells through the API while they are down.
@pytest.mark.slow
@needs_chromium
def test_the_page_sells_a_book_also_while_all_leaders_are_down(system: RunningSystem, browser: Browser) -> None:
    def buy() -> None:
        page = open_shop(browser, system, {"Book D": 1})
        defects = defects_of(page)
        order(page)
        expect_approved(page)
        page.context.close()
        assert defects == []

    eventually(lambda: all(process.healthy for process in system.state.processes), "every process has recovered")
    copies_before = stock(system)["Book D"]
    buy()
    with kept_down(system, leaders(system)):
        leaders(system)
        buy()
    assert stock(system)["Book D"] == copies_before - 2


def has_orders_of_the_previous_release(data: Path) -> None:
    write_log(data, "order_queue_1", *log_of("2.0").entries)


def was_only_started(data: Path) -> None:
    """The queue's first leader writes this entry before any order."""
    write_log(data, "order_queue_1", ShopMachine().activation(NEWEST_LEVEL))


def is_live_and_has_lost_its_queue(data: Path) -> None:
    write_log(data, "db-node1")
    mark_as_live(data)


@pytest.mark.parametrize(
    "prepare", [has_orders_of_the_previous_release, was_only_started, is_live_and_has_lost_its_queue]
)
def test_the_data_of_the_whole_program_is_refused_and_left_unchanged(
    tmp_path: Path, prepare: Callable[[Path], None]
) -> None:
    def files() -> dict[Path, bytes | None]:
        return {path: path.read_bytes() if path.is_file() else None for path in tmp_path.rglob("*")}

    prepare(data := tmp_path / "data")
    before = files()
    start, reset = run(data, "up", "--free-ports"), run(data, "reset")
    assert (start.returncode, start.stderr) == (1, Containing("cannot be used", SHOP_IS_MISSING))
    assert (reset.returncode, reset.stderr) == (1, Containing("Nothing was changed", "To go ahead"))
    assert files() == before
