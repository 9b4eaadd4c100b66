"""Runs all processes of a bookstore under the supervisor, and keeps the state file up to date.

When the shop goes live, the runner issues the certificates, and then creates the live marker, which switches all
processes to mutual TLS.

| what happens | result |
|---|---|
| The certificates or the marker cannot be written. | The shop keeps running without TLS, and the runner retries. |
| The runner is killed before it creates the marker. | The next `up` or `reset` reads the stores (stored_shop.py). |
| The marker is deleted. | The runner creates it again before it restarts a process. |
"""

import asyncio
import os
from collections.abc import AsyncIterator

import msgspec

from bookstore.launcher import participants, postgres, state
from bookstore.launcher.backups import LocalBackups
from bookstore.launcher.certificate_issuer import Certificates
from bookstore.launcher.code import Code
from bookstore.launcher.exit_reason import FormatCommand
from bookstore.launcher.health import Prober
from bookstore.launcher.lifecycle import CannotStart, Plan
from bookstore.launcher.postgres_arrival import arrival
from bookstore.launcher.supervisor import Supervisor, tail
from bookstore.launcher.system import PAGE, POSTGRES, ProcessSpec, launcher_token_file, processes
from utils.cluster.topology import BACK_OFFICE, ORCHESTRATOR, ProcessState
from utils.rpc.transport import use_credentials
from utils.runtime.retries import keep_running
from utils.runtime.tasks import Tasks
from utils.runtime.version import VERSION

READY_TIMEOUT_S = 120.0
WRITE_RETRY_S = 2.0
# A process exits with this status if its settings or data are invalid, so a restart would not help.
EXIT_STATUS_REFUSED = 2


def _back_office_url(spec: ProcessSpec) -> str:
    origin = spec.environment.get("BACK_OFFICE_URL") or f"http://localhost:{spec.port}"
    return f"{origin.rstrip('/')}/office/"


