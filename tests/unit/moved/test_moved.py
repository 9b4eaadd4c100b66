"""The released import paths and `python -m` entry points of moved modules still work."""

import importlib
import os
import pkgutil
import subprocess
import sys
from pathlib import Path

import pytest

from lab.faults.in_process import SLOW_DISK, arm, has_sprung
from utils.moved import ADAPTED, MOVED, MOVED_NAMES

# These names were released, and have since been renamed or moved to another module.
RELOCATED = {
    "bookstore.system": "CLUSTER_NODES CLUSTER_NODES_MAX HOST ORCHESTRATOR PARTICIPANTS PAYMENT TRIO nodes_of",
    "bookstore.inner_faults": "cluster_of",
    "bookstore.shop_client": "expiration order_body",
}
SERVICE = """
import sys
from pathlib import Path
from utils.raft.io.files import OsFiles

OsFiles().create(Path(sys.argv[1])).sync_data()
"""


def run_module(*arguments: str, **settings: str) -> str:
    return subprocess.check_output([sys.executable, "-m", *arguments], env=os.environ | settings, text=True, timeout=60)


@pytest.mark.parametrize(("old", "new"), [(old, new) for old, new in MOVED.items() if old not in ADAPTED])
def test_an_old_path_imports_the_same_module(old: str, new: str) -> None:
    assert importlib.import_module(old) is importlib.import_module(new)
    assert sys.modules[new].__name__ == new


@pytest.mark.parametrize(("old", "new"), MOVED_NAMES.items())
def test_an_old_name_imports_the_same_object(old: str, new: str) -> None:
    assert pkgutil.resolve_name(old) is pkgutil.resolve_name(new)


@pytest.mark.parametrize(("old", "names"), RELOCATED.items())
def test_a_star_import_of_an_old_path_has_the_relocated_names(old: str, names: str) -> None:
    imported: dict[str, object] = {}
    exec(f"from {old} import *", imported)
    assert set(names.split()) <= imported.keys()


@pytest.mark.parametrize("old", {old.partition(".")[0]: old for old in (*MOVED, *MOVED_NAMES)}.values())
def test_each_package_registers_its_old_paths_in_a_fresh_interpreter(old: str) -> None:
    subprocess.run([sys.executable, "-c", f"import pkgutil; pkgutil.resolve_name({old!r})"], check=True, timeout=60)


def test_a_module_with_moved_names_still_refuses_an_unknown_name() -> None:
    with pytest.raises(AttributeError, match="has no attribute 'QUARTET'"):
        pkgutil.resolve_name("bookstore.system:QUARTET")


def test_the_old_entry_point_reaches_the_protobuf_generator() -> None:
    assert run_module("bookstore.protobuf", "--help") == run_module("utils.pb.generate", "--help")


def test_the_old_entry_point_runs_a_service_with_fault_hooks(tmp_path: Path) -> None:
    (tmp_path / "service.py").write_text(SERVICE)
    faults = tmp_path / "faults"
    arm(faults, SLOW_DISK)
    settings = {"PYTHONPATH": str(tmp_path), "NODE_ID": "order_queue_1", "INNER_FAULTS": str(faults)}
    run_module("bookstore.inner_faults", "service", str(tmp_path / "written"), **settings)
    assert has_sprung(faults)


def test_importing_a_submodule_by_its_old_path_leaves_the_new_package_intact() -> None:
    script = """
import bookstore.book_lists.tables
from bookstore.shop.book_lists import tables
print(tables.__name__, tables is bookstore.book_lists.tables)
"""
    printed = subprocess.check_output([sys.executable, "-c", script], text=True, timeout=60)
    assert printed.split() == ["bookstore.shop.book_lists.tables", "True"]
