"""What `up` and `dev` show when a service has a mistake, and how `dev` restarts it or hands it over."""

import asyncio
import contextlib
import os
import re
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from subprocess import PIPE
from unittest.mock import Mock

import psutil
import pytest

from bookstore.cli import up
from bookstore.launcher import reloading
from bookstore.launcher.handover import serve_handovers
from bookstore.launcher.logged_errors import QUIET_S, LoggedErrors
from bookstore.launcher.state import lock
from bookstore.launcher.supervisor import Supervisor
from bookstore.launcher.system import POSTGRES, ProcessSpec
from tests.integration.bookstore.fake_prober import WAIT_S, FakeProber
from tests.support.bookstore.runners import unstarted
from tests.support.command import bookstore
from tests.support.wording import Containing
from utils.observe import tracebacks
from utils.runtime.tasks import background
from utils.source import ROOT

ORDER = "f1059860" + "a" * 24
FORMATS = pytest.mark.parametrize(("log_format", "order"), [("json", ORDER), ("text", ORDER[:8])], ids=["json", "text"])
FILE = "edited/__main__.py"
SLEEPER = "import time; time.sleep(600)"
SERVICE = f"""
import asyncio, contextlib, json, os
from utils.observe.logging import configure_logging, get_logger
from utils.pb.fraud_detection_pb2 import DetectFraudRequest
from utils.rpc.dispatch import run_unary
from utils.rpc.service import run_service
ORDER = "{ORDER}"
configure_logging("edited", "edited")
run_service(main)
"""
FAILING_CALLS = """\
async def rule(request, context):
    None.itmes
async def main(stopping):
    for order_id in (ORDER, "b" * 32):
        try:
            await run_unary("Check", rule, DetectFraudRequest(start={"run_id": {"order_id": order_id}}), 60)
        except Exception:
            get_logger().exception("the caller failed too")
    print("done", flush=True)
    await stopping.wait()
"""
FAILING_TASKS = """\
async def execute(order_id):
    json.loads("")
async def lead():
    async with asyncio.TaskGroup() as group:
        for order_id in [ORDER] + 20 * ["b" * 32]:
            group.create_task(execute(order_id))
async def main(stopping):
    async with asyncio.TaskGroup() as group:
        group.create_task(lead())
"""
BREAKPOINT = """\
async def main(stopping):
    key = os.environ["FRAUD_KEY"]
    breakpoint()
    print("done", flush=True)
    await stopping.wait()
"""


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(WAIT_S):
        while not condition():  # noqa: ASYNC110 - another process's log has no event
            await asyncio.sleep(0.02)


def files_with(secret: bytes, folder: Path) -> list[Path]:
    return [file for file in folder.rglob("*") if file.is_file() and secret in file.read_bytes()]


class Launcher:
    """The launcher's report and supervisor, with one service whose source the test writes."""

    def __init__(self, folder: Path) -> None:
        self.source = folder / FILE
        self.source.parent.mkdir()
        self.terminal: list[str] = []
        self.runner = unstarted(folder)
        usual = self.runner.supervisor.processes["fraud_detection"].spec.environment
        self.environment = {**usual, "PYTHONPATH": f"{ROOT}{os.pathsep}{folder}"}
        spec = ProcessSpec("edited", (sys.executable, "-m", "edited"), self.environment, 1, "grpc")
        absent = ProcessSpec(POSTGRES, (), {}, 1, "postgres")
        # The start never completes, so whatever is shown has not waited for that.
        prober = FakeProber()
        prober.unhealthy.add("edited")
        self.supervisor = Supervisor([absent, spec], folder / "logs", prober, self.runner.repeat_state)
        self.runner.supervisor = self.supervisor
        self.process = self.supervisor.processes["edited"]
        self.log = self.supervisor.log_of(self.process)
        self.errors = LoggedErrors([self.log])

    @contextlib.asynccontextmanager
    async def running(self, source: str, **variables: str) -> AsyncIterator[None]:
        self.source.write_text(source)
        self.environment.update(variables)
        self.supervisor.start()
        try:
            async with background(up._report(self.runner, Mock(link=""), 0)):
                yield
        finally:
            await self.runner.stop()

    def exits(self) -> list[str]:
        return [re.sub(r"\[(red|/)]", "", line) for line in self.terminal if "exited: " in line]

    def is_done(self) -> bool:
        return self.log.exists() and "done\n" in self.log.read_text()


