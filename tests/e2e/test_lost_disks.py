"""Deletes each process's data in turn, and recovers by the commands in docs/operations.md."""

import contextlib
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
from PIL import Image

from bookstore.launcher.system import BACK_OFFICE, DB_NODES, EXECUTOR_NODES, PAYMENT, POSTGRES, QUEUE_NODES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import order_body
from tests.support.waiting import eventually
from utils.cluster.topology import cluster_of

pytestmark = [pytest.mark.system, pytest.mark.slow, pytest.mark.timeout(600)]

TITLE = "Dune"
# The queue keeps few orders, so that most of them are only in PostgreSQL. TLS puts the permissions to the test.
SETTINGS = {"PAYMENT_CARD_SUCCESS_RATE": "1", "QUEUE_REMEMBERED_MAX": "5", "MUTUAL_TLS": "on"}
COPIES = 100_000


class Owner:
    def __init__(self, system: RunningSystem) -> None:
        self.system = system
        # The confirmation code of each approved order.
        self.codes: dict[str, str] = {}

    def run(self, *arguments: object, status: int = 0) -> str:
        done = self.attempt(*arguments)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout

    def attempt(self, *arguments: object) -> "subprocess.CompletedProcess[str]":
        command = [sys.executable, "-m", "bookstore", "--data-dir", self.system.data_directory, *arguments]
        return subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=300, check=False)

    def get(self, path: str) -> httpx.Response:
        return httpx.get(self.system.orchestrator_url + path, timeout=120, trust_env=False)

    def sell(self) -> str:
        key = secrets.token_hex(8)
        body = order_body((TITLE, 1))

        def outcome() -> httpx.Response | None:
            url, headers = f"{self.system.orchestrator_url}/checkout", {"Idempotency-Key": key}
            response = httpx.post(url, json=body, headers=headers, timeout=120, trust_env=False)
            return None if response.status_code in (409, 503, 504) else response

        order = eventually(outcome, "the order completes", 120).json()
        assert order["status"] == "Order Approved", order
        self.codes[order["orderId"]] = self.get(f"/v2/orders/{order['orderId']}").json()["confirmationCode"]
        return order["orderId"]

    @contextlib.contextmanager
    def selling(self) -> Iterator[None]:
        """Customers keep ordering during the block, and each of their orders must be approved."""
        done = threading.Event()

        def shop() -> None:
            while not done.is_set():
                self.sell()

        with ThreadPoolExecutor() as threads:
            customers = [threads.submit(shop) for _ in range(4)]
            try:
                before = len(self.codes)
                eventually(lambda: len(self.codes) > before + 8, "orders are running")
                yield
            finally:
                done.set()
            for customer in customers:
                customer.result()

    @contextlib.contextmanager
    def losing_disk(self, process: str) -> Iterator[None]:
        """Deletes the process's data. The process dies after the block, and `up` starts it again."""
        os.kill(pid := self.system.pid(process), signal.SIGSTOP)
        try:
            shutil.rmtree(self.system.data_directory / process)
            yield
        finally:
            os.kill(pid, signal.SIGKILL)
        eventually(lambda: self.system.pid(process) != pid, f"{process} is restarted")

    def wait_until_healthy(self) -> None:
        eventually(lambda: all(process.healthy for process in self.system.state.processes), "all are healthy", 120)

    def check_nothing_is_lost(self) -> None:
        self.wait_until_healthy()
        self.sell()
        assert f"Orders: {len(self.codes):,}. Payments: {len(self.codes):,}. Mismatches: 0." in self.run("audit")
        for order_id in (*list(self.codes)[:3], *list(self.codes)[-8:]):
            assert self.get(f"/v2/orders/{order_id}").json()["confirmationCode"] == self.codes[order_id]
        assert str(COPIES - len(self.codes)) in self.run("db", "get", f"stock:{TITLE}")


@pytest.fixture(scope="module")
def owner(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Owner]:
    with RunningSystem(tmp_path_factory.mktemp("shop"), SETTINGS) as system:
        made = Owner(system)
        made.run("db", "set", f"stock:{TITLE}", COPIES)
        for _ in range(12):
            made.sell()
        yield made


def test_payment_rebuilds_its_journal_while_orders_and_audits_run(owner: Owner) -> None:
    refunded, kept, *_ = owner.codes
    owner.run("orders", "refund", refunded, "--reason", "Damaged.", "--no-restock")
    with owner.selling():
        owner.run("audit")
        with owner.losing_disk(PAYMENT):
            pass
        owner.wait_until_healthy()
        marker = owner.system.data_directory / PAYMENT / "rebuilding"
        eventually(lambda: not marker.exists(), "the journal is complete", 120)
        owner.run("audit")
    owner.run("orders", "refund", kept, "--reason", "Damaged.", "--no-restock")
    owner.check_nothing_is_lost()
    assert "the journal was lost" in (owner.system.data_directory / "logs" / f"{PAYMENT}.log").read_text()


