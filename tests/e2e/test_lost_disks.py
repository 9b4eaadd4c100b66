"""Crosses every store with every kind of damage. The shop heals, or names the cause and a remedy that works.

The cells share two running shops. Each cell begins with what the earlier ones have left, such as an accepted loss.
"""

import contextlib
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import httpx
import psycopg
import pytest
from PIL import Image

from bookstore.launcher import postgres, state
from bookstore.launcher.system import DB_NODES, POSTGRES, QUEUE_NODES
from bookstore.testing.running import RunningSystem
from tests.support.command import bookstore
from tests.support.shop import WITHOUT_MODEL, kept_down
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import BACK_OFFICE, PAYMENT, nodes_of

# Not in CI: the cells take many minutes. In CI, tests/promises loses one disk.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow, pytest.mark.timeout(600)]

TITLE = "Dune"
# The queue keeps few orders, so that most of them are only in PostgreSQL. TLS puts the permissions to the test.
SETTINGS = {"PAYMENT_CARD_SUCCESS_RATE": "1", "QUEUE_REMEMBERED_MAX": "5", "MUTUAL_TLS": "on", **WITHOUT_MODEL}
COPIES = 100_000
WAIT_S = 120


def deleted(path: Path, _: str) -> None:
    shutil.rmtree(path) if path.is_dir() else path.unlink()


