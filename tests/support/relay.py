"""A TCP proxy in front of one server, which simulates distance, a slow link, or the silent death of its machine."""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Self

import pytest

from utils.runtime.tasks import Tasks

_BLOCK_BYTES_MAX = 65_536
# A slow link carries a block in this time. Connections that share the link take turns, block by block.
_BLOCK_S = 0.01


def notice_silence_quickly(monkeypatch: pytest.MonkeyPatch) -> float:
    """Shortens the channels' silence limit, and returns it."""
    silence_s = 0.45
    monkeypatch.setattr("utils.rpc.stream.PING_INTERVAL_S", silence_s / 3)
    monkeypatch.setattr("utils.rpc.stream.SILENCE_S_MAX", silence_s)
    return silence_s


class Bandwidth:
    """One direction of a slow link, which several connections and relays may share. A test may change its rate."""

    def __init__(self, mbit_per_s: float) -> None:
        self.mbit_per_s = mbit_per_s
        self.carried_bytes = 0
        self._free_at = 0.0

    @property
    def bytes_per_s(self) -> float:
        return self.mbit_per_s * 1e6 / 8

    @property
    def block_bytes(self) -> int:
        return int(min(_BLOCK_BYTES_MAX, max(1, self.bytes_per_s * _BLOCK_S)))

    async def carry(self, size_bytes: int) -> float:
        """Returns the time at which the last byte leaves. It returns earlier, so that a late timer wastes nothing."""
        now = asyncio.get_running_loop().time()
        leaves_at = self._free_at = max(self._free_at, now) + size_bytes / self.bytes_per_s
        self.carried_bytes += size_bytes
        await asyncio.sleep(leaves_at - 2 * _BLOCK_S - now)
        return leaves_at


class Relay:
    """An async context manager. A dead connection drops its data, and neither side sees the other close it."""

    def __init__(
        self,
        target: int | Path,
        round_trip_s: float = 0.0,
        *,
        to_server: Bandwidth | None = None,
        to_client: Bandwidth | None = None,
    ) -> None:
        """`target` is the server's port on this machine, or its Unix socket."""
        self._target = target
        self._to_server = to_server
        self._to_client = to_client
        self.round_trip_s = round_trip_s
        # The length of the longest chain of requests and responses. Concurrent or pipelined ones count once.
        self.round_trips = 0
        self._moves = 0
        self._is_dead = False
        self._ends: list[asyncio.StreamWriter] = []
        self._tasks = Tasks()
        self.connections = 0
        # While this is clear, new connections wait, as they do for a server that gets no CPU time.
        self.accepting = asyncio.Event()
        self.accepting.set()

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        self.address = f"127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(self, *_: object) -> None:
        # asyncio passes an accepted socket to `_accept` two iterations later, and leaks it if the server has closed.
        asyncio.get_running_loop().remove_reader(self._server.sockets[0].fileno())
        for _ in range(2):
            await asyncio.sleep(0)
        self._server.close()
        await self._tasks.close()
        for end in self._ends:
            end.close()
        await asyncio.gather(*(end.wait_closed() for end in self._ends), return_exceptions=True)

    def die(self) -> None:
        """Kills all connections, including those that are opened before the next `move`."""
        self._is_dead = True

    def disconnect(self) -> None:
        """Closes all connections before it returns, as the kernel does for a killed process."""
        for end in self._ends:
            if not end.is_closing():
                with contextlib.suppress(OSError):
                    end.get_extra_info("socket").shutdown(socket.SHUT_RDWR)

    def move(self) -> None:
        """Kills the existing connections but serves new ones, like a peer that returns at another IP address."""
        self._moves += 1
        self._is_dead = False

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._ends.append(writer)
        self.connections += 1
        self._tasks.start(self._forward(reader, writer, self._moves))

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, moves: int) -> None:
        await self.accepting.wait()
        if self.round_trip_s:
            # TCP's handshake takes a round trip too.
            await asyncio.sleep(self.round_trip_s)
        try:
            if isinstance(self._target, Path):
                upstream_reader, upstream_writer = await asyncio.open_unix_connection(self._target)
            else:
                upstream_reader, upstream_writer = await asyncio.open_connection("127.0.0.1", self._target)
        except OSError:
            writer.close()
            return
        self._ends.append(upstream_writer)
        if self._to_server or self._to_client:
            # Loopback's large buffers would open the sender's window in steps of seconds, unlike a real link.
            for end in (writer, upstream_writer):
                end.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BLOCK_BYTES_MAX)
        before_request = 0

        def note_request() -> None:
            nonlocal before_request
            before_request = self.round_trips

        def note_response() -> None:
            self.round_trips = max(self.round_trips, before_request + 1)

        await asyncio.gather(
            self._pump(reader, upstream_writer, moves, note_request, self._to_server),
            self._pump(upstream_reader, writer, moves, note_response, self._to_client),
        )

    async def _pump(
        self,
        source: asyncio.StreamReader,
        sink: asyncio.StreamWriter,
        moves: int,
        on_delivery: Callable[[], None],
        bandwidth: Bandwidth | None,
    ) -> None:
        """Delays each chunk from its own arrival, so that the delay does not limit the throughput."""
        loop = asyncio.get_running_loop()
        in_flight: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def receive() -> None:
            with contextlib.suppress(ConnectionError):
                while data := await source.read(bandwidth.block_bytes if bandwidth else _BLOCK_BYTES_MAX):
                    leaves_at = await bandwidth.carry(len(data)) if bandwidth else loop.time()
                    in_flight.put_nowait((leaves_at + self.round_trip_s / 2, data))
            in_flight.put_nowait((loop.time() + self.round_trip_s / 2, b""))

        async def deliver() -> None:
            while True:
                due_at, data = await in_flight.get()
                await asyncio.sleep(due_at - loop.time())
                if not data:
                    return
                if self._is_alive(moves) and not sink.is_closing():
                    on_delivery()
                    sink.write(data)

        await asyncio.gather(receive(), deliver())
        if self._is_alive(moves):
            sink.close()

    def _is_alive(self, moves: int) -> bool:
        return moves == self._moves and not self._is_dead
