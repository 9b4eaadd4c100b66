"""A developer adds bugs to a copy of the code, and starts its shop. Each bug delays only the orders that meet it."""

import shutil
import subprocess
import sys
from collections.abc import Iterable
from functools import partial
from pathlib import Path

import httpx
import psutil
import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import set_stock
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, WITHOUT_MODEL, stock
from tests.support.waiting import eventually
from tests.support.wording import Containing
from utils.api.sample_order import order_body
from utils.cluster.topology import PAYMENT
from utils.source import PACKAGES, ROOT

# Not in CI: it needs a shop of its own. In CI, the system simulator plants a bug in each service.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

# For each number of copies: the file, the line after which the bug goes, and the bug's condition.
BUGS = {
    4: ("order_executor/order_in_flight.py", "        order = self.order\n", "order.quantity == 4"),
    5: ("db_node/keyspace.py", "            return HoldResult(VoteKind.BUSY)\n", "sum(work.values()) == 5"),
    6: (
        "payment/payments.py",
        "def work(self, transaction: Transaction) -> Charge:\n",
        "transaction.items[0].quantity == 6",
    ),
    7: ("order_queue/queue_core.py", '"a pending order has its content"\n', "record.order.quantity == 7"),
}
SERVICES = {4: "order_executor", 5: "db_node", 6: "payment"}


def copy_with_bugs(folder: Path, bugs: Iterable[tuple[str, str, str]], statement: str) -> None:
    for package in PACKAGES:
        shutil.copytree(ROOT / package, folder / package)
    for file, line, condition in bugs:
        source = (folder / file).read_text()
        assert source.count(line) == 1, file
        (folder / file).write_text(source.replace(line, f"{line}        if {condition}:\n            {statement}\n"))


def output_of(system: RunningSystem, *words: str) -> str:
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(system.data_directory), *words]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout


def test_each_bug_delays_only_its_order_until_it_is_cancelled_or_fixed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code = tmp_path / "code"
    copy_with_bugs(code, BUGS.values(), "raise KeyError")
    monkeypatch.chdir(code)
    system = RunningSystem(tmp_path / "data", FIXED_PAYMENT_OUTCOMES | WITHOUT_MODEL)
    bookstore = partial(output_of, system)

    with system, httpx.Client(base_url=system.orchestrator_url, timeout=60, trust_env=False) as http:
        set_stock(system, {"Book A": 100})
        pids = [process.pid for process in system.state.processes]

        def place(copies: int) -> httpx.Response:
            return http.post("/v2/checkout", json=order_body(("Book A", copies)))

        def state_of(copies: int) -> dict:
            return http.get(f"/v2/orders/{failing[copies]}").json()

        failing = {copies: place(copies).json()["orderId"] for copies in SERVICES}
        assert place(7).json()["error"]["code"] == "order_unconfirmed"
        assert http.post("/checkout", json=order_body(("Book A", 1))).json()["status"] == "Order Approved"

        def names_every_order() -> bool:
            lines = bookstore("status").splitlines()
            return all(
                Containing(failing[copies], f"{service} raised KeyError at {BUGS[copies][0]}", "orders cancel") in lines
                for copies, service in SERVICES.items()
            )

        eventually(names_every_order, lambda: bookstore("status"), 60)
        assert "order_queue/queue_core.py" in bookstore("status")
        assert bookstore("orders", "list", "--state", "pending").count("raised KeyError") == len(failing)
        for copies in (4, 5):
            assert "is cancelled" in bookstore("orders", "cancel", failing[copies])
            assert [reason["code"] for reason in state_of(copies)["reasons"]] == ["cancelled"]
        assert [process.pid for process in system.state.processes] == pids

        shutil.copy(ROOT / BUGS[6][0], code / BUGS[6][0])
        psutil.Process(system.pid(PAYMENT)).terminate()
        eventually(lambda: state_of(6)["status"] == "Order Approved", lambda: str(state_of(6)), 60)
        assert stock(system)["Book A"] == 100 - 1 - 6
        assert "Mismatches: 0" in bookstore("audit")


@pytest.mark.parametrize(
    ("copies", "process"), [(6, PAYMENT), (7, "order_queue")], ids=["on a worker thread", "on the event loop"]
)
def test_status_and_the_log_name_the_line_of_an_endless_loop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, copies: int, process: str
) -> None:
    code = tmp_path / "code"
    loop = "while True: pass"
    copy_with_bugs(code, [BUGS[copies]], loop)
    monkeypatch.chdir(code)
    file = BUGS[copies][0]
    line = [each.strip() for each in (code / file).read_text().splitlines()].index(loop) + 1

    with RunningSystem(tmp_path / "data", FIXED_PAYMENT_OUTCOMES | WITHOUT_MODEL) as system:
        url = f"{system.orchestrator_url}/v2/checkout"
        httpx.post(url, json=order_body(("Book A", copies)), timeout=60, trust_env=False)
        status = partial(output_of, system, "status")
        eventually(lambda: Containing(process, "endless loop", f"{file}:{line}") in status().splitlines(), status, 60)
        assert f'{file}", line {line}' in output_of(system, "logs", process)
