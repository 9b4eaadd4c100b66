"""A TCP proxy in front of one server, which simulates the silent death of the server's machine."""

import asyncio
import contextlib
from typing import Self

import pytest


def notice_silence_quickly(monkeypatch: pytest.MonkeyPatch) -> float:
    """Shortens the channels' silence limit, and returns it."""
    silence_s = 0.45
    monkeypatch.setattr("utils.rpc.stream.PING_INTERVAL_S", silence_s / 3)
    monkeypatch.setattr("utils.rpc.stream.SILENCE_S_MAX", silence_s)
    return silence_s


class Relay:
    """An async context manager. A dead connection drops its data, and neither side sees the other close it."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._moves = 0
        self._is_dead = False
        self._ends: list[asyncio.StreamWriter] = []
        self.connections = 0
        # While this is clear, new connections wait, as they do for a server that gets no CPU time.
        self.accepting = asyncio.Event()
        self.accepting.set()

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(self._connected, "127.0.0.1", 0)
        self.address = f"127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()
        for end in self._ends:
            end.close()
        await asyncio.gather(*(end.wait_closed() for end in self._ends), return_exceptions=True)

    def die(self) -> None:
        """Kills all connections, including those that are opened before the next `move`."""
        self._is_dead = True

    def move(self) -> None:
        """Kills the existing connections but serves new ones, like a peer that returns at another IP address."""
        self._moves += 1
        self._is_dead = False

    async def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        moves = self._moves
        self._ends.append(writer)
        self.connections += 1
        await self.accepting.wait()
        try:
            upstream_reader, upstream_writer = await asyncio.open_connection("127.0.0.1", self._port)
        except OSError:
            writer.close()
            return
        self._ends.append(upstream_writer)
        await asyncio.gather(self._pump(reader, upstream_writer, moves), self._pump(upstream_reader, writer, moves))

    async def _pump(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter, moves: int) -> None:
        with contextlib.suppress(ConnectionError):
            while data := await source.read(65_536):
                if self._is_alive(moves) and not sink.is_closing():
                    sink.write(data)
        if self._is_alive(moves):
            sink.close()

    def _is_alive(self, moves: int) -> bool:
        return moves == self._moves and not self._is_dead
