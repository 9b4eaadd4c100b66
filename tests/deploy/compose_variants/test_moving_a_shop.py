"""Moves a shop from local processes into containers, and runs it there as in docs/operate/containers.md."""

import functools
import os
import shutil
import stat
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from playwright.sync_api import expect

from bookstore.operation import order_archive
from bookstore.shop.connection import Shop
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import set_stock
from tests.deploy.compose.customers import CLIENTS, bookstore, customers, stock
from tests.deploy.compose.owner import set_first_password
from tests.support.chromium import launched_chromium, needs_chromium, new_page
from tests.support.compose import READY_TIMEOUT_S, Compose, docker_is_there
from tests.support.needs import skip_without
from tests.support.waiting import eventually
from tests.support.whole_shop.shop_http import shop_http
from utils.api.sample_order import order_body
from utils.pb.billing_pb2 import SetLiveRequest

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

# The backups' folder belongs to a user who is neither root nor the services' user.
OWNER = os.getuid() or 1234
ORDER = order_body(("Emma", 2))
ORDER_QUEUE = ("127.0.0.1:16071", "127.0.0.1:16072", "127.0.0.1:16073")


class RestoredCompose(Compose):
    def up(self) -> None:
        check = ("run", "--rm", "--no-deps", "-T", "operator", "restore", "--check", "local.backup")
        assert "complete and undamaged" in self(*check, timeout_s=READY_TIMEOUT_S)
        # The small volumes keep their files only while this container mounts them.
        self("up", "--detach", "chaos")
        assert "Restored the shop" in self("run", "--rm", "-T", "restore", "local.backup", timeout_s=READY_TIMEOUT_S)
        super().up()

    def operator_says(self, *arguments: str) -> str:
        return self("run", "--rm", "--no-deps", "-T", "operator", *arguments)


@dataclass(frozen=True)
class Moved:
    compose: RestoredCompose
    backups: Path
    order_id: str


@pytest.fixture(scope="module")
def moved(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Moved]:
    if not docker_is_there():
        skip_without("docker", "no Docker engine is available")
    backups = tmp_path_factory.mktemp("backups")
    with RunningSystem(tmp_path_factory.mktemp("local")) as local, shop_http(local) as http:
        set_stock(local, {"Emma": 7})
        order_id = http.post("/checkout", json=ORDER).json()["orderId"]
        bookstore("--data-dir", str(local.data_directory), "backup", str(backups / "local.backup"))
    os.chown(backups, OWNER, -1)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("BACKUP_DIR", str(backups))
        with RestoredCompose("--profile", "chaos") as compose:
            yield Moved(compose, backups, order_id)


def test_the_containers_have_the_order_its_address_and_the_stock(moved: Moved) -> None:
    shown = moved.compose.operator_says("orders", "show", moved.order_id)
    assert "2 × Emma" in shown
    assert ORDER["billingAddress"]["street"] in shown
    assert stock("Emma") == 5


def test_a_second_restore_is_refused(moved: Moved) -> None:
    with pytest.raises(AssertionError, match="a restore never overwrites anything"):
        moved.compose("run", "--rm", "--no-deps", "-T", "restore", "local.backup")


@needs_chromium
def test_the_owner_logs_in_and_finds_the_order(moved: Moved) -> None:
    link = moved.compose("exec", "-T", "back_office", "python", "-m", "bookstore", "back-office", "link")
    with launched_chromium() as browser:
        page = new_page(browser)
        set_first_password(page, link)
        expect(page.get_by_role("main")).not_to_contain_text("not responding")
        page.goto(f"http://localhost:8083/office/orders/{moved.order_id}")
        expect(page.get_by_role("main")).to_contain_text(ORDER["billingAddress"]["street"])


def test_a_backup_is_taken_while_customers_order_and_belongs_to_the_owner(moved: Moved) -> None:
    with customers("Pride and Prejudice") as ordering:
        assert "Wrote compose.backup" in moved.compose.operator_says("backup", "compose.backup")
        ordering.wait_for(CLIENTS)
    assert ordering.refused == []
    written = (moved.backups / "compose.backup").stat()
    assert (written.st_uid, stat.S_IMODE(written.st_mode)) == (OWNER, 0o600)
    assert "complete and undamaged" in bookstore("restore", "--check", str(moved.backups / "compose.backup"))
    assert "Mismatches: 0." in moved.compose.operator_says("audit")


def test_a_demonstration_shop_is_backed_up_only_with_the_profile(moved: Moved) -> None:
    assert moved.compose.inspect()["backups"]["State"]["Running"]
    assert not list(moved.backups.glob("*-*.backup"))
    profile = ("--profile", "backups")
    moved.compose(*profile, "up", "--detach", "--no-deps", "demonstration_backups")
    try:
        eventually(lambda: list(moved.backups.glob("shop-*.backup")), "the first backup is written", READY_TIMEOUT_S)
    finally:
        moved.compose(*profile, "rm", "--stop", "--force", "demonstration_backups")


def test_a_live_shop_is_backed_up_by_default_and_knows_the_hosts_folder_and_its_loss(moved: Moved) -> None:
    """This test comes last, because it makes the shop live and replaces the folder."""
    with Shop(queue_nodes=ORDER_QUEUE) as shop:
        status = functools.partial(order_archive.check_archive, shop)
        before_ms = status().last_backup_ms
        shop.run(shop.bills.SetLive, SetLiveRequest(live=True), timeout=60)
        eventually(lambda: status().last_backup_ms > before_ms, "the first backup is written", READY_TIMEOUT_S)
        assert [status().backup_location] == [str(file) for file in moved.backups.glob("live-*.backup")]
        shutil.rmtree(moved.backups)
        problem = eventually(lambda: status().backup_problem, "the loss is reported", READY_TIMEOUT_S)
        assert f"The backup folder {moved.backups} is missing" in problem
        moved.backups.mkdir()
        moved.compose("restart", "backups")
        eventually(lambda: not status().backup_problem, "the alert is cleared", READY_TIMEOUT_S)
        assert Path(status().backup_location).exists()
