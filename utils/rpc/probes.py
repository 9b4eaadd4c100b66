"""Serves the HTTP health checks of a gRPC service on HEALTH_PORT. Probes need no certificate and start no Python.

| request | 200 if |
|---|---|
| GET /livez | the event loop responds |
| GET /readyz | the service can serve requests, possibly with fallbacks, and is no Raft node that is still recovering |
| GET /readyz?full | its gRPC health status is SERVING, so it needs no fallback |

The port has no authentication, so it reveals only these statuses, and bounds what a client can hold.

| the client | the server |
|---|---|
| is slow or silent | closes the connection after TIMEOUT_S |
| opens many connections | closes the oldest beyond CONNECTIONS_MAX, so that a probe still gets through |
| sends junk, or more than REQUEST_BYTES_MAX | responds with 400, and logs nothing |
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import cast

from utils.config import ConfigError, variable
from utils.rpc.transport import listen

TIMEOUT_S = 5.0
CONNECTIONS_MAX = 64
REQUEST_BYTES_MAX = 4_096


@dataclass(frozen=True)
class ProbeConfig:
    port: int | None = variable("HEALTH_PORT", default=None, minimum=1, maximum=65535)


class ProbeServer:
    """A minimal HTTP server that has one health check for each path."""

    def __init__(self, checks: Mapping[str, Callable[[], bool]]) -> None:
        """`checks` maps each request target, such as "/livez", to its check."""
        self._checks = checks
        self._server: asyncio.Server | None = None
        # The open connections, oldest first.
        self._connections: dict[asyncio.Transport, asyncio.TimerHandle] = {}

    async def start(self, host: str, port: int) -> None:
        """Raises ConfigError if the port is in use."""
        try:
            listener = listen(host, port)
        except OSError as error:
            raise ConfigError(f"HEALTH_PORT {port} of {host} cannot be used: {error.strerror}") from None
        self._server = await asyncio.get_running_loop().create_server(lambda: _Connection(self), sock=listener)

    def close(self) -> None:
        if self._server is not None:
            self._server.close()
        for transport in list(self._connections):
            self.drop(transport)

    def admit(self, transport: asyncio.Transport) -> None:
        if len(self._connections) >= CONNECTIONS_MAX:
            self.drop(next(iter(self._connections)))
        self._connections[transport] = asyncio.get_running_loop().call_later(TIMEOUT_S, self.drop, transport)

    def drop(self, transport: asyncio.Transport) -> None:
        if timer := self._connections.pop(transport, None):
            timer.cancel()
            transport.abort()

    def status_for(self, request_line: bytes) -> HTTPStatus:
        match request_line.decode("latin-1").split(" "):
            case [method, target, "HTTP/1.0" | "HTTP/1.1"]:
                if method != "GET" or target not in self._checks:
                    return HTTPStatus.NOT_FOUND
                return HTTPStatus.OK if self._checks[target]() else HTTPStatus.SERVICE_UNAVAILABLE
            case _:
                return HTTPStatus.BAD_REQUEST


class _Connection(asyncio.Protocol):
    """Answers one request, and closes the connection."""

    def __init__(self, server: ProbeServer) -> None:
        self._server = server
        self._received = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._server.admit(self._transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self._server.drop(self._transport)

    def data_received(self, data: bytes) -> None:
        self._received = (self._received + data)[:REQUEST_BYTES_MAX]
        if b"\r\n\r\n" in self._received:
            self._respond(self._server.status_for(self._received.partition(b"\r\n")[0]))
        elif len(self._received) == REQUEST_BYTES_MAX:
            self._respond(HTTPStatus.BAD_REQUEST)

    def _respond(self, status: HTTPStatus) -> None:
        head = f"HTTP/1.1 {status.value} {status.phrase}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
        self._transport.write(head.encode())
        self._transport.close()
