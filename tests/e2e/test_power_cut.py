"""A busy shop loses every write that the kernel had not yet passed to the disk, and keeps its promises.

The disk is an ext4 image on a loop device. A copy of the image lacks whatever is still in the page cache of the mounted
file system. The test cannot tear a write, or lose one in a drive's own cache.
"""

import contextlib
import secrets
import shutil
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import set_stock
from tests.support.chaos.processes import Processes
from tests.support.command import bookstore
from tests.support.needs import skip_without
from tests.support.shop import SLOW_HEARTBEATS, WITHOUT_MODEL, captures, stock
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: it needs root and a loop device. In CI, tests/faults/simulation/test_power_cuts.py loses unsynced writes.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow, pytest.mark.timeout(900)]

SETTINGS = {"PAYMENT_CARD_SUCCESS_RATE": "1", **WITHOUT_MODEL, **SLOW_HEARTBEATS}
TITLE = "Dune"
COPIES = 10_000
CUSTOMERS = 3
ORDERS_MIN = 20
WAIT_S = 120


@contextlib.contextmanager
def mounted(image: Path, folder: Path) -> Iterator[None]:
    """With `commit=600`, only an fsync commits the file system's journal during the test."""
    subprocess.run(["mount", "-o", "loop,commit=600", image, folder], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


@pytest.fixture
def image(tmp_path: Path) -> Iterator[Path]:
    """An empty file system, which can be mounted on the folder `disk` beside it."""
    path = tmp_path / "before.img"
    (tmp_path / "disk").mkdir()
    if not shutil.which("mkfs.ext4"):
        skip_without("mount", "a power cut needs Linux and mkfs.ext4")
    subprocess.run(["mkfs.ext4", "-q", "-E", "lazy_itable_init=0", path, "2G"], check=True)
    try:
        with mounted(path, tmp_path / "disk"):
            pass
    except subprocess.CalledProcessError:
        skip_without("mount", "a power cut needs root and a loop device")
    yield path
    for file in tmp_path.glob("*.img"):
        file.unlink()


class Customers:
    def __init__(self) -> None:
        self.leaving = threading.Event()
        # Both are by idempotency key. An order has an id once the shop has confirmed it.
        self.bodies: dict[str, object] = {}
        self.order_ids: dict[str, str] = {}

    def keep_ordering(self, url: str) -> None:
        with client_of(url) as client:
            while not self.leaving.is_set():
                key = secrets.token_hex(8)
                self.bodies[key] = order_body((TITLE, 1))
                try:
                    response = client.post("/v2/checkout", json=self.bodies[key], headers={"Idempotency-Key": key})
                except httpx.TransportError:
                    return
                if response.is_success:
                    self.order_ids[key] = response.json()["orderId"]

    def repeat(self, client: httpx.Client, key: str) -> str:
        """Returns the id of the approved order."""

        def outcome() -> httpx.Response | None:
            response = client.post("/checkout", json=self.bodies[key], headers={"Idempotency-Key": key})
            return None if response.status_code in (409, 503, 504) else response

        order = eventually(outcome, "the order completes", WAIT_S).json()
        assert order["status"] == "Order Approved", order
        return order["orderId"]


def client_of(url: str) -> httpx.Client:
    return httpx.Client(base_url=url, timeout=WAIT_S, trust_env=False)


def sell_until_killed(data: Path) -> Customers:
    customers = Customers()
    with Processes(data, SETTINGS) as shop, ThreadPoolExecutor() as threads:
        set_stock(shop, {TITLE: COPIES})
        ordering = [threads.submit(customers.keep_ordering, shop.orchestrator_url) for _ in range(CUSTOMERS)]
        try:
            eventually(lambda: len(customers.order_ids) >= ORDERS_MIN, "orders are running", WAIT_S)
            (data / "canary").write_text("never synced")
            shop._kill_everything()
        finally:
            customers.leaving.set()
        for customer in ordering:
            customer.result()
    return customers


def test_no_confirmed_order_is_lost_with_the_unsynced_writes(image: Path) -> None:
    disk = image.with_name("disk")
    after = image.with_name("after.img")
    data = disk / "shop"
    with mounted(image, disk):
        customers = sell_until_killed(data)
        subprocess.run(["cp", "--sparse=always", image, after], check=True)
    with mounted(after, disk):
        canary = data / "canary"
        assert not canary.exists() or not canary.read_bytes(), "the cut has dropped no unsynced write"
        with RunningSystem(data, SETTINGS) as shop, client_of(shop.orchestrator_url) as client:
            # A repeated request would place a lost order again, so the ids are looked up first.
            for order_id in customers.order_ids.values():
                assert client.get(f"/v2/orders/{order_id}").status_code == 200
            sold = {key: customers.repeat(client, key) for key in customers.bodies}
            assert customers.order_ids.items() <= sold.items()
            assert captures(shop).keys() == set(sold.values())
            assert stock(shop)[TITLE] == COPIES - len(sold)
            assert "Mismatches: 0" in bookstore(data, "audit").stdout
            # A repair from the other stores would hide a missing fsync.
            status = bookstore(data, "status").stdout
            assert "disk fault" not in status
            assert "rebuild its journal" not in status
