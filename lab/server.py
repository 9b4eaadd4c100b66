"""Starts the lab on the first connection to its port."""

import asyncio
import contextlib
import secrets
import socket
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from lab.board import Board
from lab.faults.injector import Faults
from lab.faults.links import LocalLinks
from lab.live_shop import serve_unless_live
from lab.process import LocalProcess
from lab.process_view import show_processes
from utils.cluster.topology import HOST, cluster_of
from utils.observe.logging import get_logger
from utils.runtime.portability import localhost_listens

log = get_logger()

PORT: Final = 8082
_PAUSE_AFTER_ERROR_S: Final = 1.0


class Lab:
    """The lab's server. As soon as the object is created, it listens for connections at the URL in `link`.

    Create it before the processes start, because it gives them the hooks for network faults.
    """

    def __init__(
        self,
        processes: Mapping[str, LocalProcess],
        *,
        on_free_port: bool,
        recording_file: Path | None = None,
        live_marker: Path | None = None,
    ) -> None:
        """`live_marker` is a file that exists once the shop is live."""
        self._live_marker = live_marker
        self._processes = processes
        self._board = Board(recording_file)
        links = LocalLinks(recording_file.parent) if recording_file else None
        self._hooks = contextlib.ExitStack()
        if links:
            self._hooks.enter_context(links.hooked(processes.values()))
        self._faults = Faults(processes, self.changed, self._board.timeline, links=links)
        self._listening = _listen(on_free_port=on_free_port)
        self._token = secrets.token_urlsafe(16)
        self.link = f"http://localhost:{self._listening.getsockname()[1]}/{self._token}/"
        # None until the database has been read.
        self.is_shop_live: bool | None = None

    def changed(self) -> None:
        """Call this when a process starts, exits or changes health."""
        show_processes(self._board, self._faults)

    async def run_unless_live(self, on_change: Callable[[str], None]) -> None:
        """Serves until cancelled, or the shop is live. The lab then gives up its port and its link for good.

        Calls `on_change` with the link when `is_shop_live` changes.
        """

        async def serve() -> None:
            self.is_shop_live = False
            on_change(self.link)
            await self.run()

        nodes = [each.address for name, each in self._processes.items() if cluster_of(name) == "db_node"]
        # After an error, the socket stays open, because the launcher calls this method again.
        try:
            self.is_shop_live = await serve_unless_live(nodes, self._live_marker, serve)
        except asyncio.CancelledError:
            self._listening.close()
            raise
        self._listening.close()
        self._hooks.close()
        self.link = ""
        on_change(self.link)

    async def run(self) -> None:
        """Serves until cancelled, and then ends all faults. After an error, the lab restarts at the same URL."""
        while True:
            await _readable(self._listening)
            try:
                await self._serve()
            except Exception:
                log.exception("the lab crashed, and will restart on the next connection")
            await asyncio.sleep(_PAUSE_AFTER_ERROR_S)

    async def _serve(self) -> None:
        # The module is imported lazily, so that the web libraries use no memory until somebody opens the lab.
        from lab import session  # noqa: PLC0415

        try:
            # Give uvicorn a duplicate socket, because uvicorn closes its socket on exit. The original socket keeps the
            # port.
            with self._listening.dup() as listening:
                await session.run(self._board, self._faults, listening, self._token)
        finally:
            await self._faults.end()


def _listen(*, on_free_port: bool) -> socket.socket:
    """Listens on PORT, or on any free port if PORT is taken or `on_free_port` is set."""
    with contextlib.suppress(OSError):
        # The bind would succeed beside a program on ::1, and the browser would send the secret link to that program.
        if not on_free_port and not localhost_listens(PORT):
            return socket.create_server((HOST, PORT))
    return socket.create_server((HOST, 0))


async def _readable(listening: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    connected = asyncio.Event()
    loop.add_reader(listening, connected.set)
    try:
        await connected.wait()
    finally:
        loop.remove_reader(listening)
