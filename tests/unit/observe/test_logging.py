import json
import os
import re
import signal
import subprocess
import sys
from datetime import datetime
from pathlib import Path

import pytest

from utils.config import ConfigError, from_environment
from utils.observe.log_buffer import LINES_MAX
from utils.observe.logging import LogConfig

PROGRAM = """
import logging, os, signal, sys, time
from utils.observe import log_buffer
from utils.observe.logging import configure_logging, get_logger
log_buffer.DELAY_S = {delay_s}
configure_logging("a service", "a node")
log = get_logger()
def die():
    os.kill(os.getpid(), signal.SIGKILL)
{statements}
"""


def command(statements: str, delay_s: float = 3_600) -> list[str]:
    return [sys.executable, "-c", PROGRAM.format(statements=statements, delay_s=delay_s)]


def logged(statements: str) -> list[dict]:
    """Runs the statements in a process whose batches are never due, and returns the lines that it wrote."""
    process = subprocess.run(command(statements), capture_output=True, text=True, check=False)
    assert process.returncode in (0, -signal.SIGKILL), process.stderr
    return [json.loads(line) for line in process.stderr.splitlines()]


def test_only_routine_lines_about_orders_wait_and_the_order_of_lines_is_kept() -> None:
    lines = logged(
        "log.info('one', order_id='a'); log.warning('two', order_id='a'); log.info('three', order_id='a');"
        "log.info('four'); logging.getLogger('library').error('fi%s', 've'); log.info('six', order_id='a'); die()"
    )
    assert [(line["event"], line["level"]) for line in lines] == [
        ("one", "info"), ("two", "warning"), ("three", "info"), ("four", "info"), ("five", "error"),
    ]  # fmt: skip


def test_the_exception_of_a_library_is_logged() -> None:
    (line,) = logged("logging.error('failed', exc_info=KeyError('title'))")
    assert (line["event"], line["exception"]) == ("failed", "KeyError: 'title'")


def test_waiting_lines_are_written_at_exit_masked_and_with_the_time_of_their_event() -> None:
    first, second = logged(
        "log.info('one', order_id='a', cvv='123'); now = time.time();"
        "log.info('two', order_id='a', now=now, odd={(): 1})"
    )
    at_s = datetime.fromisoformat(first.pop("timestamp")).timestamp()
    assert at_s <= float(second["now"]) + 1e-6
    assert first == {
        "event": "one", "order_id": "a", "cvv": "***", "service": "a service", "node_id": "a node", "level": "info",
    }  # fmt: skip
    assert second["odd"] == "{(): 1}"