def truncated(path: Path, files: str) -> None:
    for file, used in _contents(path, files):
        os.truncate(file, len(used) // 2)


def corrupted(path: Path, files: str) -> None:
    """Changes bytes all over the second half. The result is ASCII if the file is."""
    for file, used in _contents(path, files):
        with file.open("r+b") as opened:
            opened.seek(middle := len(used) // 2)
            opened.write(bytes(byte ^ (index % 7 == 0) for index, byte in enumerate(used[middle:])))


def _contents(path: Path, files: str) -> list[tuple[Path, bytes]]:
    """Leaves out the zeros with which a log is padded."""
    found = list(path.glob(files)) if files else [path]
    assert found
    return [(file, file.read_bytes().rstrip(b"\0")) for file in found]


class Cell(NamedTuple):
    store: str
    # The directories or files that are damaged, and the files in them that have the data.
    paths: tuple[str, ...]
    files: str
    damage: Callable[[Path, str], None]
    cluster_nodes: int
    # What `status` and `up` say if the shop stops. A shop that heals has no cause.
    cause: str = ""

    def __str__(self) -> str:
        where = f"{len(self.paths)}_of_{self.cluster_nodes}" if self.store in EMPTY else Path(self.paths[0]).name
        return f"{self.store}-{where}-{self.damage.__name__}"


DAMAGES = (deleted, truncated, corrupted)
# A cluster whose nodes are all empty starts as a new one, so only the witnesses notice.
EMPTY = {
    "order_queue": "The order queue is empty",
    "order_executor": "The executors' decision log is empty",
    "db_node": "The database is empty",
}
# What the remedy says if every copy has lost data.
MISSING = {
    "order_queue": "Orders that the queue restored from PostgreSQL",
    "order_executor": "old decisions are lost",
    "db_node": "count the stock",
}


def cluster_cell(store: str, damaged: int, size: int, damage: Callable[[Path, str], None]) -> Cell:
    cause = EMPTY[store] if damaged == size and damage is deleted else f"The cluster {store} has stopped"
    return Cell(store, nodes_of(store, damaged), "raft/log-*", damage, size, cause if 2 * damaged > size else "")


OTHER_KEY = "The secret order_id_key is not this shop's"
TABLE = [
    *(
        cluster_cell(store, damaged, size, damage)
        for damaged, size in ((1, 3), (2, 3), (3, 3), (1, 1))
        for store in EMPTY
        for damage in DAMAGES
    ),
    Cell("payment", (PAYMENT,), "", deleted, 1),
    *(Cell("payment", (PAYMENT,), "payment.sqlite", it, 1, "payment.sqlite is damaged") for it in DAMAGES[1:]),
    Cell("postgres", (POSTGRES,), "", deleted, 1),
    *(Cell("postgres", (POSTGRES,), "global/pg_control", it, 1, "postgres exited: .*control") for it in DAMAGES[1:]),
    Cell("secrets", ("secrets",), "", deleted, 1, OTHER_KEY),
    *(Cell("secrets", ("secrets/order_id_key",), "", it, 1, OTHER_KEY) for it in DAMAGES),
    *(Cell("secrets", ("secrets/postgres",), "", it, 1) for it in DAMAGES),
]


class Owner:
    def __init__(self, directory: Path, cluster_nodes: int) -> None:
        self.settings = SETTINGS | {"CLUSTER_NODES": str(cluster_nodes)}
        self.system = RunningSystem(directory, self.settings)
        # The confirmation code of each approved order.
        self.codes: dict[str, str] = {}
        # The stock, plus the copies that were sold.
        self.copies = COPIES
        self._started: list[subprocess.Popen[bytes]] = []

    def start(self, command: str = "") -> None:
        """Unlike `RunningSystem.start`, this does not wait for a shop that may never be ready."""
        up = command or f"{sys.executable} -m bookstore --data-dir {self.system.data_directory} up"
        with (self.system.data_directory / "up.log").open("ab") as log:
            environment = os.environ | self.settings
            self._started.append(
                subprocess.Popen(f"exec {up} --free-ports", shell=True, stdout=log, stderr=log, env=environment)
            )
        # The test reaps `up` as a shell would, because `down` waits for that.
        threading.Thread(target=self._started[-1].wait, daemon=True).start()
        eventually(lambda: (it := state.read_state(self.system.data_directory)) and it.processes, "`up` runs", WAIT_S)

    def stop(self) -> None:
        for up in self._started:
            up.terminate()
            up.wait(WAIT_S)

    def run(self, *arguments: object, status: int = 0) -> str:
        done = self.attempt(*arguments)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout

    def attempt(self, *arguments: object) -> "subprocess.CompletedProcess[str]":
        return bookstore(self.system.data_directory, *arguments)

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
        eventually(lambda: all(it.healthy for it in self.system.state.processes), self.status, WAIT_S)

    def status(self) -> str:
        return self.run("status")

    def status_without_timeouts(self) -> str:
        """While another test starts a shop, this process may get too little CPU time to reach the nodes in time."""
        timeout = "not respond in time"
        return eventually(lambda: "" if timeout in (it := self.status()) else it, self.status, WAIT_S, pause_s_max=1)

    def wait_for_warning(self, text: str) -> None:
        eventually(lambda: text in self.status(), self.status, WAIT_S, pause_s_max=1)

    def position(self, order_id: str) -> int:
        """Waits until PostgreSQL has the order, and returns the log index from which its number follows."""
        url = postgres.database_url(self.system.data_directory, self.system.state.process(POSTGRES).port)
        query = "SELECT position FROM order_records WHERE order_id = %s"
        with psycopg.connect(url, autocommit=True) as database:
            return eventually(lambda: database.execute(query, [order_id]).fetchone(), "it is recorded", WAIT_S)[0]

    def said(self) -> str:
        return (self.system.data_directory / "up.log").read_text()

    def follow_the_advice(self, cause: str, said_before: str) -> str:
        """Waits for the cause, and runs the command that `status` prints beside it. Returns that command's output."""
        line = eventually(lambda: re.search(f"{cause}.*`(.*)`", self.status()), self.status, WAIT_S, pause_s_max=1)
        eventually(lambda: line[1] in self.said().removeprefix(said_before), self.said, WAIT_S)
        output = ""
        for command in line[1].split(" && "):
            if command.endswith(" up"):
                self.start(command)
                continue
            done = subprocess.run(command, shell=True, input="y\n", capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            output += done.stdout
        return output

    def count_the_stock(self) -> None:
        if TITLE not in self.run("books", "list", TITLE):
            self.run("books", "add", TITLE, "--author", "Frank Herbert", "--price", "10")
        self.run("db", "set", f"stock:{TITLE}", COPIES)
        self.copies = COPIES + len(self.codes)

    def check_nothing_is_lost(self) -> None:
        self.wait_until_healthy()
        self.sell()
        marker = self.system.data_directory / PAYMENT / "rebuilding"
        eventually(lambda: not marker.exists(), "the journal is complete", WAIT_S)
        assert f"Orders: {len(self.codes):,}. Payments: {len(self.codes):,}. Mismatches: 0." in self.run("audit")
        for order_id in (*list(self.codes)[:3], *list(self.codes)[-8:]):
            assert self.get(f"/v2/orders/{order_id}").json()["confirmationCode"] == self.codes[order_id]
        assert str(self.copies - len(self.codes)) in self.run("db", "get", f"stock:{TITLE}")


class Shops:
    """Keeps one shop running, until a test needs another size, fails, or loses orders for good."""

    def __init__(self, directories: pytest.TempPathFactory) -> None:
        self._directories = directories
        self._owner: Owner | None = None

    def of_size(self, cluster_nodes: int) -> Owner:
        if self._owner is None or self._owner.settings["CLUSTER_NODES"] != str(cluster_nodes):
            self.discard()
            self._owner = Owner(self._directories.mktemp("shop"), cluster_nodes)
            self._owner.start()
            self._owner.wait_until_healthy()
            self._owner.count_the_stock()
            for _ in range(12):
                self._owner.sell()
        return self._owner

    def discard(self) -> None:
        if self._owner is not None:
            self._owner.stop()
        self._owner = None


@pytest.fixture(scope="module")
def all_shops(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shops]:
    yield (made := Shops(tmp_path_factory))
    made.discard()


@pytest.fixture
def shops(all_shops: Shops, request: pytest.FixtureRequest) -> Iterator[Shops]:
    failures = request.session.testsfailed
    yield all_shops
    if request.session.testsfailed > failures:
        all_shops.discard()


@pytest.fixture
def owner(shops: Shops) -> Owner:
    return shops.of_size(3)


@pytest.mark.parametrize("cell", TABLE, ids=str)
def test_the_shop_heals_or_its_remedy_works(shops: Shops, cell: Cell, tmp_path: Path) -> None:
    owner = shops.of_size(cell.cluster_nodes)
    directory = owner.system.data_directory
    last_position = owner.position(owner.sell())
    if cell.store == "postgres":
        owner.run("backup", tmp_path / "shop.backup")
    if cell.store in EMPTY and len(cell.paths) < cell.cluster_nodes:
        eventually(lambda: is_replicated(owner, cell.store), "every node has the whole log")

    # The larger shop is damaged while it runs, and the smaller one while it is stopped.
    said = owner.said()
    with kept_down(owner.system, cell.paths) if cell.cluster_nodes > 1 else stopped(owner):
        for path in cell.paths:
            cell.damage(directory / path, cell.files)

    if cell.cause:
        output = owner.follow_the_advice(cell.cause, said)
        if cell.store in EMPTY and len(cell.paths) == cell.cluster_nodes:
            assert MISSING[cell.store] in output
            if cell.store == "db_node":
                owner.count_the_stock()
    owner.wait_until_healthy()
    if cell.store == "postgres":
        assert "PostgreSQL has lost" in owner.run("audit", status=1)
        owner.run("restore", "--records", tmp_path / "shop.backup")
    assert owner.position(owner.sell()) > last_position
    owner.check_nothing_is_lost()

    if cell.store in EMPTY and not cell.cause:
        (node,) = cell.paths
        owner.wait_for_warning(f"{node} has recovered from a disk fault")
        assert f"{node} is a voter" in owner.run("cluster", "replace", cell.store, node)
    for path in cell.paths if cell.store in EMPTY and cell.damage is not deleted else ():
        (kept,) = (directory / path).glob("raft/damaged-*")
        owner.wait_for_warning(str(kept))
        shutil.rmtree(kept)
        assert str(kept) not in owner.status_without_timeouts()
    assert "voters" not in owner.status_without_timeouts()


@contextlib.contextmanager
def stopped(owner: Owner) -> Iterator[None]:
    owner.stop()
    yield
    owner.start()


def is_replicated(owner: Owner, cluster: str) -> bool:
    rows = owner.run("cluster", "status", cluster).splitlines()[1:4]
    return {row.split()[-2] for row in rows} == {"0"}


def test_an_empty_pair_waits_for_a_slow_survivor(owner: Owner) -> None:
    *pair, survivor = QUEUE_NODES
    owner.sell()
    eventually(lambda: is_replicated(owner, "order_queue"), "every node has the whole log")
    said = owner.said()
    os.kill(pid := owner.system.pid(survivor), signal.SIGSTOP)
    try:
        with kept_down(owner.system, pair):
            for node in pair:
                deleted(owner.system.data_directory / node, "")
        owner.wait_for_warning(f"It waits for {survivor},")
        assert f"It waits for {survivor}," in owner.attempt("cluster", "recover", "order_queue", "--yes").stderr
    finally:
        os.kill(pid, signal.SIGCONT)
    output = owner.follow_the_advice("The cluster order_queue has stopped", said)
    assert f"from the log of {survivor}" in output
    # The survivor has every order, so only the command's announcement can have stopped the shop.
    assert "queue may have lost" in output
    owner.check_nothing_is_lost()


@pytest.mark.parametrize("store", EMPTY)
def test_unmounted_disks_return_one_at_a_time_and_nothing_is_lost(owner: Owner, store: str, tmp_path: Path) -> None:
    directory = owner.system.data_directory
    nodes = nodes_of(store, 3)

    def term() -> int:
        pattern = re.compile(r"leads in term (\d+)")
        found = eventually(lambda: pattern.search(owner.attempt("cluster", "status", store).stdout), "a node leads")
        return int(found[1])

    def put_back(node: str) -> None:
        with kept_down(owner.system, [node]):
            shutil.rmtree(directory / node)
            (tmp_path / node).rename(directory / node)

    original_term = term()
    with kept_down(owner.system, nodes):
        for node in nodes:
            (directory / node).rename(tmp_path / node)
    owner.wait_for_warning(EMPTY[store])
    # With the higher term, the empty log counts as the more up-to-date one.
    while term() <= original_term:
        owner.attempt("cluster", "transfer", store)

    put_back(nodes[0])
    owner.wait_for_warning(f"ignore each other: {nodes[0]} (")
    put_back(nodes[1])
    owner.wait_for_warning(f"ignore each other: {nodes[0]} and {nodes[1]} (")
    owner.sell()
    put_back(nodes[2])
    eventually(lambda: is_replicated(owner, store), "every node has the whole log", WAIT_S)
    owner.check_nothing_is_lost()


def test_the_shop_starts_although_every_file_of_one_node_is_cut_to_half(owner: Owner) -> None:
    directory = owner.system.data_directory / QUEUE_NODES[1]
    with stopped(owner):
        for file in filter(Path.is_file, directory.rglob("*")):
            truncated(file, "")
    owner.wait_until_healthy()
    eventually(lambda: is_replicated(owner, "order_queue"), "every node has the whole log", WAIT_S)
    owner.check_nothing_is_lost()
    for kept in directory.glob("raft/damaged-*"):
        shutil.rmtree(kept)


def test_a_removed_voter_is_reported_with_the_command_that_adds_it(owner: Owner) -> None:
    owner.run("cluster", "remove", "db_node", DB_NODES[1])
    assert "db_node has only 2 of 3 voters" in owner.run("audit")
    owner.follow_the_advice("db_node has only 2 of 3 voters", "")
    assert "voters" not in owner.status_without_timeouts()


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


def test_postgresql_is_filled_from_the_queue_and_the_last_backup(owner: Owner, tmp_path: Path) -> None:
    Image.new("RGB", (80, 120), "teal").save(tmp_path / "dune.jpg")
    owner.run("books", "cover", "dune", tmp_path / "dune.jpg")
    cover = eventually(lambda: owner.get("/books/dune").json()["cover"], "the storefront has the cover")
    owner.run("backup", tmp_path / "shop.backup")
    newer = owner.sell()
    owner.stop()
    shutil.rmtree(owner.system.data_directory / POSTGRES)
    owner.start()
    owner.wait_until_healthy()
    assert "PostgreSQL has lost" in owner.run("audit", status=1)
    assert newer[:8] in owner.run("orders", "list")
    owner.run("restore", "--records", tmp_path / "shop.backup")
    owner.check_nothing_is_lost()
    eventually(lambda: owner.get(cover).status_code == 200, "the cover is back")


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
    owner.stop()
    for process in (POSTGRES, PAYMENT):
        shutil.rmtree(owner.system.data_directory / process)
    owner.start()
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
