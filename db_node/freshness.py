"""Computes an upper bound on the staleness of this node's data, without a wall clock.

The primary confirms its leadership, which proves that it has everything committed before the confirmation began. A
replica asks the primary for its applied index. Once the replica has applied that index, the replica's data is as fresh
as the primary's was. Both nodes measure from the start of the request on the local monotonic clock, so network delay
counts as staleness.
"""

import asyncio
import contextlib
from collections import deque

from utils.pb import database_pb2, database_pb2_grpc
from utils.raft.consensus import Consensus
from utils.raft.errors import RaftError
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError
from utils.runtime.delays import grown_s
from utils.runtime.retries import repeat

INTERVAL_S = 1.0
# Readers wait for the first sample before they report that they are ready, so it is retried sooner.
FIRST_INTERVAL_S = 0.25
RPC_TIMEOUT_S = 1.0
# At most this many staleness samples can wait for the replica to catch up. When the queue is full, the newest samples
# are dropped, because they would be the last to become usable.
_PENDING_MAX = 16
_STALE_MS_MAX = 2**32 - 1


class Freshness:
    def __init__(self, node: Consensus) -> None:
        self._node = node
        # Everything committed before this time has been applied on this node.
        self._fresh_at = float("-inf")
        # Each sample (time, index) means that this node's data is fresh as of `time` once it has applied `index`.
        self._pending: deque[tuple[float, int]] = deque()
        # Channels to current and former primaries, by address.
        self._channels: dict[str, Channel] = {}

    @property
    def stale_ms(self) -> int | None:
        """An upper bound on the data's staleness, or None if it has not been measured yet."""
        self._catch_up()
        stale_ms = (asyncio.get_running_loop().time() - self._fresh_at) * 1_000
        return int(stale_ms) + 1 if stale_ms < _STALE_MS_MAX else None

    async def run(self) -> None:
        try:
            await repeat("measuring staleness", self._try_to_measure, every_s=INTERVAL_S)
        finally:
            await asyncio.gather(*(channel.close() for channel in self._channels.values()))

    async def measure(self) -> None:
        """Takes one sample of the staleness. Raises RaftError or ServiceError."""
        # Remove the samples that this node has caught up with. Reading `stale_ms` also removes them, but if nobody read
        # it, the queue would fill up and drop new samples.
        self._catch_up()
        status = self._node.status
        started_at = asyncio.get_running_loop().time()
        if status.ready:
            await self._node.read_barrier(timeout_s=grown_s(RPC_TIMEOUT_S))
            self._fresh_at = max(self._fresh_at, started_at)
        elif status.leader_address is not None and status.leader_id != status.node_id:
            if status.leader_address not in self._channels:
                self._channels[status.leader_address] = Channel(status.leader_address)
            stub = database_pb2_grpc.DatabaseServiceStub(self._channels[status.leader_address])
            response = await stub.GetStatus(database_pb2.GetDatabaseStatusRequest(), timeout=grown_s(RPC_TIMEOUT_S))
            if response.is_primary and response.HasField("stale_ms") and len(self._pending) < _PENDING_MAX:
                self._pending.append((started_at - response.stale_ms / 1_000, response.last_applied))

    async def _try_to_measure(self) -> float | None:
        # Every election makes a sample fail, so that is not logged. The staleness bound keeps growing meanwhile.
        with contextlib.suppress(RaftError, ServiceError):
            await self.measure()
        return FIRST_INTERVAL_S if self.stale_ms is None else None

    def _catch_up(self) -> None:
        while self._pending and self._pending[0][1] <= self._node.status.last_applied:
            self._fresh_at = max(self._fresh_at, self._pending.popleft()[0])
