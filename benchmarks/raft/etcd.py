"""An etcd cluster. One Python client sends a Put over gRPC for each command."""

import asyncio
import contextlib
import os
import signal
import time
from pathlib import Path
from typing import Any

import grpc

from benchmarks.raft.cluster import NEVER, SNAPSHOT_ENTRIES, WAIT_S_MAX, first_of, unary_load
from benchmarks.raft.load import COMMAND_BYTES, Figures, Load, key_of
from tests.support.etcd import EtcdMembers
from utils.pb import etcd_pb2

_PUT = "/etcdserverpb.KV/Put"
_RETRY_S = 0.002
_CALL_TIMEOUT_S = 0.25
_EAGER = (("grpc.initial_reconnect_backoff_ms", 50), ("grpc.max_reconnect_backoff_ms", 50))


def put_request(command: bytes) -> bytes:
    return etcd_pb2.PutRequest(key=key_of(command), value=command).SerializeToString()


class EtcdCluster:
    """Uses etcd's defaults: a heartbeat every 100 ms, an election timeout of 1,000 ms."""

    name = "etcd"
    proposers = "one Python client (grpc.aio), a unary RPC for each command"

    def __init__(self, directory: Path, *, snapshots: bool) -> None:
        directory.mkdir(parents=True)
        # The etcd processes inherit this variable.
        os.environ["ETCD_SNAPSHOT_COUNT"] = str(SNAPSHOT_ENTRIES if snapshots else NEVER)
        self._members = EtcdMembers(directory)
        self._stopped = set(self._members.endpoints)

    async def start(self) -> None:
        for name in self._stopped:
            # A paused member's process still exists, so kill it before the restart.
            with contextlib.suppress(KeyError):
                await self._members.kill(name)
            await self._members.start(name)
        self._stopped.clear()

    async def first_commit(self) -> None:
        running = self._members.endpoints.keys() - self._stopped
        await first_of(_put_until_it_is_committed(self._members.endpoints[name]) for name in running)

    async def settled(self) -> None:
        await asyncio.gather(*map(_put_until_it_is_committed, self._members.endpoints.values()))

    async def load(self, in_flight: int, **limit: float) -> Figures:
        address = self._members.endpoints[await self._members.leader()]
        return await unary_load(address, _PUT, put_request, in_flight, Load(**limit))

    async def signal_leader(self, number: signal.Signals) -> float:
        leader = await self._members.leader()
        signalled_at = time.perf_counter()
        if number == signal.SIGSTOP:
            self._members.pause(leader)
        else:
            await self._members.kill(leader)
        self._stopped.add(leader)
        return signalled_at

    async def kill(self) -> None:
        await self._members.close()
        self._stopped = set(self._members.endpoints)


async def _put_until_it_is_committed(address: str) -> None:
    """Retries a Put until it commits. The timeout is short, because a request forwarded to a dead leader hangs."""
    request = put_request(bytes(COMMAND_BYTES))
    async with asyncio.timeout(WAIT_S_MAX), grpc.aio.insecure_channel(address, options=_EAGER) as channel:
        put: Any = channel.unary_unary(_PUT)
        while True:
            try:
                await put(request, timeout=_CALL_TIMEOUT_S)
            except grpc.aio.AioRpcError:
                await asyncio.sleep(_RETRY_S)
            else:
                return
