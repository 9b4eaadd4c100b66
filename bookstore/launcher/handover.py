"""Hands one process of `make dev` over to `bookstore run`, for as long as that command stays connected.

The process's settings include secrets, so they pass through a Unix socket in a private folder, and never a file.

| event | result |
|---|---|
| The command exits or is killed. | Its connection closes, and the launcher runs the process again. |
| It waits at a breakpoint. | The process is not healthy, and nothing restarts it. |
| The launcher exits or is killed. | The connection closes, and the command stops its service. |
"""

import asyncio
import contextlib
import os
import socket
import tempfile
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import msgspec

from bookstore.launcher.supervisor import Supervisor
from bookstore.launcher.system import POSTGRES, environment_now
from utils.runtime.tasks import Tasks


class HandoverError(Exception):
    """The launcher has not handed the process over."""


class _Request(msgspec.Struct):
    name: str
    pid: int


class Handover(msgspec.Struct):
    module: str
    environment: dict[str, str]


def take_over(connection: socket.socket, name: str) -> Handover:
    """Returns when the launcher has stopped its own copy of the process. Raises HandoverError or OSError."""
    connection.sendall(msgspec.json.encode(_Request(name, os.getpid())) + b"\n")
    with connection.makefile("rb") as responses:
        line = responses.readline()
    if not line:
        raise HandoverError("The bookstore has stopped.")
    response: Handover | str = msgspec.json.decode(line, type=Handover | str)
    if isinstance(response, str):
        raise HandoverError(response)
    return response


@contextlib.asynccontextmanager
async def serve_handovers(supervisor: Supervisor, say: Callable[[str], None]) -> AsyncIterator[str]:
    """Yields the socket's path. It is not in the data directory, whose path may be too long for a socket."""
    connections = Tasks()

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.start(_hand_over(supervisor, say, reader, writer))

    with tempfile.TemporaryDirectory(prefix="bookstore-") as folder:
        path = str(Path(folder, "socket"))
        async with await asyncio.start_unix_server(accept, path):
            try:
                yield path
            finally:
                await connections.close()


async def _hand_over(
    supervisor: Supervisor, say: Callable[[str], None], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    with contextlib.closing(writer), contextlib.suppress(ConnectionError):
        request = msgspec.json.decode(await reader.readline(), type=_Request)
        if refusal := _refusal(supervisor, request.name):
            writer.write(msgspec.json.encode(refusal) + b"\n")
            return
        process = supervisor.processes[request.name]
        async with supervisor.replaced(process, request.pid):
            say(f"{process.name} now runs in your terminal or IDE.")
            handover = Handover(process.spec.command[-1], environment_now(process.spec))
            writer.write(msgspec.json.encode(handover) + b"\n")
            await reader.read()
        say(f"{process.name} runs here again.")


def _refusal(supervisor: Supervisor, name: str) -> str:
    names = [known for known in supervisor.processes if known != POSTGRES]
    if name not in names:
        return f"Choose one of these processes instead of {name!r}: {', '.join(names)}."
    if supervisor.processes[name].runs_elsewhere:
        return f"{name} already runs in another terminal or IDE."
    return ""
