"""`bookstore status` prints the advice, and a live shop's warnings."""

import asyncio
import os
import sys
from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli import main, warnings
from bookstore.launcher import environment, state
from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.system import PAGE
from bookstore.operation.advice import Advice
from bookstore.shop.extensions.cli import checks as shop_checks
from tests.support.frontend.serving import served
from utils.cluster.topology import ORCHESTRATOR, ProcessState
from utils.etcd.config import OPEN_ETCD
from utils.observe import bugs
from utils.rpc.errors import Unavailable
from utils.rpc.server import RpcServer
from utils.settings.schema import OnCollection, ShopSettings


@pytest.mark.parametrize("is_complete", [True, False])
def test_status_prints_the_warnings_and_says_if_some_are_unknown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], is_complete: bool
) -> None:
    found = warnings.Warnings(["SMTP_URL is not set."], is_complete)
    monkeypatch.setattr(environment, "prepare", lambda: None)
    monkeypatch.setattr(warnings, "current_warnings", mock.AsyncMock(return_value=found))
    monkeypatch.setattr(warnings, "advise", mock.AsyncMock(return_value=[Advice("A node is down.")]))
    monkeypatch.setattr(sys, "argv", ["bookstore", "--data-dir", str(tmp_path), "status"])
    process = ProcessState("payment-service", reserve_ports(1)[0], os.getpid(), healthy=True, restarts=0)
    with state.lock(tmp_path):
        state.write_state(tmp_path, state.SystemState(os.getpid(), ready=True, page="", processes=(process,)))
        main.main()
    printed = capsys.readouterr().out
    assert "Warning: SMTP_URL is not set." in printed
    assert "Warning: A node is down." in printed
    assert ("could not be checked" not in printed) == is_complete


@pytest.mark.parametrize(("mail_problems", "is_etcd_open"), [(["SMTP_URL is not set."], True), ([], False)])
async def test_an_outage_of_postgresql_hides_no_other_warning(monkeypatch, mail_problems, is_etcd_open):
    archive = mock.Mock(CheckArchive=mock.AsyncMock(side_effect=Unavailable("PostgreSQL is unavailable")))
    monkeypatch.setattr(shop_checks, "DatabaseClient", lambda _: mock.AsyncMock())
    monkeypatch.setattr(shop_checks.stored, "decode", lambda _: ShopSettings(on_collection=OnCollection()))
    monkeypatch.setattr(shop_checks.providers, "mail_problems", mock.AsyncMock(return_value=mail_problems))
    monkeypatch.setattr(shop_checks, "ArchiveServiceStub", lambda _: archive)
    system = mock.Mock(addresses=lambda _: [f"127.0.0.1:{reserve_ports(1)[0]}"])
    system.processes, system.is_etcd_open = (), is_etcd_open
    expected = [OPEN_ETCD, *mail_problems] if is_etcd_open else mail_problems
    assert await warnings.current_warnings(system, fresh=False) == (expected, False)


async def test_an_incomplete_check_neither_repeats_nor_resolves_a_warning(monkeypatch):
    checks = [(["Backup."], True), (["Mail."], False), ([], False), (["Mail.", "Backup."], True), ([], True)]
    monkeypatch.setattr(warnings, "current_warnings", mock.AsyncMock(side_effect=checks))
    monkeypatch.setattr(warnings, "INTERVAL_S", 0)
    news = warnings.news(mock.AsyncMock())
    lines = [await anext(news) for _ in range(3)]
    assert lines == ["Warning: Backup.", "Warning: Mail.", "The problems above are resolved."]
    assert warnings.current_warnings.await_count == len(checks)


async def test_up_prints_each_lasting_problem_once_and_at_startup_only_what_needs_the_owner(monkeypatch, tmp_path):
    starting, stopped, passing = Advice("Starting."), Advice("Stopped.", needs_owner=True), Advice("Blip.", "", True)
    checks = [[starting, passing], [starting, stopped], [starting, stopped], [stopped]]
    # The problem ends and returns, and the shop is never without advice in between.
    checks += [[passing], [stopped], [stopped], []]
    monkeypatch.setattr(warnings, "advise", mock.AsyncMock(side_effect=checks))
    monkeypatch.setattr(warnings, "ADVICE_PAUSE_S_MIN", 0)
    changes, waits = asyncio.Queue(), []
    payment = ProcessState("payment-service", 15080, 1, healthy=True, restarts=0)
    changes.put_nowait(state.SystemState(1, ready=False, page="", processes=(payment,)))
    lines = warnings.lasting_advice(tmp_path, changes, waits.append)
    assert [await anext(lines) for _ in range(3)] == [*["Warning: Stopped."] * 2, "The problems above are resolved."]
    assert waits == [*[True] * 7, False]


async def test_status_names_the_bugs_of_services_that_serve_http_or_grpc(monkeypatch, tmp_path):
    token_file = tmp_path / "token"
    token_file.write_text("secret")
    monkeypatch.setattr(bugs, "problems", lambda: ["raised a KeyError."])
    monkeypatch.setattr(shop_checks, "DatabaseClient", mock.Mock(side_effect=Unavailable("no leader")))
    (closed_port,) = reserve_ports(1)
    verifier = RpcServer("127.0.0.1:0", node_id="transaction_verification")
    await verifier.start()
    with served(closed_port, token="secret") as page:
        ports = {PAGE: page.port, ORCHESTRATOR: closed_port, "transaction_verification": verifier.port}
        processes = tuple(ProcessState(name, port, 1, healthy=True, restarts=0) for name, port in ports.items())
        system = state.SystemState(1, ready=True, page="", processes=processes, token_file=str(token_file))
        found, _ = await warnings.current_warnings(system, fresh=True)
    await verifier.stop()
    assert found == [f"{PAGE} raised a KeyError.", "transaction_verification raised a KeyError."]


async def test_status_in_the_operators_container_asks_each_process(tmp_path, monkeypatch, capsys) -> None:
    server = RpcServer("127.0.0.1:0", node_id="loyalty")
    server.report_problem(lambda: "has a full disk.")
    await server.start()
    await server.set_serving(True)
    down = f"127.0.0.1:{reserve_ports(1)[0]}"
    for name in ("DB_NODES", "ORDER_QUEUE", "ORDER_EXECUTOR", "PAYMENT_SERVICE", "FRAUD_DETECTION", "ORCHESTRATOR"):
        monkeypatch.setenv(name, down)
    monkeypatch.setenv("PARTICIPANTS", f"loyalty=127.0.0.1:{server.port}")
    monkeypatch.setenv("REMOTE_SHOP", "on")
    monkeypatch.setattr(environment, "prepare", lambda: None)
    monkeypatch.setattr(shop_checks, "_TIMEOUT_S", 0.01)
    monkeypatch.setattr(warnings, "advise", mock.AsyncMock(return_value=[Advice("An order is stuck.")]))
    try:
        await asyncio.to_thread(main.main, ["--data-dir", str(tmp_path), "status"])
    finally:
        await server.stop(grace_s=0)
    printed = capsys.readouterr().out
    health = {row[0]: row[2] for row in map(str.split, printed.splitlines()) if row[1].startswith("127.0.0.1:")}
    assert health.pop("loyalty") == "healthy"
    assert health == dict.fromkeys((*warnings.SERVICES, "fraud_detection", ORCHESTRATOR), "down")
    assert "Warning: An order is stuck." in printed
    assert "Warning: loyalty has a full disk." in printed
