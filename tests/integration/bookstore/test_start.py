"""The bookstore starts even after a power failure, or with environment variables that are meant for other programs."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bookstore.launcher import postgres, state
from bookstore.launcher.system import free_ports, ports_in_use
from bookstore.testing.running import RunningSystem
from tests.support.command import bookstore as run
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.cluster.topology import HOST
from utils.rpc.transport import CLEAR_TEXT, Credentials, credentials_for

WAIT_S = 60
PROXIES = ("http_proxy", "https_proxy", "all_proxy", "grpc_proxy")


# Not in CI: it starts a shop of its own, for a rare condition.
@pytest.mark.slow
@pytest.mark.system
def test_settings_for_other_programs_do_no_harm(tmp_path: Path) -> None:
    with socket.create_server((HOST, 0)) as proxy:
        url = f"http://{HOST}:{proxy.getsockname()[1]}"
        settings = dict.fromkeys((*PROXIES, *map(str.upper, PROXIES)), url)
        settings |= {"no_proxy": "", "PGSSLMODE": "require", "PGOPTIONS": "-c nonsense=1"}
        settings |= {
            "PGCLIENTENCODING": "LATIN1",
            "PYTHONWARNINGS": "error",
            "PYTHONOPTIMIZE": "2",
            "SSLKEYLOGFILE": "/nowhere/x",
        }
        settings |= {"LOG_LEVEL": "info", "TMPDIR": "/nowhere", "LC_ALL": "tr_TR.ISO-8859-9", "DATABASE_URL_FILE": "/x"}
        with RunningSystem(tmp_path / "Meine Bücher", {**ONE_NODE, **WITHOUT_MODEL, **settings}):
            proxy.setblocking(False)
            with pytest.raises(BlockingIOError):
                proxy.accept()


# Not in CI: it starts a shop of its own, for a rare condition.
@pytest.mark.slow
@pytest.mark.system
def test_a_wrong_setting_is_named_and_the_start_is_abandoned(tmp_path: Path) -> None:
    with pytest.raises(RuntimeError, match="cannot start: configuration: LOG_LEVEL must be one of"):
        RunningSystem(tmp_path, {**ONE_NODE, "LOG_LEVEL": "loud"}).start()
    assert not state.is_locked(tmp_path)
    assert not list(tmp_path.rglob("postmaster.pid")), "PostgreSQL was not shut down"


# Not in CI: it starts a shop of its own, for a rare condition.
@pytest.mark.slow
@pytest.mark.system
def test_another_thread_gets_no_address_before_the_operators_certificate(tmp_path: Path) -> None:
    system = RunningSystem(tmp_path, {**ONE_NODE, **WITHOUT_MODEL})

    def credentials() -> Credentials | None:
        with contextlib.suppress(RuntimeError):
            return credentials_for(system.address("db-node1"))
        return None

    with ThreadPoolExecutor() as threads:
        first = threads.submit(eventually, credentials, "the database has an address", WAIT_S, pause_s_max=0.02)
        with system:
            assert first.result() is not CLEAR_TEXT


@contextlib.contextmanager
def preparing(tmp_path: Path) -> Iterator[tuple[subprocess.Popen[str], list[str]]]:
    """Starts a bookstore whose initdb hangs.

    Yields the process and a command prefix. Append a subcommand to the prefix to run it against this bookstore.
    """
    programs = tmp_path / "programs"
    programs.mkdir()
    for name in ("postgres", "initdb"):
        (programs / name).write_text(f"#!/bin/sh\ntouch {tmp_path}/begun\nexec sleep {WAIT_S}\n")
        (programs / name).chmod(0o755)
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(tmp_path / "data [old]")]
    environment = {**os.environ, "POSTGRES_BIN": str(programs)}
    # Under `nohup`, SIGHUP is ignored, and the child would inherit that setting. Installing a handler prevents this,
    # because exec resets a handled signal to its default action.
    outside = signal.signal(signal.SIGHUP, lambda *_: None)
    with subprocess.Popen(
        [*command, "up", "--free-ports"], env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as bookstore:
        signal.signal(signal.SIGHUP, outside)
        try:
            eventually(lambda: (tmp_path / "begun").exists() or bookstore.poll() is not None, "initdb runs", WAIT_S)
            assert bookstore.poll() is None
            yield bookstore, command
        finally:
            bookstore.kill()


def test_a_bookstore_that_prepares_its_start_is_found_and_stopped(tmp_path: Path) -> None:
    with preparing(tmp_path) as (bookstore, command):
        for query in (("status",), ("db", "status")):
            assert "The bookstore is starting" in run(tmp_path / "data [old]", *query).stderr
        with subprocess.Popen([*command, "down"], stdout=subprocess.PIPE, text=True) as down:
            assert bookstore.wait(WAIT_S / 2) == 1
            assert down.communicate()[0] == "Stopped.\n"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGHUP])
def test_ctrl_c_and_a_closed_terminal_end_a_long_preparation(tmp_path: Path, number: signal.Signals) -> None:
    with preparing(tmp_path) as (bookstore, _):
        bookstore.send_signal(number)
        output, _ = bookstore.communicate(timeout=WAIT_S / 2)
    assert f"{tmp_path}/data [old]/logs" in output
    assert output.endswith("\nStopped.\n")


@contextlib.contextmanager
def running(*command: str, environment: Mapping[str, str] | None = None) -> Iterator[subprocess.Popen[bytes]]:
    process = subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL)
    try:
        yield process
        assert process.poll() is None
    finally:
        process.kill()
        process.wait()


def test_postgres_starts_if_another_process_has_the_pid_in_its_lock_file(tmp_path: Path) -> None:
    """A pid can be reused after a power failure."""
    (port,) = free_ports(["postgres"]).values()
    postgres.prepare(tmp_path, port)
    with running("sleep", str(WAIT_S)) as unrelated:
        (tmp_path / "postgres" / "postmaster.pid").write_text(f"{unrelated.pid}\n")
        spec = postgres.prepare(tmp_path, port)
        with running(*spec.command, environment=spec.environment) as server:
            # Also stop waiting if the server exits. In that case, `running` fails the test when this block ends.
            eventually(lambda: ports_in_use({"postgres": port}) or server.poll() is not None, "it listens", WAIT_S)
