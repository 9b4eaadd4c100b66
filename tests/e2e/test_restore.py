"""Restores backups of bookstores that were busy, failing or live, and starts the restored shops.

BACKUPS=20 takes twenty backups under load instead of three.
"""

import contextlib
import itertools
import os
import random
import signal
import subprocess
import threading
from pathlib import Path

import pytest

from bookstore.backup import contents
from bookstore.backup.series import Series
from bookstore.operation import order_archive
from bookstore.shop.errors import UnavailableError
from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.sales import orders, refunds
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import set_stock
from tests.e2e.busy_shop import (
    BOOK,
    COPIES,
    SETTINGS,
    assert_is_whole,
    buy,
    client,
    command,
    library,
    repeating,
    run,
    start_movements,
)
from tests.e2e.etcd_members import running_members
from tests.support.etcd import needs_etcd
from tests.support.fake_stripe import FakeStripe
from tests.support.shop import captures, leader
from tests.support.speed import PATIENCE
from tests.support.waiting import eventually
from tests.support.whole_shop.live_shop import LiveShop, paid_order
from utils.cluster.topology import NODE_PREFIXES

# Not in CI: each test starts two or more shops. In CI, test_backup.py restores a backup without starting its shop.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow]

BACKUPS = int(os.environ.get("BACKUPS", "3"))


@pytest.mark.timeout(600 + 120 * BACKUPS)
def test_backups_under_load_and_leader_kills_have_every_confirmed_order(tmp_path: Path) -> None:
    confirmed: list[str] = []
    before: dict[Path, list[str]] = {}
    clusters = itertools.cycle(NODE_PREFIXES)
    with RunningSystem(tmp_path / "shop", SETTINGS) as system, client(system) as http, library(system) as shop:
        set_stock(system, {BOOK: COPIES + 1})

        def sell(_: threading.Event) -> None:
            confirmed.append(order_id := buy(http))
            if random.random() < 0.3:
                with contextlib.suppress(UnavailableError):
                    refunds.refund_order(shop, order_id, operator="ada", reason="Returned unopened.", restock=True)

        def kill_a_leader(done: threading.Event) -> None:
            if not done.wait(random.uniform(0, 3) * PATIENCE):
                node = leader(system, next(clusters))
                os.kill(pid := system.pid(node), signal.SIGKILL)
                eventually(lambda: (now := system.state.process(node)).pid != pid and now.healthy, "a restart", 120)

        with repeating(sell, sell, sell, sell, kill_a_leader):
            eventually(lambda: len(confirmed) > 20, "some orders are evicted", 120)
            start_movements(shop)
            for number in range(BACKUPS):
                before[path := tmp_path / f"{number}.backup"] = list(confirmed)
                run(system.data_directory, "backup", path)
    for path, order_ids in before.items():
        run(path.with_suffix(""), "restore", path)
        assert_is_whole(path.with_suffix(""), order_ids)


