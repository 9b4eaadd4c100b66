"""Injects faults into local processes, with signals and with proxies that silently drop traffic."""

import asyncio
import itertools
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import psutil

from bookstore.launcher import state
from bookstore.launcher.health import Prober
from bookstore.launcher.memory import memory_by_process
from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import PAGE, PORTS, POSTGRES, ProcessSpec
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import runtime
from lab.faults import in_process
from tests.support import packet_loss
from tests.support.chaos.cuts import CLIENTS, CUTS, EVERYBODY, blocked_links
from tests.support.chaos.machines import Harm
from tests.support.chaos.schedule import Kind
from tests.support.network import NetworkThread
from tests.support.waiting import eventually
from utils.cluster.topology import BACK_OFFICE, HOST, ORCHESTRATOR

_END_TIMEOUT_S = 60.0
# It can take a long time to reach a crash point, because orders may have to wait for a cluster to elect a leader.
_CRASH_TIMEOUT_S = 120.0
_POLL_S = 0.05


class Processes(RunningSystem):
    """Implements `Machines` with local processes. Use it as a context manager."""

    def __init__(self, data_directory: Path, settings: Mapping[str, str]) -> None:
        self.data_directory = data_directory
        # For each dependency outside the shop, a function that takes it down for a number of seconds.
        self.provider_outages: Mapping[str, Callable[[float], None]] = {}
        self._points = data_directory / "inner_faults"
        self._network = NetworkThread(EVERYBODY, self._addresses)
        super().__init__(data_directory, settings, {name: self._proxy_settings(name) for name in PORTS})
        self._shop_port = self._network.entrance(CLIENTS, ORCHESTRATOR)

    def __exit__(self, *error: object) -> None:
        super().__exit__(*error)
        self._network.close()

    @property
    def harms(self) -> Mapping[Kind, Harm]:
        silent = {Kind.SILENT_DEATH: self._die_silently, Kind.OUTAGE: self._outage}
        return {
            Kind.KILL: self._kill,
            Kind.CRASH: self._crash,
            Kind.KEEP_DOWN: self._keep_down,
            Kind.PAUSE: self._pause,
            Kind.KILL_ALL: self._kill_and_start_everything,
            Kind.RESTART: self._restart,
            **{kind: partial(self._cut, kind) for kind in CUTS},
            **({} if packet_loss.why_no_packet_loss() else silent),
        }

    @property
    def shop_port(self) -> int:
        return self._shop_port

    @property
    def database_url(self) -> str:
        return database_url(self.data_directory, self.state.process(POSTGRES).port)

    def logged(self, name: str) -> Iterator[str]:
        for suffix in (".log.1", ".log"):
            path = self.data_directory / "logs" / f"{name}{suffix}"
            with suppress(FileNotFoundError), path.open(errors="replace") as lines:
                yield from lines

    def absent(self) -> list[str]:
        return [process.name for process in self.state.processes if process.pid is None]

    def unhealthy(self) -> list[str]:
        """Probes the processes now. The supervisor probes too rarely to notice a short pause or partition."""
        return runtime().run(self._probe())

    def reported_unhealthy(self) -> list[str]:
        return [process.name for process in self.state.processes if not process.healthy]

    def memory_bytes(self) -> dict[str, int]:
        return memory_by_process(self.state)

    @contextmanager
    def halted(self, nodes: list[str]) -> Iterator[None]:
        if not nodes:
            self._kill_everything()
            yield
            self.start()
            return
        # The supervisor would restart a dead node, so the node is paused, and is killed when the block ends.
        members = self._trees(nodes)
        try:
            _signal(members, signal.SIGSTOP)
            eventually(lambda: all(it.status() == psutil.STATUS_STOPPED for it in members), f"{nodes} are paused")
            yield
        finally:
            _signal(members, signal.SIGKILL)

    def on_disk(self, node: str, script: str) -> None:
        subprocess.run(["sh", "-ec", script], cwd=self.data_directory / node, check=True, capture_output=True)

    async def _probe(self) -> list[str]:
        kinds = {POSTGRES: "postgres", **dict.fromkeys((ORCHESTRATOR, PAGE, BACK_OFFICE), "http")}
        specs = [ProcessSpec(one.name, (), {}, one.port, kinds.get(one.name, "grpc")) for one in self.state.processes]
        prober = Prober(self.database_url)
        try:
            results = await asyncio.gather(*map(prober.healthy, specs))
        finally:
            await prober.close()
        return [spec.name for spec, is_healthy in zip(specs, results, strict=True) if not is_healthy]

    def _addresses(self) -> dict[str, str]:
        system = state.read_state(self.data_directory)
        return {} if system is None else {process.name: f"{HOST}:{process.port}" for process in system.processes}

    def _proxy_settings(self, name: str) -> dict[str, str]:
        entrance = self._network.entrance(name, POSTGRES)
        own_url = {"DATABASE_URL": database_url(self.data_directory, entrance)}
        return {**self._network.settings_of(name), **own_url, "INNER_FAULTS": str(self._points)}

    def _kill(self, nodes: list[str], _duration_s: float) -> None:
        _signal(self._trees(nodes), signal.SIGKILL)

    def _crash(self, points: list[str], _duration_s: float) -> None:
        (point,) = points
        in_process.arm(self._points, point)
        try:
            eventually(lambda: in_process.has_sprung(self._points), f"a process reaches {point}", _CRASH_TIMEOUT_S)
        except AssertionError as error:
            raise TimeoutError(f"no process reached {point} in {_CRASH_TIMEOUT_S:.0f} s") from error

    def _keep_down(self, nodes: list[str], duration_s: float) -> None:
        ends_at = time.monotonic() + duration_s
        while time.monotonic() < ends_at:
            pids = [process.pid for process in self.state.processes if process.name in nodes and process.pid]
            _signal([member for pid in pids for member in _tree(pid)], signal.SIGKILL)
            time.sleep(_POLL_S)

    def _die_silently(self, nodes: list[str], duration_s: float) -> None:
        members, survivors = self._trees(nodes), EVERYBODY - set(nodes)
        try:
            self._network.cut(nodes, survivors)
            self._network.cut(survivors, nodes)
            # The clients are only partitioned. They are not under test, and would sit out their own long timeouts.
            self._network.sever(nodes, survivors - {CLIENTS})
            _signal(members, signal.SIGKILL)
            self._keep_down(nodes, duration_s)
        finally:
            self._network.heal()

    def _outage(self, nodes: list[str], duration_s: float) -> None:
        if nodes[0] in self.provider_outages:
            self.provider_outages[nodes[0]](duration_s)
        else:
            # Timeouts fill queues of waiters, and refusals use up counts of retries.
            self._die_silently(nodes, duration_s / 2)
            self._keep_down(nodes, duration_s / 2)

    def _pause(self, nodes: list[str], duration_s: float) -> None:
        members = self._trees(nodes)
        try:
            _signal(members, signal.SIGSTOP)
            time.sleep(duration_s)
        finally:
            _signal(members, signal.SIGCONT)

    def _cut(self, kind: Kind, nodes: list[str], duration_s: float) -> None:
        try:
            for senders, receivers in blocked_links(kind, nodes):
                self._network.cut(senders, receivers)
            time.sleep(duration_s)
        finally:
            self._network.heal()

    def _trees(self, nodes: list[str]) -> list[psutil.Process]:
        """Returns the nodes' processes and their descendants. Waits for a node that is being restarted."""
        return list(itertools.chain.from_iterable(_tree(self.pid(node)) for node in nodes))

    def _kill_and_start_everything(self, _nodes: list[str], _duration_s: float) -> None:
        self._kill_everything()
        self.start()

    def _kill_everything(self) -> None:
        running = self.state
        pids = (running.pid, *(process.pid for process in running.processes if process.pid is not None))
        members = list(dict.fromkeys(itertools.chain.from_iterable(map(_tree, pids))))
        _signal(members, signal.SIGKILL)
        self.stop()
        psutil.wait_procs(members, timeout=_END_TIMEOUT_S)
        # Remove the stale state file that the killed supervisor left behind.
        (self.data_directory / state.STATE_FILE).unlink(missing_ok=True)

    def _restart(self, _nodes: list[str], _duration_s: float) -> None:
        self.stop()
        self.start()


def _tree(pid: int) -> list[psutil.Process]:
    """Returns the process and its descendants, or [] if it has exited."""
    try:
        process = psutil.Process(pid)
        return [process, *process.children(recursive=True)]
    except psutil.NoSuchProcess:
        return []


def _signal(members: list[psutil.Process], number: signal.Signals) -> None:
    """Signals the processes almost simultaneously. The caller looks them up beforehand, because that is slow."""
    for member in members:
        with suppress(psutil.NoSuchProcess):
            member.send_signal(number)
