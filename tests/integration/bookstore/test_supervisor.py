"""The supervisor restarts processes that exit, and leaves no process running when it stops."""

import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import Mock

import psutil
import pytest

from tests.integration.bookstore.watched_supervisor import Watched
from tests.support.platforms import needs_linux

SLEEPER = "import time; print('up', flush=True); time.sleep(600)"
IGNORES_SIGTERM = "import signal, time; signal.signal(signal.SIGTERM, signal.SIG_IGN); time.sleep(600)"

TALKER = """
import os, sys, time
print("first line" + "." * 5_000, file=sys.stderr, flush=True)
while os.fstat(2).st_size > 4_096:
    time.sleep(0.01)
sys.exit("last line")
"""


@pytest.fixture
async def watched(tmp_path: Path) -> AsyncIterator[Watched]:
    watched = Watched(tmp_path, first=SLEEPER, second=SLEEPER)
    watched.supervisor.start()
    await watched.until(lambda: watched.supervisor.all_healthy)
    yield watched
    await watched.supervisor.stop()


async def test_a_killed_process_is_restarted_and_counted(watched: Watched) -> None:
    killed = watched["second"].pid
    assert killed is not None
    os.kill(killed, signal.SIGKILL)
    await watched.until(lambda: watched["second"].pid not in (None, killed) and watched["second"].healthy)
    assert watched["second"].restarts == 1
    assert watched["second"].exit_status == -signal.SIGKILL
    assert watched["first"].restarts == 0


@needs_linux("CPU affinity")
@pytest.mark.parametrize("cores", [1, 2, 3])
async def test_only_the_orchestrator_stays_on_one_core_and_only_if_there_are_two(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cores: int
) -> None:
    usable = psutil.Process().cpu_affinity()
    # The highest core must exist, because it is the one that is chosen.
    monkeypatch.setattr(os, "sched_getaffinity", lambda _pid: {usable[-1] - lower for lower in range(cores)})
    watched = Watched(tmp_path, orchestrator=SLEEPER, other=SLEEPER)
    watched.supervisor.start()
    try:
        await watched.until(lambda: watched.supervisor.all_healthy)
        assert psutil.Process(watched["orchestrator"].pid).cpu_affinity() == (usable[-1:] if cores == 2 else usable)
        assert psutil.Process(watched["other"].pid).cpu_affinity() == usable
    finally:
        await watched.supervisor.stop()


@pytest.mark.parametrize("cause", ["exit", "signal"])
async def test_an_exit_or_a_signal_starts_a_round_of_probes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cause: str
) -> None:
    monkeypatch.setattr("bookstore.launcher.supervisor.PROBE_INTERVAL_S_STEADY", 1e9)
    watched = Watched(tmp_path, only=SLEEPER)
    watched.supervisor.start()
    try:
        await watched.until(lambda: watched.supervisor.all_healthy)
        if cause == "exit":
            psutil.Process(watched["only"].pid).kill()
        else:
            watched.prober.unhealthy.add("only")
            watched["only"].send_signal(signal.SIGSTOP)
        await watched.until(lambda: not watched.supervisor.all_healthy)
        watched.prober.unhealthy.clear()
        await watched.until(lambda: watched.supervisor.all_healthy)
    finally:
        await watched.supervisor.stop()


async def test_a_process_is_restarted_after_a_bug_in_the_supervisor(
    watched: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watched.supervisor, "_record_exit", Mock(side_effect=KeyError))
    killed = watched["second"].pid
    watched["second"].send_signal(signal.SIGKILL)
    await watched.until(lambda: watched["second"].pid not in (None, killed))


async def test_stop_leaves_no_process(watched: Watched) -> None:
    pids = [watched["first"].pid, watched["second"].pid]
    await watched.supervisor.stop()
    assert not any(psutil.pid_exists(pid) for pid in pids if pid is not None)


async def test_a_paused_process_is_stopped_too(watched: Watched) -> None:
    pid = watched["second"].pid
    assert pid is not None
    os.kill(pid, signal.SIGSTOP)
    await watched.supervisor.stop()
    assert not psutil.pid_exists(pid)


async def test_a_process_that_ignores_the_signal_is_killed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bookstore.launcher.supervisor.STOP_TIMEOUT_S", 0.5)
    watched = Watched(tmp_path, first=SLEEPER, stubborn=IGNORES_SIGTERM)
    watched.supervisor.start()
    await watched.until(lambda: watched.supervisor.all_healthy)
    pid = watched["stubborn"].pid
    await watched.supervisor.stop()
    assert pid is not None
    assert not psutil.pid_exists(pid)


async def test_a_log_stays_short_and_keeps_the_last_lines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bookstore.launcher.supervisor.LOG_BYTES_MAX", 4_096)
    monkeypatch.setattr("bookstore.launcher.supervisor.LOG_INTERVAL_S", 0.05)
    watched = Watched(tmp_path, talker=TALKER)
    watched.supervisor.start()
    await watched.until(lambda: watched["talker"].restarts == 1)
    await watched.supervisor.stop()
    log = (tmp_path / "talker.log.1").read_text() + (tmp_path / "talker.log").read_text()
    assert log == "first line" + "." * 5_000 + "\nlast line\n"
