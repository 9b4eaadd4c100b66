"""Starts the processes with the hooks of in_network.py, and sets the packet loss of their links."""

import contextlib
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path

from lab.faults import in_network, packet_loss
from lab.process import Process


class Links:
    """Keeps a file for each process in `folder`."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @contextlib.contextmanager
    def hooked(self, processes: Iterable[Process]) -> Iterator[None]:
        """Within the block, each service starts with the hooks."""
        with contextlib.ExitStack() as stack:
            for process in processes:
                if process.protocol != "postgres":
                    # A killed launcher may have left a fault in the file.
                    with contextlib.suppress(OSError):
                        self._file(process).unlink()
                    environment = {
                        in_network.LINK_FILE: str(self._file(process)),
                        in_network.PROTOCOL: process.protocol,
                    }
                    stack.enter_context(process.wrapped(in_network.__name__, environment))
            yield

    def is_starting(self, process: Process) -> bool:
        """Returns whether the process runs, and may yet install its hooks."""
        if process.pid is None or process.healthy:
            return False
        return not packet_loss.obeys(self._file(process), process.pid)

    def losing(self, process: Process, percent: int, *, both_ways: bool) -> AbstractContextManager[None]:
        """Within the block, the process loses a share of its incoming packets, or of all. Raises OSError."""
        if process.pid is None:
            raise ProcessLookupError(f"{process.name} is not running")
        outgoing_percent = percent if both_ways else 0
        return packet_loss.losing(
            self._file(process), process.pid, incoming_percent=percent, outgoing_percent=outgoing_percent
        )

    def _file(self, process: Process) -> Path:
        return self._folder / f"{process.name}.link"
