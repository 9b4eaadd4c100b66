"""The interface through which the lab controls a supervised process and reads its status."""

import asyncio
import signal
from collections.abc import Mapping
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol


class Process(Protocol):
    # The process id is None while the process is not running.
    pid: int | None
    healthy: bool
    restarts: int
    problem: str
    # While this event is cleared, the supervisor does not restart the process.
    may_run: asyncio.Event

    @property
    def name(self) -> str: ...

    @property
    def port(self) -> int: ...

    @property
    def address(self) -> str:
        """Where the lab reaches the process, as host:port."""

    @property
    def is_stopped(self) -> bool:
        """Whether the kernel has stopped the process, after SIGSTOP."""

    @property
    def shared_folder(self) -> Path | None:
        """A folder that both the lab and the process can write, or None if they share the folder of temporary files."""

    def send_signal(self, number: signal.Signals) -> None:
        """Does nothing if the process is not running."""

    def wrapped(self, module: str, environment: Mapping[str, str]) -> AbstractContextManager[None]:
        """Within the `with` block, any restart of the process runs the service through the wrapper `module`.

        The command becomes `python -m <module> <service module>`, and `environment` adds environment variables.
        """


class LocalProcess(Process, Protocol):
    """A process of `make up`, to which the lab itself adds the hooks for network faults."""

    @property
    def protocol(self) -> str:
        """What the process serves: "grpc", "http" or "postgres"."""


def pid_of(process: Process) -> int:
    """Raises ProcessLookupError if the process is not running."""
    if process.pid is None:
        raise ProcessLookupError(f"{process.name} is not running")
    return process.pid
