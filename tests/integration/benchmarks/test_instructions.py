"""The workloads of `make bench-instructions` replace parts of the product by name, so a refactoring can break them."""

import subprocess
import sys

import pytest

from benchmarks.instructions.__main__ import WORKLOADS

PROGRAM = """
import contextlib, pkgutil
@contextlib.contextmanager
def measured():
    yield
    print("measured")
pkgutil.resolve_name("benchmarks.instructions.{function}")(measured)
"""


@pytest.mark.parametrize("name", ["orchestrator", "clusters"])
def test_a_workload_gets_its_orders_approved_in_one_measured_block(name: str) -> None:
    program = PROGRAM.format(function=WORKLOADS[name].function)
    process = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (process.returncode, process.stdout) == (0, "measured\n"), process.stderr[-2_000:]
