"""A command makes all its RPCs on one event loop. With a second one, gRPC sometimes prints "Event loop is closed"."""

import asyncio
import os
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from bookstore.cli import backup, status, upgrade, warnings
from bookstore.launcher import state
from bookstore.launcher.ports import reserve_ports
from tests.support.command import output_of
from utils.cluster.topology import ProcessState

NAMES = ("order_queue_1", "payment-service")


@pytest.mark.parametrize("command", ["status", "upgrade finish"])
def test_the_steps_of_a_command_share_one_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str) -> None:
    loops = []

    def step(result: object) -> Callable[..., Awaitable[object]]:
        async def call(*_: object, **__: object) -> object:
            loops.append(asyncio.get_running_loop())
            return result

        return call

    monkeypatch.setattr(status, "version_by_process", step(dict.fromkeys(NAMES, "1.2")))
    monkeypatch.setattr(warnings, "advise", step([]))
    monkeypatch.setattr(warnings, "current_warnings", step(warnings.Warnings([])))
    monkeypatch.setattr(upgrade, "needs_finishing", step(result=True))
    monkeypatch.setattr(backup, "_database_url", lambda _: "")
    monkeypatch.setattr(backup, "_write", lambda _path, _arguments, _source, shop, **_: shop.run(step(None)))
    monkeypatch.setattr(upgrade, "finish", step(None))
    (tmp_path / "sample_books").write_text("on")
    ports = zip(NAMES, reserve_ports(2), strict=True)
    processes = tuple(ProcessState(name, port, os.getpid(), healthy=True, restarts=0) for name, port in ports)
    with state.lock(tmp_path):
        state.write_state(tmp_path, state.SystemState(os.getpid(), ready=True, page="", processes=processes))
        output_of(tmp_path, *command.split())
    assert loops == [loops[0]] * 3
