"""A database cluster of three processes, and the data that the transfers move."""

import asyncio
import base64
import contextlib
import io
import os
import random
import socket
import sys
import tempfile
from collections.abc import AsyncIterator, Iterable, Sequence
from pathlib import Path
from typing import Final

from benchmarks.links.link import Link
from benchmarks.processes import running
from bookstore.launcher.ports import reserve_ports
from bookstore.shop.book_lists.rows import BookRows
from bookstore.shop.books import imports
from bookstore.shop.connection import Shop
from tests.support.waiting import eventually_async
from utils.cluster.topology import HOST, nodes_of
from utils.db_client.client import WRITES_IN_FLIGHT_MAX, DatabaseClient
from utils.identity.permissions import DB_NODE
from utils.pb.raft_pb2 import GetRaftStatusRequest, GetRaftStatusResponse, TakeSnapshotRequest
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub, RaftServiceStub
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError

STATE_BYTES: Final = 8 * 1024 * 1024
# A snapshot is compressed, and each character of the random text has six bits.
TEXT_BYTES_FOR_SNAPSHOT: Final = STATE_BYTES * 8 // 6
# 250 such books fill the 750 KB of an import's batch.
DESCRIPTION_BYTES: Final = 2_900
_ENTRY_BYTES: Final = 4_096
_TIMEOUT_S: Final = 60.0
_POLL_S: Final = 0.02


class Cluster:
    """Nodes are named by their addresses, at which a client reaches them without crossing a link."""

    def __init__(self, directory: Path, ports: Sequence[int], peer_addresses: Sequence[str]) -> None:
        self.addresses = [f"{HOST}:{port}" for port in ports]
        self._directory = directory
        self._names = dict(zip(self.addresses, nodes_of(DB_NODE), strict=True))
        self._peers = ",".join(map("{}={}".format, self._names.values(), peer_addresses))
        self._processes = {address: contextlib.ExitStack() for address in self.addresses}

    async def start(self, node: str) -> None:
        """Returns as soon as the node has opened its port."""
        name, port = self._names[node], node.rpartition(":")[2]
        settings = {
            "DB_NODE_ID": name,
            "BIND_HOST": HOST,
            "DB_PORT": port,
            "DB_PEERS": self._peers,
            "DATA_DIR": str(self._directory / name),
            "SAMPLE_BOOKS": "off",
        }
        command = (sys.executable, "-m", DB_NODE)
        self._processes[node].enter_context(running(command, os.environ | settings, self._directory / f"{name}.log"))
        await eventually_async(lambda: _is_open(int(port)), f"{name} listens", _TIMEOUT_S)

    async def stop(self, node: str) -> None:
        await asyncio.to_thread(self._processes[node].close)

    async def leader(self) -> str:
        async def find() -> str | None:
            for node in self.addresses:
                if (await status_of(node)).ready:
                    return node
            return None

        return await eventually_async(find, "the database has a leader", _TIMEOUT_S)


@contextlib.asynccontextmanager
async def running_cluster(between_nodes: Link | None = None) -> AsyncIterator[Cluster]:
    """Yields once the cluster has a leader."""
    ports = reserve_ports(len(nodes_of(DB_NODE)))
    peer_addresses = [await between_nodes.address_of(port) if between_nodes else f"{HOST}:{port}" for port in ports]
    with tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory:
        cluster = Cluster(Path(directory), ports, peer_addresses)
        try:
            await asyncio.gather(*map(cluster.start, cluster.addresses))
            await cluster.leader()
            yield cluster
        finally:
            await asyncio.gather(*map(cluster.stop, cluster.addresses))


async def status_of(node: str) -> GetRaftStatusResponse:
    """The status of a node that does not respond is empty."""
    async with contextlib.aclosing(Channel(node)) as channel:
        return await _status(channel)


async def term_of(nodes: Iterable[str]) -> int:
    return max([(await status_of(node)).term for node in nodes])


async def until_applied(node: str, index: int) -> None:
    async with contextlib.aclosing(Channel(node)) as channel:
        while (await _status(channel)).last_applied < index:  # noqa: ASYNC110 - another process changes it
            await asyncio.sleep(_POLL_S)


async def take_snapshot(node: str) -> None:
    async with contextlib.aclosing(Channel(node)) as channel:
        await RaftAdminServiceStub(channel).TakeSnapshot(TakeSnapshotRequest(), timeout=_TIMEOUT_S)


async def fill(nodes: Sequence[str], text_bytes: int) -> None:
    """Writes the text in many log entries."""
    numbers = iter(range(text_bytes // _ENTRY_BYTES))

    async def write() -> None:
        for number in numbers:
            await database.write(f"text:{number}", _text(_ENTRY_BYTES), timeout_s=_TIMEOUT_S)

    async with contextlib.aclosing(DatabaseClient(nodes)) as database:
        await asyncio.gather(*(write() for _ in range(WRITES_IN_FLIGHT_MAX)))


def book_list(books: int) -> tuple[BookRows, int]:
    """Returns a list of books with descriptions, and the size of its file."""
    lines = (f"Book {number},Author {number},12.50,3,{_text(DESCRIPTION_BYTES)}" for number in range(books))
    content = "\n".join(("Title,Author,Price,Copies,Description", *lines)).encode()
    return imports.read_list(io.BytesIO(content)), len(content)


def import_books(shop: Shop, books: BookRows) -> None:
    imports.apply_import(shop, imports.preview_import(shop, books))


def _text(size_bytes: int) -> str:
    return base64.b64encode(random.randbytes(size_bytes * 3 // 4), altchars=b"._").decode()


async def _status(node: Channel) -> GetRaftStatusResponse:
    try:
        return await RaftServiceStub(node).GetRaftStatus(GetRaftStatusRequest(), timeout=_TIMEOUT_S)
    except ServiceError:
        return GetRaftStatusResponse()


def _is_open(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0
