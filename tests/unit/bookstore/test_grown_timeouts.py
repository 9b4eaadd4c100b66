"""`bookstore status` says whose timeouts have grown, and why."""

import os
import sys
from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli import grown_timeouts, main, warnings
from bookstore.launcher import environment, state
from bookstore.launcher.ports import reserve_ports
from utils.cluster.topology import HOST, ORCHESTRATOR, ProcessState
from utils.rpc import server
from utils.runtime.delays import Growth


def system_of(**ports: int) -> state.SystemState:
    processes = tuple(ProcessState(name, port, os.getpid(), healthy=True, restarts=0) for name, port in ports.items())
    return state.SystemState(os.getpid(), ready=False, page="", processes=processes)


@pytest.mark.parametrize("has_grown", [True, False])
async def test_a_process_reports_its_growth_and_one_that_is_down_is_left_out(
    monkeypatch: pytest.MonkeyPatch, has_grown: bool
) -> None:
    closed, also_closed = reserve_ports(2)
    growth = Growth(1.23, f"{HOST}:{closed} responds late") if has_grown else None
    monkeypatch.setattr(server, "timeout_growth", lambda: growth)
    monkeypatch.setattr(grown_timeouts, "_TIMEOUT_S", 60)
    node = server.RpcServer(f"{HOST}:0", node_id="db_node_1")
    await node.start()
    system = system_of(db_node_1=node.port, db_node_2=closed, **{ORCHESTRATOR: also_closed})
    lines = await grown_timeouts.describe(system)
    await node.stop(grace_s=0)
    expected = "Timeouts in db_node_1 have grown by up to 1.2 s, because db_node_2 responds late."
    assert lines == ([expected] if has_grown else [])


def test_status_prints_one_line_for_each_cause_and_no_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    growths = [Growth(0.5, "timers fire late"), Growth(2, "etcd responds late"), None, Growth(3, "timers fire late")]
    monkeypatch.setattr(grown_timeouts, "_growth_of", mock.AsyncMock(side_effect=growths))
    monkeypatch.setattr(environment, "prepare", lambda: None)
    monkeypatch.setattr(warnings, "print_advice", mock.AsyncMock())
    monkeypatch.setattr(warnings, "local_clusters", lambda _: {})
    monkeypatch.setattr(sys, "argv", ["bookstore", "--data-dir", str(tmp_path), "status"])
    with state.lock(tmp_path):
        state.write_state(tmp_path, system_of(**dict(zip("abcd", reserve_ports(4), strict=True))))
        main.main()
    assert [line for line in capsys.readouterr().out.splitlines() if "Timeouts" in line] == [
        "Timeouts in a and d have grown by up to 3.0 s, because timers fire late.",
        "Timeouts in b have grown by up to 2.0 s, because etcd responds late.",
    ]
