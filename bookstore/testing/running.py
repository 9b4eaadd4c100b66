"""Runs a bookstore for a test or benchmark, with its own data directory and ports."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Self

import msgspec

from bookstore.launcher import state
from bookstore.launcher.certificates import operator_credentials
from bookstore.launcher.system import PAGE, SettingsByProcess
from utils.cluster.topology import HOST, ORCHESTRATOR
from utils.rpc.transport import calling_with

READY_TIMEOUT_S = 120
STOP_TIMEOUT_S = 60
_POLL_S = 0.1


class RunningSystem:
    """`with RunningSystem(directory) as system:` starts `python -m bookstore up`, waits for it, and stops it.

    Meanwhile, this process's channels to the shop have the operator's certificate, which a live shop requires.
    """

    def __init__(
        self,
        data_directory: Path,
        settings: Mapping[str, str] | None = None,
        own_settings: SettingsByProcess | None = None,
        *,
        is_empty: bool = False,
    ) -> None:
        """`settings` are environment variables for all processes. `own_settings` adds variables by process name.

        With `is_empty`, a new shop has no sample books.
        """
        self.data_directory = data_directory
        self._settings = dict(settings or {})
        self._own_settings = own_settings or {}
        self._options = ["--empty"] if is_empty else []
        self._supervisor: subprocess.Popen[bytes] | None = None
        self._access = contextlib.ExitStack()
        self._is_starting = False

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Blocks until the bookstore is ready. Raises RuntimeError with the output of `up` if it fails to start."""
        self._is_starting = True
        try:
            self._start()
        finally:
            self._is_starting = False

    def _start(self) -> None:
        self.data_directory.mkdir(parents=True, exist_ok=True)
        output = self.data_directory / "up.log"
        own_settings = self.data_directory / "testing_settings.json"
        own_settings.touch(mode=0o600)
        own_settings.write_bytes(msgspec.json.encode(self._own_settings))
        command = [sys.executable, "-m", "bookstore", "--data-dir", str(self.data_directory)]
        # A live shop's default backups go beside the data directory, and not among the user's real ones.
        data_home = {"XDG_DATA_HOME": f"{self.data_directory.resolve()}-backups"}
        with output.open("ab") as log:
            self._supervisor = subprocess.Popen(
                [*command, "up", "--free-ports", *self._options, "--process-settings", str(own_settings)],
                stdout=log,
                stderr=log,
                env={**os.environ, **data_home, **self._settings},
            )
        deadline = time.monotonic() + READY_TIMEOUT_S
        while not ((system := state.read_state(self.data_directory)) and system.ready):
            if self._supervisor.poll() is not None or time.monotonic() > deadline:
                self.stop()
                raise RuntimeError(f"the system did not become ready:\n{output.read_text()}")
            time.sleep(_POLL_S)
        addresses = [f"{HOST}:{process.port}" for process in system.processes]
        self._access.enter_context(calling_with(operator_credentials(self.data_directory), addresses))

    def stop(self) -> None:
        """Stops the bookstore with SIGINT, as Ctrl-C does."""
        self._access.close()
        if self._supervisor is None or self._supervisor.poll() is not None:
            return
        self._supervisor.send_signal(signal.SIGINT)
        self._supervisor.wait(STOP_TIMEOUT_S)

    @property
    def state(self) -> state.SystemState:
        system = state.read_state(self.data_directory)
        if system is None:
            raise RuntimeError("the system does not run")
        return system

    @property
    def orchestrator_url(self) -> str:
        return f"http://{self.address(ORCHESTRATOR)}"

    @property
    def page_url(self) -> str:
        return f"http://{self.address(PAGE)}"

    @property
    def back_office(self) -> str:
        """The URL of the back office's first page."""
        return self.state.back_office

    def back_office_link(self) -> str:
        """Returns a one-time link that sets the back office's password."""
        command = [sys.executable, "-m", "bookstore", "--data-dir", str(self.data_directory), "back-office", "link"]
        return subprocess.run(
            command, capture_output=True, text=True, check=True, timeout=READY_TIMEOUT_S
        ).stdout.strip()

    def address(self, name: str) -> str:
        """Returns the host:port of a process. Raises RuntimeError while the system is stopped or starting."""
        system = self.state
        # A channel that another thread opened now would lack the operator's certificate for good.
        if self._is_starting or not system.processes:
            raise RuntimeError("the system is still starting")
        return f"{HOST}:{system.process(name).port}"

    def pid(self, name: str) -> int:
        """Returns the pid of a process, waiting for it if it is being restarted."""
        deadline = time.monotonic() + READY_TIMEOUT_S
        while (pid := self.state.process(name).pid) is None:
            if time.monotonic() > deadline:
                raise RuntimeError(f"{name} does not run")
            time.sleep(_POLL_S)
        return pid
