"""A real service that loops is named with its line, and one that only pauses or waits is not."""

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from bookstore.launcher.hang_reason import hang_of
from tests.integration.bookstore.watched_supervisor import Watched
from tests.support.platforms import needs_linux
from tests.support.waiting import TIMEOUT_S
from utils.runtime.endless_loops import BEGIN_EVENT, END_EVENT

ORDER_ID = "a" * 32
SERVICE = f"""
import asyncio, itertools, os, signal, time
from utils.api.wsgi import run_app
from utils.runtime import endless_loops
from utils.observe.logging import configure_logging
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.service import run_service

endless_loops.BUSY_S = 0.15
endless_loops.INTERVAL_S = 0.02

def compute():
    return sum(range(10_000))

def loop(is_over=bool, order_id="{ORDER_ID}"):
    while not is_over(): compute()

def keep_the_gil():
    sum(itertools.count())

async def loop_until_reported():
    loop(endless_loops.problems)
    print(*endless_loops.problems())

def app(_environ, start_response):
    asyncio.run(loop_until_reported())
    start_response("200 OK", [])
    return []

async def until_withdrawn():
    while endless_loops.problems():
        await asyncio.sleep(0.01)

async def main(stopping):
    configure_logging("service", "service")
    await asyncio.sleep(0)
    %s

run_service(main)
"""


def place_of(source: str) -> str:
    return f"<string>:{SERVICE.splitlines().index(source) + 1}"


LOOP = place_of("    while not is_over(): compute()")


@pytest.mark.parametrize(
    ("body", "log_format", "place"),
    [
        ("loop()", "json", f"{LOOP}, for order {ORDER_ID}"),
        ("loop()", "text", f"{LOOP}, for order {ORDER_ID[:8]}"),
        ("keep_the_gil()", "json", place_of("    sum(itertools.count())")),
    ],
)
async def test_the_launcher_names_the_line_of_a_process_that_loops(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, body: str, log_format: str, place: str
) -> None:
    monkeypatch.setenv("LOG_FORMAT", log_format)
    # The program has no file, so the frames of the shop's own code would be preferred to its frames.
    monkeypatch.setattr("utils.observe.tracebacks.PACKAGES", ())
    watched = Watched(tmp_path, service=SERVICE % body)
    watched.prober.unhealthy.add("service")
    watched.supervisor.start()
    try:
        await watched.until(lambda: watched["service"].problem != "")
        assert watched["service"].problem == f"service does not respond. It may be in an endless loop at {place}."
    finally:
        watched["service"].send_signal(signal.SIGKILL)
        await watched.supervisor.stop()


def run(body: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", SERVICE % body]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=TIMEOUT_S)


@needs_linux("the CPU clock of a thread")
@pytest.mark.parametrize(
    "start",
    ["asyncio.to_thread(run_app, app, {})", "asyncio.wrap_future(BlockingRuntime().submit(loop_until_reported()))"],
    ids=["a request", "the thread of the calls"],
)
def test_a_loop_on_another_thread_is_a_problem_until_it_ends(start: str) -> None:
    service = run(f"await {start}; await until_withdrawn()")
    assert "endless loop" in service.stdout
    assert LOOP in service.stdout
    assert [json.loads(line)["event"] for line in service.stderr.splitlines()] == [BEGIN_EVENT, END_EVENT]
    assert hang_of("service", service.stderr) == ""


def test_a_process_that_is_paused_or_waits_is_not_blamed() -> None:
    pause = "os.system(f'kill -STOP {os.getpid()}; sleep 0.4; kill -CONT {os.getpid()}')"
    assert run(f"{pause}; time.sleep(0.4)").stderr == ""
