"""Sets the packet loss of the processes' links, and starts local processes with the hooks of in_network.py."""

import contextlib
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from lab.faults import hook_settings, packet_loss
from lab.process import LocalProcess, Process, pid_of


class LinkFaults(Protocol):
    def is_starting(self, process: Process) -> bool:
        """Returns whether the process runs, and may yet install its hooks."""

    def losing(self, process: Process, incoming_percent: int, outgoing_percent: int) -> AbstractContextManager[None]:
        """Within the block, the running process loses these shares of its packets. Raises OSError."""


class LocalLinks:
    """Keeps a file for each process in `folder`."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @contextlib.contextmanager
    def hooked(self, processes: Iterable[LocalProcess]) -> Iterator[None]:
        """Within the block, each service starts with the hooks."""
        with contextlib.ExitStack() as stack:
            for process in processes:
                if process.protocol != "postgres":
                    # A killed launcher may have left a fault in the file.
                    with contextlib.suppress(OSError):
                        self._file(process).unlink()
                    environment = {
                        hook_settings.LINK_FILE: str(self._file(process)),
                        hook_settings.PROTOCOL: process.protocol,
                    }
                    stack.enter_context(process.wrapped(hook_settings.NETWORK_MODULE, environment))
            yield

    def is_starting(self, process: Process) -> bool:
        if process.pid is None or process.healthy:
            return False
        return not packet_loss.obeys(self._file(process), process.pid)

    def losing(self, process: Process, incoming_percent: int, outgoing_percent: int) -> AbstractContextManager[None]:
        return packet_loss.losing(
            self._file(process), pid_of(process), incoming_percent=incoming_percent, outgoing_percent=outgoing_percent
        )

    def _file(self, process: Process) -> Path:
        return self._folder / f"{process.name}.link"