@pytest.mark.parametrize("settings", [{"MUTUAL_TLS": "on"}, {"EXECUTOR_ELECTION": "bully"}], ids=["tls", "bully"])
def test_a_killed_backup_harms_nothing_and_a_schedule_keeps_the_newest(
    tmp_path: Path, settings: dict[str, str]
) -> None:
    path, key_file = tmp_path / "shop.backup", tmp_path / "backup.key"
    public_key = run(tmp_path, "backup-key", key_file).splitlines()[0].split()[-1]
    with RunningSystem(tmp_path / "shop", SETTINGS | settings) as system, client(system) as http:
        folder, first = system.data_directory, buy(http)
        run(folder, "backup", path)
        previous, logs = path.read_bytes(), list((folder / "logs").glob("order_queue_*"))

        def pauses() -> int:
            return sum(log.read_text().count("paused for a backup") for log in logs)

        # The stopped payment service keeps the backup in the queue's pause.
        paused_before = pauses()
        os.kill(payment := system.pid("payment-service"), signal.SIGSTOP)
        with subprocess.Popen(command(folder, "backup", path)) as dying:
            try:
                eventually(lambda: pauses() > paused_before, "the queue is paused")
            finally:
                dying.kill()
                os.kill(payment, signal.SIGCONT)
        second = buy(http)
        assert path.read_bytes() == previous

        options = ("--every", "1s", "--keep", 2, "--encrypt-to", public_key)
        with subprocess.Popen(command(folder, "backup", path, *options), stdout=subprocess.PIPE, text=True) as schedule:
            assert schedule.stdout is not None
            try:
                assert any(line.startswith("Removed") for line in schedule.stdout)
            finally:
                schedule.terminate()
                schedule.communicate()
    assert schedule.returncode == 0
    assert not list(tmp_path.glob("*.partial"))
    *_, newest = Series(path, folder).own()
    assert "is encrypted" in run(tmp_path / "new", "restore", newest, status=1)
    run(tmp_path / "new", "restore", newest, "--identity", key_file)
    assert "never overwrites" in run(tmp_path / "new", "restore", path, status=1)
    with RunningSystem(tmp_path / "new", SETTINGS) as restored, client(restored) as http:
        third = buy(http)
        assert captures(restored).keys() == {first, second, third}


def test_a_restored_live_shop_learns_of_later_refunds_and_lists_later_payments(tmp_path: Path) -> None:
    path, folder = tmp_path / "shop.backup", tmp_path / "new"
    with FakeStripe(is_live=True) as stripe:
        settings = {"BILL_READ_INTERVAL_S": "0.2", "PROVIDER_EVENTS_INTERVAL_S": "0.5", **stripe.environment}
        with RunningSystem(tmp_path / "shop", settings) as system, client(system) as http, library(system) as shop:
            live = LiveShop(system, http, shop)
            live.configure()
            scheduled = Path(
                eventually(lambda: order_archive.check_archive(shop).backup_location, "a backup is made", 120)
            )
            assert scheduled.parents[1] == tmp_path / "shop-backups/bookstore-backups"
            assert contents.verify(scheduled).sample_books == "on"
            title = live.new_book(copies=5)
            refunded, (paid_later, url) = paid_order(live, stripe, title), live.order(title)
            run(system.data_directory, "backup", path)
            stripe.pay(url)
            live.refund(refunded)
            live.wait_for(refunded, BillState.REFUNDED)
            lost = paid_order(live, stripe, title)
            lost_position = orders.get_order(shop, lost).position
        assert "lists those payments" in run(folder, "restore", path)
        with RunningSystem(folder, settings) as system, client(system) as http, library(system) as shop:
            live = LiveShop(system, http, shop)
            live.wait_for(paid_later, BillState.PAID)
            live.wait_for(refunded, BillState.REFUNDED)
            assert len(stripe.refunds(refunded)) == 1
            assert lost in run(folder, "audit", status=1)
            assert http.get("/shop").json()["pauseNotice"] == "Online orders are paused."
            assert "sells and packs nothing" in run(folder, "status")
            run(folder, "settings", "reopen", "--confirm", "Quay Books")
            assert orders.get_order(shop, live.order(title)[0]).position > lost_position + 90_000


@needs_etcd
def test_a_shop_on_etcd_is_restored_with_raft(tmp_path: Path) -> None:
    (tmp_path / "etcd").mkdir()
    with running_members(tmp_path / "etcd") as members:
        engines = dict.fromkeys(("STORE", "QUEUE", "ELECTION"), "etcd")
        settings = {**SETTINGS, **engines, "ETCD_ENDPOINTS": ",".join(members.endpoints.values())}
        with RunningSystem(tmp_path / "shop", settings) as system, client(system) as http, library(system) as shop:
            set_stock(system, {BOOK: COPIES + 1})
            start_movements(shop)
            order_id = buy(http)
            run(system.data_directory, "backup", tmp_path / "shop.backup")
    run(tmp_path / "new", "restore", tmp_path / "shop.backup")
    assert_is_whole(tmp_path / "new", [order_id])