class Runner:
    """One local bookstore: its supervised processes, their certificates, its scheduled backups and its state file."""

    def __init__(self, plan: Plan, postgres_spec: ProcessSpec, format_command: FormatCommand) -> None:
        """Creates the secrets and certificates, but starts nothing. Raises ConfigError."""
        self.data_directory = plan.data_directory
        self._is_live = asyncio.Event()
        self._page = f"http://localhost:{plan.ports[PAGE]}"
        self._code = Code.read(VERSION)
        self._changed = asyncio.Event()
        self._lab_link = ""
        self._dev_socket = ""
        self._token_file = str(launcher_token_file(self.data_directory).absolute())
        self._waits_for_owner = False
        self._backups = LocalBackups(self.data_directory)
        self._needs_backups = self._has_backups = False
        self._tasks = Tasks()
        database_url = postgres.database_url(self.data_directory, plan.ports[POSTGRES])
        specs = [postgres_spec, *processes(self.data_directory, plan.ports, database_url, plan.own_settings)]
        self._back_office = next((_back_office_url(spec) for spec in specs if spec.name == BACK_OFFICE), "")
        self._certificates = Certificates(self.data_directory, specs)
        specs = [self._certificates.configure(spec) for spec in specs]
        self._tls_dir = ""
        if (self.data_directory / state.LIVE_MARKER).exists():
            self._is_live.set()
        if self._certificates.are_always_used or self._is_live.is_set():
            self._certificates.issue()
            self._tls_dir = str(self._certificates.operators)
        use_credentials(self._certificates.operator_credentials())
        self._prober = Prober(database_url)
        self.supervisor = Supervisor(
            specs, self.data_directory / "logs", self._prober, self._changed.set, format_command
        )

    def develop(self, dev_socket: str) -> None:
        """`make dev` calls this before `start`. The start then never times out, because it may wait for a save."""
        self._dev_socket = dev_socket
        self.supervisor.waits_for_saves = True

    def start(self) -> None:
        self._tasks.start(keep_running(self._provide_certificates))
        if not self.supervisor.processes[POSTGRES].spec.command:
            self._tasks.start(keep_running(self._start_postgres_on_arrival))
        self.supervisor.start()

    async def stop(self) -> None:
        await self._tasks.close()
        await self.supervisor.stop()
        await self._prober.close()
        (self.data_directory / state.STATE_FILE).unlink(missing_ok=True)

    def set_lab_link(self, link: str) -> None:
        """The lab gives up its link when the shop is live, which also starts mutual TLS and the scheduled backups."""
        self._lab_link = link
        if not link:
            self._is_live.set()
        self._needs_backups = not link and self._backups.is_on
        self._changed.set()

    def repeat_state(self) -> None:
        """Makes `states` yield again, for a reader that has restarted."""
        self._changed.set()

    def wait_for_owner(self, is_needed: bool) -> None:
        """While the owner has to act, the start does not time out, because the remedies need the running processes."""
        if is_needed != self._waits_for_owner:
            self._waits_for_owner = is_needed
            self._changed.set()

    async def states(self, lab_link: str) -> AsyncIterator[state.SystemState]:
        """Writes the state file after each change, and yields the new state. Raises CannotStart if the start fails."""
        self._lab_link = lab_link
        loop = asyncio.get_running_loop()
        deadline = loop.time() + READY_TIMEOUT_S
        is_ready = False
        while True:
            if is_ready or self._waits_for_owner or self._dev_socket:
                await self._changed.wait()
                deadline = loop.time() + READY_TIMEOUT_S
            elif not await self._changes_within(deadline - loop.time()):
                self._require_storefront()
                is_ready = True
            self._changed.clear()

            is_ready = is_ready or self.supervisor.all_healthy
            system = self._system_state(is_ready=is_ready)
            try:
                if self._tls_dir and self._is_live.is_set():
                    state.mark_as_live(self.data_directory)
                state.write_state(self.data_directory, system)
                if is_ready:
                    self._start_backups_if_needed()
            except OSError:
                # The disk may be full, so retry later.
                loop.call_later(WRITE_RETRY_S, self._changed.set)
            if not is_ready:
                self._check_no_refusal()
            yield system

    async def _changes_within(self, timeout_s: float) -> bool:
        try:
            await asyncio.wait_for(self._changed.wait(), max(0.0, timeout_s))
        except TimeoutError:
            return False
        return True

    def _require_storefront(self) -> None:
        """After the timeout, only these two must be healthy, because a cluster node may have been lost or removed."""
        if not all(self.supervisor.processes[name].healthy for name in (ORCHESTRATOR, PAGE)):
            raise CannotStart(self._why_not_ready())

    def _check_no_refusal(self) -> None:
        """Raises CannotStart if a process has refused its settings or its data."""
        for process in self.supervisor.processes.values():
            if process.spec.probe != "postgres" and process.exit_status == EXIT_STATUS_REFUSED:
                reason = process.problem.removeprefix(f"{process.name} exited: ")
                raise CannotStart(f"{process.name} cannot start: {reason}")

    def _system_state(self, *, is_ready: bool) -> state.SystemState:
        supervised = tuple(self.supervisor.processes.values())
        return state.SystemState(
            pid=os.getpid(),
            ready=is_ready,
            page=self._page,
            processes=msgspec.convert(supervised, tuple[ProcessState, ...], from_attributes=True),
            tls_dir=self._tls_dir,
            lab=self._lab_link,
            back_office=self._back_office,
            code=self._code,
            dev_socket=self._dev_socket,
            token_file=self._token_file,
            follows_tls_switch=not self._certificates.are_always_used,
            is_etcd_open=self._certificates.is_etcd_open,
        )

    def _start_backups_if_needed(self) -> None:
        if self._needs_backups and not self._has_backups:
            self.supervisor.start_job(self._backups.prepare())
            self._has_backups = True

    async def _provide_certificates(self) -> None:
        if not self._tls_dir:
            await self._is_live.wait()
            await asyncio.to_thread(self._certificates.issue)
            self._tls_dir = str(self._certificates.operators)
            self._changed.set()
        await self._certificates.keep_renewing()

    async def _start_postgres_on_arrival(self) -> None:
        process = self.supervisor.processes[POSTGRES]

        def show(notice: str) -> None:
            process.problem = notice
            self._changed.set()

        self.supervisor.start_late(await arrival(self.data_directory, process.port, show))

    def _why_not_ready(self) -> str:
        lines = [f"not ready after {READY_TIMEOUT_S:.0f} s:"]
        for process in self.supervisor.installed:
            if not process.healthy:
                log = self.supervisor.log_of(process)
                lines.append(f"{process.name} is not healthy; the end of {log}:\n{tail(log, 5)}")
        for name, address in participants.remembered(self.data_directory).items():
            lines.append(f"The orchestrator also waits for your participant {name} at {address}.")
        return "\n".join(lines)
