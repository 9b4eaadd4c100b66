"""Tests the slow disk and the bug in a subprocess, because their hooks patch classes globally.

tests/faults/chaos/test_crash_points.py tests the crash points.
"""

import os
import subprocess
import sys
from pathlib import Path

from lab.faults.in_process import BUG, SLOW_DISK, arm, has_sprung

WRITE = """
import sys
from pathlib import Path
from lab.faults import in_process
from utils.raft.io.files import OsFiles
in_process.install()
file = OsFiles().create(Path(sys.argv[1]))
file.write(b"x", 0)
file.sync_data()
"""


def write(folder: Path, **settings: str) -> None:
    environment = {**os.environ, "NODE_ID": "order_queue_1", **settings}
    subprocess.run([sys.executable, "-c", WRITE, str(folder / "written")], env=environment, check=True)


def test_only_a_process_with_fault_hooks_has_a_slow_disk(tmp_path: Path) -> None:
    faults = tmp_path / "faults"
    arm(faults, SLOW_DISK)
    write(tmp_path)
    assert not has_sprung(faults)
    write(tmp_path, INNER_FAULTS=str(faults))
    assert has_sprung(faults)


HOLD = """
import sqlite3
from lab.faults import in_process
from payment.payments import Charge, Payments
from tests.support.two_phase_commit.builders import attempt
from utils.domain.order import PaymentInstrument, PaymentMethod
in_process.install()
payments = Payments(sqlite3.connect(":memory:"), None)
for order in (1, 2, 1):
    try:
        print(payments.hold(attempt(order=order), Charge(100, PaymentInstrument(PaymentMethod.STRIPE, "", ""))).kind)
    except KeyError:
        print("raised")
"""


def test_the_bug_fails_only_the_first_order_and_only_while_it_is_armed(tmp_path: Path) -> None:
    def hold() -> list[str]:
        environment = {**os.environ, "NODE_ID": "payment-service", "INNER_FAULTS": str(tmp_path)}
        return subprocess.check_output([sys.executable, "-c", HOLD], env=environment, text=True).split()

    assert hold() == ["commit"] * 3
    arm(tmp_path, BUG)
    assert hold() == ["raised", "commit", "raised"]
