"""Executes the benchmark's requests in a node process. Each request is one line of JSON on standard input.

A new request cancels the previous one, which may still be waiting for leadership.
"""

import asyncio
import sys
from typing import Protocol

import msgspec

from benchmarks.raft.load import Figures, Load


class Request(msgspec.Struct, frozen=True):
    """`action` is one of these:

    - `settle`: wait until the node knows a leader
    - `commit`: wait until the node leads and has committed a new command
    - `load`: run `in_flight` proposers for as long as `limit` says (see Load)
    """

    number: int
    action: str
    in_flight: int
    limit: dict[str, float]


class Response(msgspec.Struct, frozen=True):
    number: int
    figures: Figures | None = None
    error: str = ""


class Node(Protocol):
    """The interface that each benchmarked system implements."""

    async def settle(self) -> None: ...
    async def commit(self) -> None: ...
    async def load(self, in_flight: int, load: Load) -> None: ...


async def serve_requests(node: Node) -> None:
    """Runs until standard input ends."""
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    task: asyncio.Task[None] | None = None
    while line := await reader.readline():
        if task is not None:
            task.cancel()
        task = asyncio.create_task(_execute(node, msgspec.json.decode(line, type=Request)))


async def _execute(node: Node, request: Request) -> None:
    response = Response(request.number)
    try:
        if request.action == "settle":
            await node.settle()
        elif request.action == "commit":
            await node.commit()
        else:
            load = Load(**request.limit)
            await node.load(request.in_flight, load)
            response = Response(request.number, load.figures())
    except Exception as error:  # noqa: BLE001 the caller handles it
        response = Response(request.number, error=repr(error))
    sys.stdout.buffer.write(msgspec.json.encode(response) + b"\n")
    sys.stdout.buffer.flush()