def test_no_line_waits_while_debugging(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOG_LEVEL", "DEBUG")
    assert [line["event"] for line in logged("log.info('one', order_id='a'); die()")] == ["one"]


def test_a_full_batch_is_written_without_delay() -> None:
    assert len(logged(f"[log.info('one', order_id='a') for _ in range({LINES_MAX + 1})]; die()")) == LINES_MAX


def test_a_waiting_line_is_written_although_no_other_line_follows() -> None:
    statements = "for line in sys.stdin: log.info(line.strip(), order_id='a')"
    with subprocess.Popen(
        command(statements, 0.01), stdin=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0
    ) as process:
        for event in ("one", "two"):
            process.stdin.write(f"{event}\n".encode())
            assert json.loads(process.stderr.readline())["event"] == event


LIBRARY_THAT_LOGS_UNDER_ITS_LOCK = """
import threading
lock, is_held, is_writing = threading.Lock(), threading.Event(), threading.Event()
def library():
    with lock:
        is_held.set()
        is_writing.wait()
        logging.getLogger("library").warning("two")
class Finalizer:
    # This runs while the line is being written, as a finalizer does in a garbage collection.
    def __repr__(self):
        is_writing.set()
        with lock:
            return "finalized"
threading.Thread(target=library).start()
is_held.wait()
log.info("one", value=Finalizer())
"""


def test_a_library_that_logs_under_a_lock_that_the_writer_needs_causes_no_deadlock() -> None:
    program = command(LIBRARY_THAT_LOGS_UNDER_ITS_LOCK, 0.01)
    process = subprocess.run(program, capture_output=True, text=True, check=True, timeout=30)
    assert [json.loads(line)["event"] for line in process.stderr.splitlines()] == ["one", "two"]


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this platform has no /dev/full")
def test_a_process_keeps_running_when_its_log_disk_is_full() -> None:
    statements = "[log.error('the disk is full') for _ in range(1_000)]; print('went on')"
    with Path("/dev/full").open("w") as full:
        process = subprocess.run(command(statements), stdout=subprocess.PIPE, stderr=full, text=True, check=False)
    assert process.stdout == "went on\n"


def test_the_message_comes_first() -> None:
    lines = logged("log.info('one', order_id='a'); log.warning('two', why='b'); logging.error('three')")
    assert [next(iter(line)) for line in lines] == ["event"] * 3


def test_the_text_format_covers_libraries_masks_secrets_and_survives_odd_values(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("LOG_FORMAT", "text")
    statements = "loop = []; loop.append(loop); log.info('one', cvv='123', odd=loop); logging.warning('two')"
    process = subprocess.run(command(statements), capture_output=True, text=True, check=True)
    assert [line.split()[1:] for line in process.stderr.splitlines()] == [
        ["INFO", "a_node", "-", "one", "cvv=***", 'odd="[[...]]"'],
        ["WARN", "a_node", "-", "two"],
    ]


def test_an_unknown_format_is_refused() -> None:
    with pytest.raises(ConfigError, match="LOG_FORMAT must be one of json, text, not 'pretty'"):
        from_environment(LogConfig, {"LOG_FORMAT": "pretty"})


@pytest.mark.parametrize("setup", ["", "logging.configure_logging('a service', 'a node')"], ids=["command", "service"])
def test_a_traceback_shows_no_local_variables(setup: str, tmp_path: Path) -> None:
    program = tmp_path / "program.py"
    program.write_text(f"""
import rich, sys
from utils.observe import logging
{setup}
def pay(key):
    raise ValueError("it failed")
try:
    pay(sys.argv[1])
except ValueError:
    logging.get_logger().exception("a task failed")
""")
    run = f"import runpy; runpy.run_path({str(program)!r})"
    output = subprocess.check_output([sys.executable, "-c", run, "sk_hidden"], stderr=subprocess.STDOUT, text=True)
    assert "sk_hidden" not in output
    assert "ValueError: it failed" in output


def test_an_exception_that_is_logged_as_an_error_is_a_problem_without_its_message_while_it_is_recent() -> None:
    *_, recent, later = logged("""
from utils.observe import bugs, counters
from utils.runtime.retries import is_worth_logging
try: counters.count([])
except TypeError: log.warning("expected", exc_info=True)
for _ in range(2):
    try: is_worth_logging("Ada")
    except AttributeError: log.exception("a call failed")
log.info("recent", problems=bugs.problems())
bugs.RECENT_MINUTES = 0
log.info("later", problems=bugs.problems())
""")
    (problem,) = recent["problems"]
    assert re.search(r"AttributeError at utils/runtime/retries.py:\d+ .*5 minutes", problem)
    assert "Ada" not in problem
    assert "has no attribute" not in problem
    assert later["problems"] == []


def test_a_bug_is_not_blamed_on_the_callers_of_its_service() -> None:
    *_, caller = logged("""
import asyncio
from orchestrator.verification import REQUIRED, _require_approval
from utils.observe import bugs
from utils.rpc.dispatch import run_unary
from utils.rpc.errors import Internal, from_status, to_status
try: asyncio.run(run_unary("Check", lambda *_: 1 / 0, None, 60))
except Internal as error: response = from_status(to_status(error))
try: _require_approval(dict.fromkeys(REQUIRED, response))
except Internal: log.exception("a request failed")
log.info("recent", problems=bugs.problems())
""")
    (problem,) = caller["problems"]
    assert problem.startswith("raised an unexpected ZeroDivisionError")


def test_a_bug_in_an_added_participant_is_a_problem(tmp_path: Path) -> None:
    program = tmp_path / "loyalty" / "__main__.py"
    program.parent.mkdir()
    program.write_text("""from utils.observe import bugs
try: 1 / 0
except ZeroDivisionError as error: bugs.record(error)
print(*bugs.problems())
""")
    environment = os.environ | {"PYTHONPATH": str(tmp_path)}
    printed = subprocess.check_output([sys.executable, "-m", "loyalty"], env=environment, text=True)
    assert printed.startswith(f"raised an unexpected ZeroDivisionError at {program}:2 ")
