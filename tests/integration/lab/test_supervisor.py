"""A container's supervisor, as a real process, with the lab's side of its socket."""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import psutil
import pytest

from deploy.compose_file import ROOT
from lab import supervisor
from lab.container_process import UNSUPERVISED, ContainerLinks, ContainerProcess
from lab.faults import hook_settings
from lab.faults.fault import Fault, FaultKind
from lab.faults.injector import Faults
from tests.support.waiting import eventually_async
from utils.runtime.tasks import background

NAME = "idle"
WAIT_S = 60
SERVICE = """
import os, pathlib, signal
signal.signal(signal.SIGTERM, lambda *_: os._exit(7))
signal.signal(signal.SIGUSR1, lambda *_: os._exit(3))
pathlib.Path(os.environ["TMPDIR"], f"ready-{os.getpid()}").touch()
while True:
    signal.pause()
"""


class Container:
    """Has the folders of a container, and its entry point's process."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.shared = folder / NAME
        self.shared.mkdir()
        self.marker = folder / "has_been_live"
        self.processes: list[subprocess.Popen[str]] = []
        (folder / "idle.py").write_text(SERVICE)

    def start(self, **variables: str) -> subprocess.Popen[str]:
        environment = {
            **os.environ,
            "PATH": str(Path(sys.executable).parent),
            "PYTHONPATH": str(self.folder),
            "TMPDIR": str(self.folder),
            "NODE_ID": NAME,
            "SUPERVISOR_DIR": str(self.shared),
            "LIVE_MARKER_PATH": str(self.marker),
            **variables,
        }
        command = [sys.executable, "-m", supervisor.__name__, "python", "-m", NAME]
        options = {"cwd": ROOT, "stderr": subprocess.PIPE, "text": True, "start_new_session": True}
        self.processes.append(subprocess.Popen(command, env=environment, **options))
        return self.processes[-1]

    async def service(self, other_than: int | None = None) -> psutil.Process:
        """Waits for a service process that is neither paused nor still starting."""

        def ready() -> psutil.Process | None:
            entry_point = psutil.Process(self.processes[-1].pid)
            for process in (entry_point, *entry_point.children()):
                with contextlib.suppress(psutil.NoSuchProcess):
                    is_ready = (self.folder / f"ready-{process.pid}").exists()
                    if is_ready and process.pid != other_than and process.status() == psutil.STATUS_SLEEPING:
                        return process
            return None

        return await eventually_async(ready, "the service runs", WAIT_S)

    async def exit_status(self) -> int:
        return await asyncio.to_thread(self.processes[0].wait, WAIT_S)

    def connect(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(WAIT_S)
        connection.connect(str(self.shared / supervisor.SOCKET))
        return connection

    @contextlib.asynccontextmanager
    async def lab(self) -> AsyncIterator[ContainerProcess]:
        """Leaving the block only closes the connection, as the death of the lab does."""
        process = ContainerProcess(NAME, "", self.shared, lambda: None)
        async with background(process.follow()):
            await eventually_async(lambda: process.pid, "the supervisor reports", WAIT_S)
            yield process


@pytest.fixture
def container() -> Iterator[Container]:
    # The path of a Unix socket must be short.
    with tempfile.TemporaryDirectory(prefix="bookstore-") as folder:
        container = Container(Path(folder))
        yield container
        for process in container.processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.communicate()


@pytest.fixture
async def service(container: Container) -> psutil.Process:
    container.start()
    return await container.service()


async def until(condition: Callable[[], object], what: str) -> None:
    await eventually_async(condition, what, WAIT_S)


async def keep_down(process: ContainerProcess) -> None:
    process.may_run.clear()
    process.send_signal(signal.SIGKILL)
    await until(lambda: process.pid is None, "the service is down")


async def pause(process: ContainerProcess) -> None:
    process.send_signal(signal.SIGSTOP)
    await until(lambda: process.is_stopped, "the service is paused")


def loss_of(service: psutil.Process) -> tuple[int, ...]:
    return tuple(Path(service.environ()[hook_settings.LINK_FILE]).read_bytes()[:2])


async def test_the_labs_faults_take_effect_and_end(container: Container, service: psutil.Process) -> None:
    async with container.lab() as process:
        faults = Faults({NAME: process}, lambda: None, links=ContainerLinks({NAME: process}))
        faults.begin(Fault(FaultKind.PAUSE, NAME, 60))
        await until(lambda: service.status() == psutil.STATUS_STOPPED, "the service is paused")
        faults.begin(Fault(FaultKind.ONE_WAY_PARTITION, NAME, 60))
        await until(lambda: loss_of(service) == (100, 0), "incoming packets are lost")
        assert await container.service() == service
        faults.begin(Fault(FaultKind.DOWN, NAME, 60))
        await until(lambda: "killed" in getattr(faults.active.get(NAME), "effect", ""), "the service is down")
        assert psutil.Process(container.processes[0].pid).children() == []
        await faults.end()
        restarted = await container.service(other_than=service.pid)
        assert (process.pid, process.restarts, loss_of(restarted)) == (restarted.pid, 1, (0, 0))


@pytest.mark.parametrize("fault", [keep_down, pause])
async def test_a_fault_ends_when_the_lab_dies(container: Container, service: psutil.Process, fault) -> None:
    async with container.lab() as process:
        await fault(process)
    assert (await container.service() == service) is (fault is pause)


async def test_a_dead_lab_leaves_no_packet_loss_and_cannot_arm_its_hooks_again(
    container: Container, service: psutil.Process
) -> None:
    armed = container.shared / "crash-point"
    armed.mkdir()
    with container.connect() as lab:
        lab.sendall(b"hooks crash-point\nlose 100 100\nsignal KILL\n")
        hooked = await container.service(other_than=service.pid)
        folder = Path(hooked.environ()[hook_settings.FOLDER])
        assert (await asyncio.to_thread(folder.samefile, armed), loss_of(hooked)) == (True, (100, 100))
    await until(lambda: loss_of(hooked) == (0, 0), "no packet is lost")
    armed.mkdir()
    assert not await asyncio.to_thread(folder.exists)


@pytest.mark.parametrize(("number", "status"), [(signal.SIGUSR1, 3), (signal.SIGKILL, 137)])
async def test_a_service_that_exits_by_itself_ends_its_container_with_its_status(
    container: Container, service: psutil.Process, number: signal.Signals, status: int
) -> None:
    async with container.lab() as process:
        service.send_signal(number)
        assert await container.exit_status() == status
        await until(lambda: (process.pid, process.problem) == (None, UNSUPERVISED), "the lab shows it")


@pytest.mark.parametrize(("fault", "status"), [(pause, 7), (keep_down, 0)])
@pytest.mark.usefixtures("service")
async def test_docker_can_stop_a_container_during_a_fault(container: Container, fault, status: int) -> None:
    async with container.lab() as process:
        await fault(process)
        container.processes[0].terminate()
        assert await container.exit_status() == status


async def test_going_live_ends_the_faults_and_no_lab_is_obeyed_again(
    container: Container, service: psutil.Process
) -> None:
    async with container.lab() as process:
        await pause(process)
        container.marker.touch()
        assert await container.service() == service
    with container.connect() as lab, contextlib.suppress(ConnectionError):
        lab.sendall(b"signal KILL\n")
        assert lab.recv(100) == b""
    assert await container.service() == service


@pytest.mark.parametrize("reason", ["is live", "has no lab"])
async def test_a_service_has_no_supervisor_and_no_hooks_in_a_shop_that(container: Container, reason: str) -> None:
    container.marker.touch()
    entry_point = container.start(LIVE_MARKER_PATH="") if reason == "has no lab" else container.start()
    service = await container.service()
    assert (service.pid, service.cmdline()[1:]) == (entry_point.pid, ["-m", NAME])
    assert list(container.shared.iterdir()) == []


@pytest.mark.parametrize("command", [b"signal TERM\n", b"hooks ../other\n", b"lose 300 0\n", b"\xff\n", b"x" * 600])
async def test_the_supervisor_disconnects_after_anything_but_a_command(
    container: Container, service: psutil.Process, command: bytes
) -> None:
    with container.connect() as lab, contextlib.suppress(ConnectionError):
        lab.sendall(command)
        while lab.recv(1_000):
            pass
    assert "disconnected the lab" in container.processes[0].stderr.readline()
    assert await container.service() == service


async def test_a_second_container_on_the_volume_leaves_the_socket_to_the_first(
    container: Container, service: psutil.Process
) -> None:
    second = container.start()
    assert (await container.service()).pid == second.pid
    async with container.lab() as process:
        assert process.pid == service.pid


@pytest.mark.usefixtures("service")
async def test_a_service_cannot_redirect_the_lab_to_the_supervisor_of_another(container: Container) -> None:
    own = container.folder / "other"
    own.mkdir()
    (own / supervisor.SOCKET).symlink_to(container.shared / supervisor.SOCKET)
    process = ContainerProcess("other", "", own, lambda: None)
    async with background(process.follow()):
        await until(lambda: process.is_known, "the lab has connected")
        assert (process.pid, process.problem) == (None, UNSUPERVISED)
