"""The paths in ADAPTED get their names at run time, so the API check, which reads source code, cannot see them all."""

import importlib
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.released import released_code

LIST_NAMES = """
import importlib
from utils.moved import ADAPTED

for path in ADAPTED:
    for name, value in vars(importlib.import_module(path)).items():
        if name[0] != "_" and getattr(value, "__module__", "").startswith(("bookstore.", "shop_rules.", "utils.")):
            print(path, name)
"""


@pytest.mark.parametrize("commit", ["3636c48", "a8c005e", "73c8774", "e243b95", "cbb886e"])
def test_an_adapted_path_has_all_our_functions_and_classes_that_a_release_had(commit: str, tmp_path: Path) -> None:
    code = released_code(tmp_path, ".", ":!tests", ":!docs", commit=commit)
    listed = subprocess.check_output([sys.executable, "-E", "-c", LIST_NAMES], cwd=code, text=True, timeout=120)
    names = [line.split() for line in listed.splitlines()]
    assert ["bookstore.shop.orders", "list_orders"] in names
    assert [(path, name) for path, name in names if not hasattr(importlib.import_module(path), name)] == []


@pytest.mark.parametrize("name", ["orders", "bills", "refunds", "reports"])
def test_an_adapted_path_writes_tables(name: str) -> None:
    module = importlib.import_module(f"bookstore.shop.{name}")
    assert module.delimited(["title", "copies"], [["Emma", 2]], ",").decode("utf-8-sig") == "title,copies\r\nEmma,2\r\n"
    assert module.workbook("Books", ["title"], [["Emma"]]).startswith(b"PK")