def test_an_order_completes_although_payments_vote_was_lost(owner: Owner) -> None:
    log = owner.system.data_directory / "logs" / f"{PAYMENT}.log"
    previous = owner.sell()
    eventually(lambda: previous in log.read_text(), "the log has all earlier votes")
    votes = log.read_text().count("answered a prepare")
    database = [owner.system.pid(node) for node in DB_NODES]
    with ThreadPoolExecutor() as threads:
        try:
            # The coordinator keeps payment's vote while it waits for the database's.
            for pid in database:
                os.kill(pid, signal.SIGSTOP)
            order = threads.submit(owner.sell)
            eventually(lambda: log.read_text().count("answered a prepare") > votes, "payment has voted")
            with owner.losing_disk(PAYMENT):
                pass
        finally:
            for pid in database:
                os.kill(pid, signal.SIGCONT)
        order.result()
    eventually(lambda: not (owner.system.data_directory / PAYMENT / "rebuilding").exists(), "the journal is complete")
    owner.check_nothing_is_lost()


def test_a_damaged_journal_is_rebuilt_once_it_is_moved_aside(owner: Owner) -> None:
    folder = owner.system.data_directory / PAYMENT
    with owner.losing_disk(PAYMENT):
        folder.mkdir()
        (folder / "payment.sqlite").write_bytes(b"not a journal" * 1_000)
    eventually(lambda: "move its directory aside" in owner.system.state.process(PAYMENT).problem, "the advice shows")
    folder.rename(folder.with_name(f"{PAYMENT}.damaged"))
    owner.sell()
    eventually(lambda: not (folder / "rebuilding").exists(), "the journal is complete", 120)
    owner.check_nothing_is_lost()


def test_postgresql_is_filled_from_the_queue_and_the_last_backup(owner: Owner, tmp_path: Path) -> None:
    Image.new("RGB", (80, 120), "teal").save(tmp_path / "dune.jpg")
    owner.run("books", "cover", "dune", tmp_path / "dune.jpg")
    cover = eventually(lambda: owner.get("/books/dune").json()["cover"], "the storefront has the cover")
    owner.run("backup", tmp_path / "shop.backup")
    newer = owner.sell()
    owner.system.stop()
    shutil.rmtree(owner.system.data_directory / POSTGRES)
    owner.system.start()
    owner.wait_until_healthy()
    assert "PostgreSQL has lost" in owner.run("audit", status=1)
    assert newer[:8] in owner.run("orders", "list")
    owner.run("restore", "--records", tmp_path / "shop.backup")
    owner.check_nothing_is_lost()
    eventually(lambda: owner.get(cover).status_code == 200, "the cover is back")


@pytest.mark.parametrize("node", [*DB_NODES, *QUEUE_NODES, *EXECUTOR_NODES])
def test_a_cluster_node_is_rebuilt_from_its_peers(owner: Owner, node: str) -> None:
    marker = owner.system.data_directory / f"{node}.damaged"
    with owner.losing_disk(node):
        marker.mkdir()
    owner.sell()
    assert f"{node} is a voter" in owner.run("cluster", "replace", cluster_of(node), node, "--wait", 180)
    marker.rmdir()
    owner.check_nothing_is_lost()


def test_the_back_office_gets_a_new_password(owner: Owner) -> None:
    with owner.losing_disk(BACK_OFFICE):
        owner.sell()
    with httpx.Client(timeout=120, trust_env=False) as browser:
        eventually((owner.system.data_directory / BACK_OFFICE).exists, "the back office has started")
        owner.wait_until_healthy()
        link = owner.system.back_office_link()
        token = re.findall(r'name="csrf_token" value="(.*?)"', browser.get(link).text)[0]
        browser.post(link, data={"csrf_token": token, "password": "a new password", "repeated": "a new password"})
        assert browser.get(f"{owner.system.back_office}activity/").status_code == 200
    owner.check_nothing_is_lost()


def test_without_a_backup_the_owner_accepts_the_loss_and_payments_rebuild_completes(owner: Owner) -> None:
    """This test comes last, because it loses orders for good."""
    owner.system.stop()
    for process in (POSTGRES, PAYMENT):
        shutil.rmtree(owner.system.data_directory / process)
    owner.system.start()
    owner.wait_until_healthy()
    owner.sell()
    refused = owner.attempt("audit")
    assert refused.returncode == 2
    (lost,) = map(int, re.findall(r"--accept-lost-orders (\d+)", refused.stderr))
    owner.run("audit", "--accept-lost-orders", lost + 1, status=2)
    owner.run("audit", "--accept-lost-orders", lost)
    eventually(lambda: not (owner.system.data_directory / PAYMENT / "rebuilding").exists(), "the journal is complete")
    left = len(owner.codes) - lost
    assert f"Orders: {left:,}. Payments: {left:,}. Mismatches: 0." in owner.run("audit")
