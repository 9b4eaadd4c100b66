"""Transfers between a node and a real etcd, over a slow link.

Only one node is behind the link. Its peer reaches etcd directly, and takes over if that node loses its lease.
"""

import asyncio
import contextlib
import random
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Final

from benchmarks.links.transfer import ROUND_TRIP_S, Transfer, limit_s
from tests.support.etcd import WAIT_S_MAX, etcd_members
from tests.support.relay import Bandwidth, Relay
from utils.etcd.client import EtcdClient
from utils.etcd.config import EtcdConfig
from utils.etcd.layout import Layout, View
from utils.etcd.node import EtcdNode
from utils.raft.errors import RaftError

_BATCH: Final = random.Random(0).randbytes(750_000)
_BATCHES: Final = 11
_SNAPSHOT: Final = random.Random(1).randbytes(8 * 1024 * 1024)
# The smallest value of SNAPSHOT_ENTRIES.
_SNAPSHOT_ENTRIES: Final = 10
_NEVER: Final = 1_000_000
_CLUSTER_ID: Final = "links"
# Nodes on etcd never call each other.
_PEERS: Final = {"near": "127.0.0.1:1", "far": "127.0.0.1:2"}
_POLL_S: Final = 0.05


class _Machine:
    """Ignores its commands, and has a large snapshot."""

    def apply(self, index: int, command: bytes) -> None:
        pass

    def snapshot(self) -> bytes:
        return _SNAPSHOT

    def restore(self, snapshot: bytes) -> None:
        assert snapshot == _SNAPSHOT


class _Cluster:
    """etcd, the slow link to it, and the nodes "near" and "far"."""

    def __init__(self, stack: contextlib.AsyncExitStack, mbit_per_s: float) -> None:
        self._stack = stack
        self._mbit_per_s = mbit_per_s
        self._up, self._down = Bandwidth(mbit_per_s), Bandwidth(mbit_per_s)
        self._layout = Layout(_CLUSTER_ID)

    async def start_etcd(self) -> None:
        self._directory = self._stack.enter_context(tempfile.TemporaryDirectory())
        etcd = await self._stack.enter_async_context(etcd_members(Path(self._directory), 1))
        [endpoint] = etcd.endpoints.values()
        relay = Relay(int(endpoint.rpartition(":")[2]), ROUND_TRIP_S, to_server=self._up, to_client=self._down)
        await self._stack.enter_async_context(relay)
        self._endpoints = {"near": endpoint, "far": relay.address}
        self._observer = EtcdClient((endpoint,))
        self._stack.push_async_callback(self._observer.close)

    async def start(self, node_id: str, snapshot_entries: int = _NEVER) -> EtcdNode:
        config = EtcdConfig(
            node_id=node_id,
            port=1,
            peers=_PEERS,
            cluster_id=_CLUSTER_ID,
            data_dir=self._directory,
            snapshot_entries=snapshot_entries,
            etcd_endpoints=(self._endpoints[node_id],),
        )
        node = EtcdNode(config, _Machine())
        await node.start()
        self._stack.push_async_callback(node.stop)
        return node

    async def start_leader(self, node_id: str, snapshot_entries: int = _NEVER) -> EtcdNode:
        node = await self.start(node_id, snapshot_entries)
        async with asyncio.timeout(WAIT_S_MAX):
            while not node.status.ready:
                await node.changed()
        return node

    async def view(self) -> View:
        """Reads the leader and the snapshot pointer, but no commands."""
        return self._layout.view(await self._observer.txn(self._layout.look(_NEVER), timeout_s=WAIT_S_MAX))

    async def measure(self, name: str, payload_bytes: int, is_done: Callable[[View], bool]) -> Transfer:
        """Measures from now until `is_done`."""
        started_at, carried_before = time.monotonic(), self._carried_bytes()
        give_up_at = started_at + 3 * limit_s(payload_bytes, self._mbit_per_s)
        terms = set()
        seconds = None
        while seconds is None and time.monotonic() < give_up_at:
            view = await self.view()
            terms.add(view.term)
            if is_done(view):
                seconds = time.monotonic() - started_at
            await asyncio.sleep(_POLL_S)
        return Transfer(
            name=name,
            payload_bytes=payload_bytes,
            sent_bytes=self._carried_bytes() - carried_before,
            seconds=seconds,
            # The term is 0 between two leaders.
            elections=max(len(terms - {0}) - 1, int(0 in terms)),
        )

    def _carried_bytes(self) -> int:
        return self._up.carried_bytes + self._down.carried_bytes


@contextlib.asynccontextmanager
async def _cluster(mbit_per_s: float) -> AsyncIterator[_Cluster]:
    async with contextlib.AsyncExitStack() as stack:
        cluster = _Cluster(stack, mbit_per_s)
        await cluster.start_etcd()
        yield cluster


async def _write(leader: EtcdNode, command: bytes, times: int) -> None:
    for _ in range(times):
        await leader.propose(command, timeout_s=WAIT_S_MAX)


async def restart_after_import(mbit_per_s: float) -> Transfer:
    async with _cluster(mbit_per_s) as cluster:
        await _write(await cluster.start_leader("near"), _BATCH, _BATCHES)
        far = await cluster.start("far")
        return await cluster.measure(
            "etcd: a restart after an import", _BATCHES * len(_BATCH), lambda view: far.status.last_applied == view.head
        )


async def large_write(mbit_per_s: float) -> Transfer:
    async with _cluster(mbit_per_s) as cluster:
        far = await cluster.start_leader("far")
        await cluster.start("near")
        write = asyncio.create_task(far.propose(_BATCH, timeout_s=3 * limit_s(len(_BATCH), mbit_per_s)))
        transfer = await cluster.measure(
            "etcd: a write of 750 KB", len(_BATCH), lambda _: write.done() and not write.exception()
        )
        with contextlib.suppress(RaftError):
            await write
        return transfer


async def snapshot_write(mbit_per_s: float) -> Transfer:
    async with _cluster(mbit_per_s) as cluster:
        far = await cluster.start_leader("far", _SNAPSHOT_ENTRIES)
        await cluster.start("near")
        await _write(far, b"small", _SNAPSHOT_ENTRIES)
        return await cluster.measure("etcd: writing a snapshot", len(_SNAPSHOT), lambda view: bool(view.snapshot))


async def snapshot_read(mbit_per_s: float) -> Transfer:
    """The snapshot is followed by a few large batches, which the node must not read twice."""
    batches = 4
    async with _cluster(mbit_per_s) as cluster:
        near = await cluster.start_leader("near", _SNAPSHOT_ENTRIES)
        await _write(near, b"small", _SNAPSHOT_ENTRIES)
        await _write(near, _BATCH, batches)
        async with asyncio.timeout(WAIT_S_MAX):
            while not (await cluster.view()).snapshot:  # noqa: ASYNC110 no watch covers this key
                await asyncio.sleep(_POLL_S)
        far = await cluster.start("far")
        return await cluster.measure(
            "etcd: a restart from a snapshot",
            len(_SNAPSHOT) + batches * len(_BATCH),
            lambda view: far.status.last_applied == view.head,
        )


TRANSFERS: Final = (restart_after_import, large_write, snapshot_write, snapshot_read)