@pytest.fixture
async def launcher(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Launcher:
    for module in (tracebacks, reloading):
        monkeypatch.setattr(module, "ROOT", tmp_path)
        monkeypatch.setattr(module, "PACKAGES", {"edited"})
    launcher = Launcher(tmp_path)
    monkeypatch.setattr(up, "_say", launcher.terminal.append)
    return launcher


@FORMATS
async def test_a_failing_call_is_shown_once_a_minute_with_its_place_and_order(
    launcher: Launcher, log_format: str, order: str
) -> None:
    async with launcher.running(FAILING_CALLS + SERVICE, LOG_FORMAT=log_format):
        await until(launcher.is_done)
    expected = f"edited: AttributeError: 'NoneType' object has no attribute 'itmes' ({FILE}:2, order {order})"
    assert list(launcher.errors.read(now_s=0)) == [expected]
    launcher.log.write_text(2 * launcher.log.read_text())
    assert list(launcher.errors.read(now_s=QUIET_S)) == [expected]


@FORMATS
async def test_an_exit_is_shown_with_the_innermost_exception_and_its_place_in_our_code(
    launcher: Launcher, log_format: str, order: str
) -> None:
    async with launcher.running(FAILING_TASKS + SERVICE, LOG_FORMAT=log_format):
        await until(launcher.exits)
    exception = "JSONDecodeError: Expecting value: line 1 column 1 (char 0)"
    assert launcher.exits() == [f"edited exited: {exception} ({FILE}:2, order {order})"]
    assert list(launcher.errors.read(now_s=0)) == []


async def test_a_syntax_error_is_shown_with_its_place_during_the_start(launcher: Launcher) -> None:
    async with launcher.running("\nprint(\n"):
        await until(launcher.exits)
    assert launcher.exits() == [f"edited exited: SyntaxError: '(' was never closed ({FILE}:2)"]


async def test_dev_waits_for_a_save_after_each_typo(launcher: Launcher) -> None:
    launcher.runner.develop("a socket")
    watching = reloading.reload_on_save(launcher.supervisor, launcher.terminal.append)
    async with launcher.running("print("), background(watching):
        await until(launcher.exits)
        launcher.source.write_text("print(")
        await until(lambda: len(launcher.exits()) > 1)
        launcher.source.write_text(f"print('done'); {SLEEPER}")
        await until(launcher.is_done)
    assert list(set(launcher.exits())) == [
        Containing("edited exited", "SyntaxError", f"{FILE}:1", "waiting for a save")
    ]
    assert f"Saved {FILE}. Restarting edited." in launcher.terminal


@pytest.mark.parametrize(
    ("file", "result"),
    [
        ("db_node/new.py", "Restarting db-node1, db-node2, db-node3."),
        ("orchestrator/new.html", "Restarting orchestrator, back_office."),
        ("bookstore/shop/extensions/payment/new.py", "Restarting payment-service, back_office."),
        (
            "bookstore/shop/rules/new.py",
            r"Restarting (order_(queue|executor)_\d, ){6}payment-service, orchestrator, back_office.",
        ),
        ("bookstore/shop/sales/new.py", "Restarting back_office."),
        ("utils/new.py", r"Restarting (?!.*postgres)(\S+, ){15}back_office."),
        ("lab/new.py", "Restart `make dev` yourself."),
    ],
)
async def test_a_save_restarts_the_processes_that_use_the_file(tmp_path: Path, file: str, result: str) -> None:
    assert re.fullmatch(f"Saved {file}. {result}", reloading.reload(unstarted(tmp_path).supervisor, [Path(file)]))


async def test_a_breakpoint_stops_only_in_the_terminal_that_has_taken_the_service_over(
    launcher: Launcher, tmp_path: Path
) -> None:
    command = (sys.executable, "-m", "bookstore", "--data-dir", str(tmp_path), "run", "edited")
    environment = {**os.environ, "PYTHONPATH": launcher.environment["PYTHONPATH"]}
    async with contextlib.AsyncExitStack() as stack:
        stack.enter_context(lock(tmp_path))
        launcher.runner.develop(await stack.enter_async_context(serve_handovers(launcher.supervisor, print)))
        await stack.enter_async_context(launcher.running(BREAKPOINT + SERVICE, FRAUD_KEY="hunter2"))
        await until(launcher.is_done)
        skipped = f"edited: breakpoint() was skipped: it stops only under `bookstore run` ({FILE}:3)"
        assert list(launcher.errors.read(now_s=0)) == [skipped]
        supervised_pid = launcher.process.pid

        own = await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE, env=environment)
        own.stdin.write(b"p key.upper()\ncontinue\n")
        assert b"(Pdb) 'HUNTER2'" in await own.stdout.readuntil(b"done\n")
        assert not psutil.pid_exists(supervised_pid)
        assert files_with(b"hunter2", tmp_path) == []

        own.kill()
        await own.communicate()
        await until(lambda: launcher.process.pid not in (None, own.pid))
    assert launcher.process.restarts == 0


def test_run_names_the_command_that_it_needs(tmp_path: Path) -> None:
    assert f"{tmp_path} dev`" in bookstore(tmp_path, "run", "fraud_detection").stderr
