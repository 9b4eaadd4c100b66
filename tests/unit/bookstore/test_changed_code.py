"""`bookstore status` shows each process's version, and warns if the code has changed under the running shop."""

import os
import re
import tomllib
from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli import warnings
from bookstore.launcher import code, state
from bookstore.launcher.code import Code
from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.versions import version_by_process
from tests.support.command import output_of
from utils.cluster.topology import ProcessState
from utils.rpc import server as rpc_server
from utils.runtime.version import VERSION
from utils.source import PACKAGES

WARNING = "Warning: The code has changed since the shop started"


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def status(directory: Path, started_with: Code | None, dev_socket: str = "") -> tuple[list[str], str]:
    """Returns the versions of a process and of one that has restarted, and the whole output."""
    processes = (
        ProcessState("orchestrator", 1, os.getpid(), healthy=True, restarts=0),
        ProcessState("frontend", 2, os.getpid(), healthy=True, restarts=1),
    )
    with (
        state.lock(directory),
        mock.patch.object(warnings, "print_advice"),
        mock.patch.object(warnings, "local_clusters"),
    ):
        system = state.SystemState(
            1, ready=False, page="", processes=processes, code=started_with, dev_socket=dev_socket
        )
        state.write_state(directory, system)
        output = output_of(directory, "status")
    header, *rows = output.splitlines()
    assert header.split() == ["process", "address", "pid", "health", "restarts", "PSS", "MB", "version"]
    return [row.split()[-1] for row in rows[:2]], output


def test_a_changed_template_is_reported_with_the_remedy_until_the_change_is_undone(tmp_path: Path) -> None:
    template = tmp_path / "orchestrator/templates/book.html"
    write(template, "old")
    started_with = Code.read(VERSION, tmp_path)
    write(template, "new")
    versions, output = status(tmp_path, started_with)
    assert versions == [VERSION, "-"]
    assert WARNING in output
    assert f"{tmp_path} down`, and then" in output
    write(template, "old")
    versions, output = status(tmp_path, started_with)
    assert versions == [VERSION, VERSION]
    assert WARNING not in output


def test_a_change_is_not_reported_under_dev(tmp_path: Path) -> None:
    started_with = Code.read(VERSION, tmp_path)
    write(tmp_path / "utils/a.py", "")
    _, output = status(tmp_path, started_with, dev_socket="a socket")
    assert WARNING not in output


def test_a_shop_that_an_earlier_release_started_is_reported(tmp_path: Path) -> None:
    versions, output = status(tmp_path, None)
    assert versions == ["<=1.1", "-"]
    assert WARNING in output


def test_only_files_that_the_shop_loads_count(tmp_path: Path) -> None:
    write(tmp_path / "utils/a.py", "")
    started_with = Code.read(VERSION, tmp_path)
    for name in ("utils/__pycache__/a.pyc", "utils/.a.py.swp", "utils/a.pyi", "utils/README.md", "tests/test_a.py"):
        write(tmp_path / name, "")
    assert not started_with.has_changed()
    (tmp_path / "utils/a.py").rename(tmp_path / "utils/b.py")
    assert started_with.has_changed()


def test_every_list_of_the_shops_packages_is_complete() -> None:
    """None of these lists has a format that can refer to another list."""
    tools = tomllib.loads((code.ROOT / "pyproject.toml").read_text())["tool"]
    contracts = {contract["type"]: contract for contract in tools["importlinter"]["contracts"]}
    lists = {
        "only-include": tools["hatch"]["build"]["only-include"],
        "root_packages": tools["importlinter"]["root_packages"],
        "layers": re.findall(r"(\w+)[\w.]*", " ".join(contracts["layers"]["layers"])),
        "ancestors": contracts["acyclic_siblings"]["ancestors"],
    }
    for name, packages in lists.items():
        assert set(packages) == set(PACKAGES), name
    assert {f"!{package}" for package in PACKAGES} <= set((code.ROOT / ".dockerignore").read_text().splitlines())


@pytest.mark.parametrize(("reported", "shown"), [("7.0.0", "7.0.0"), ("", "<=1.1")])
async def test_a_grpc_service_reports_its_own_version(
    monkeypatch: pytest.MonkeyPatch, reported: str, shown: str
) -> None:
    monkeypatch.setattr(rpc_server, "VERSION", reported)
    server = rpc_server.RpcServer("127.0.0.1:0", node_id="db-node1")
    await server.start()
    ports = {"db-node1": server.port, "db-node2": reserve_ports(1)[0]}
    processes = tuple(ProcessState(name, port, 1, healthy=True, restarts=0) for name, port in ports.items())
    try:
        system = state.SystemState(1, ready=True, page="", processes=processes)
        assert await version_by_process(system, has_code_changed=False) == {"db-node1": shown, "db-node2": "-"}
    finally:
        await server.stop(0)
