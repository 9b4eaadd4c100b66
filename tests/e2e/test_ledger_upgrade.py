"""A live shop of the release 237ea23, and its backup, open with their bills as entries."""

import csv
import subprocess
import sys
from collections import Counter
from decimal import Decimal
from pathlib import Path

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.fake_stripe import FakeStripe
from tests.support.released import released_code
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: it needs the git history, and starts three shops.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(900)]

SETTINGS = """
name = "Quay Books"
email = "orders@quay-books.example"
address = "2 Quay Street"
url = "https://quay-books.example"
texts.terms = "We ship after your payment."
tax.percent = 7
delivery = [{ name = "Standard", countries = ["*"], price = "0" }]
payment.stripe.minutes = 35
payment.prepayment = { account_holder = "Quay Books", iban = "GB82WEST12345698765432" }
"""


def run(system: RunningSystem, *arguments: object, status: int = 0) -> None:
    """Runs the command of the release in the working directory."""
    command = [sys.executable, "-m", "bookstore", "--data-dir", system.data_directory, *arguments]
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == status, done.stdout + done.stderr


def export(system: RunningSystem, what: str, file: Path) -> list[dict[str, str]]:
    run(system, what, "export", file, "--from", "2020-01-01")
    return list(csv.DictReader(file.read_text("utf-8-sig").splitlines()))


def order(system: RunningSystem, stripe: FakeStripe | None = None) -> str:
    """Orders a book for 12.50. With `stripe`, the customer also pays."""
    body = order_body(("Kelp", 1), paymentMethod="stripe" if stripe else "prepayment")
    del body["creditCard"]
    with httpx.Client(base_url=system.orchestrator_url, timeout=60, trust_env=False) as http:
        eventually(lambda: http.get("/shop").json().get("live"), "the shop is live")
        order_id = http.post("/v2/checkout", json=body).raise_for_status().json()["orderId"]

        def bill() -> dict[str, str]:
            return http.get(f"/v2/orders/{order_id}").json().get("bill", {})

        eventually(bill, "the order has a bill")
        if stripe:
            stripe.pay(eventually(lambda: bill().get("url"), "the bill has a page"))
            eventually(lambda: bill()["state"] == "paid", "the bill is paid")
    return order_id


def trade(system: RunningSystem, stripe: FakeStripe, settings: Path) -> None:
    settings.write_text(SETTINGS)
    run(system, "books", "add", "Kelp", "--price", "12.50", "--copies", "20")
    run(system, "settings", "import", settings, "--yes")
    run(system, "orders", "refund", order(system, stripe), "--reason", "Torn.", "--amount", "3.33")
    run(system, "orders", "refund", order(system, stripe), "--reason", "Lost.")
    run(system, "orders", "paid", order(system), "--amount", "12.50")
    run(system, "orders", "paid", order(system), "--amount", "12.35", status=1)
    run(system, "orders", "cancel", late := order(system))
    run(system, "orders", "paid", late, "--amount", "12.50", status=1)
    run(system, "orders", "refunded", late)


def test_the_bills_of_a_released_shop_and_of_its_backup_become_entries(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    old, backup = released_code(tmp_path / "old", ".", ":!tests", commit="237ea23"), tmp_path / "shop.backup"
    with FakeStripe(is_live=True) as stripe:
        upgraded, restored = (RunningSystem(tmp_path / name, stripe.environment, is_empty=True) for name in "ab")
        with pytest.MonkeyPatch.context() as patch:
            patch.chdir(old)
            patch.setenv("PYTHONPATH", str(old))
            with upgraded:
                trade(upgraded, stripe, tmp_path / "shop.toml")
                bills = export(upgraded, "orders", tmp_path / "orders.csv")
                run(upgraded, "backup", backup)
        assert [row["net"] for row in bills] == ["9.17", "0.00", "12.50", "12.35", "0.00"]
        run(restored, "restore", backup)
        invoices = []
        for system in (upgraded, restored):
            with system:
                entries = export(system, "ledger", system.data_directory / "before.csv")
                for bill in bills:
                    sums: Counter[str] = Counter()
                    for entry in (entry for entry in entries if entry["order"] == bill["order"]):
                        sums.update({entry["kind"]: Decimal(entry["amount"]), "tax": Decimal(entry["tax"])})
                    assert sums["payment"] == Decimal(bill["amount paid"])
                    assert sums["refund"] == -Decimal(bill["amount refunded"])
                    assert sums["tax"] == Decimal(bill["tax"]) - Decimal(bill["tax refunded"])
                run(system, "settings", "reopen", "--confirm", "Quay Books")
                run(system, "orders", "settle", bills[3]["order"], "--write-off", "0.15")
                run(system, "orders", "payment", order(system), "--amount", "12.50")
                later = export(system, "ledger", system.data_directory / "after.csv")
                assert later[:-4] == entries
                assert [entry["kind"] for entry in later[-4:]] == ["sale", "write-off", "payment", "sale"]
                invoices += filter(None, (entry["document"] for entry in later))
                run(system, "audit")
    first, after_the_restore = invoices
    assert first == "INV-000001" != after_the_restore
