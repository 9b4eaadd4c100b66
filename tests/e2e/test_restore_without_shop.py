"""A copy of the code without the shop's two folders backs up and restores its own data, and refuses the shop's."""

import shutil
from pathlib import Path

import pytest

from bookstore.testing.running import RunningSystem
from tests.e2e.busy_shop import client, run
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, WITHOUT_MODEL, captures, stock
from utils.api.sample_order import order_body
from utils.extensions import SHOP_IS_MISSING
from utils.source import PACKAGES, ROOT

# Not in CI: it starts two shops. In CI, tests/unit/backup/test_without_shop.py covers the queue and the refusal.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow]

SETTINGS = FIXED_PAYMENT_OUTCOMES | WITHOUT_MODEL


@pytest.fixture(autouse=True)
def _in_the_copy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A process that a test starts finds the copy first, because that is its working directory."""
    copy = tmp_path / "code"
    for package in PACKAGES:
        shutil.copytree(ROOT / package, copy / package)
    shutil.rmtree(copy / "bookstore/shop")
    shutil.rmtree(copy / "bookstore/back_office")
    monkeypatch.chdir(copy)


def buy(system: RunningSystem) -> str:
    with client(system) as http:
        order = http.post("/checkout", json=order_body(("Book A", 1))).json()
    assert order["status"] == "Order Approved", order
    return str(order["orderId"])


def test_the_restored_checkout_has_its_order_and_sells_on(tmp_path: Path) -> None:
    path = tmp_path / "checkout.backup"
    with RunningSystem(tmp_path / "old", SETTINGS) as old:
        first = buy(old)
        copies = stock(old)["Book A"]
        run(old.data_directory, "backup", path)
    assert "Restored the shop" in run(tmp_path / "new", "restore", path)
    with RunningSystem(tmp_path / "new", SETTINGS) as new, client(new) as http:
        second = buy(new)
        assert http.get(f"/v2/orders/{first}").json()["status"] == "Order Approved"
        assert captures(new).keys() == {first, second}
        assert stock(new)["Book A"] == copies - 1


def test_a_released_shops_backup_is_refused_and_nothing_is_written(tmp_path: Path) -> None:
    output = run(tmp_path / "new", "restore", Path(__file__).with_name("version-1.backup"), status=1)
    assert output.startswith("Nothing was restored: ")
    assert SHOP_IS_MISSING in output
    assert not (tmp_path / "new").exists()
