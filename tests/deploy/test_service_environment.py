"""Importing `bookstore` sets variables for gRPC. A service that loads the shop must already have them."""

import os
import re
import subprocess
import sys
from pathlib import Path

from bookstore.launcher.system import PORTS, processes
from utils.cluster.topology import PAYMENT
from utils.source import ROOT

PRINT_CHANGED_VARIABLES = """
import os
before = set(os.environ.items())
import order_executor.__main__, order_queue.__main__, payment.__main__
print(sorted(name for name, _ in before ^ set(os.environ.items())))
"""


def changed_by_loading(environment: dict[str, str]) -> str:
    command = [sys.executable, "-c", PRINT_CHANGED_VARIABLES]
    return subprocess.check_output(command, cwd=ROOT, env=environment, text=True).strip()


def test_loading_the_shop_changes_no_variable_in_a_container() -> None:
    dockerfile = (ROOT / "docker/services.Dockerfile").read_text()
    assert changed_by_loading(dict(re.findall(r"\b(GRPC_\w+)=(\w+)", dockerfile))) == "[]"


def test_loading_the_shop_changes_no_variable_under_the_launcher(tmp_path: Path) -> None:
    (payment,) = (spec for spec in processes(tmp_path, PORTS, "", os.environ) if spec.name == PAYMENT)
    assert changed_by_loading(dict(payment.environment)) == "[]"
