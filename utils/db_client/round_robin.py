"""A channel that spreads reads over all nodes of the database, and skips the nodes that cannot serve them.

| a node | the read that finds out | later reads |
|---|---|---|
| is down or stopping | moves on immediately | skip it until it responds to a ping |
| is silent | moves on after TRY_TIMEOUT_S at most | skip it until it responds to a ping |
| is slow | moves on after TRY_TIMEOUT_S at most | skip it for SKIP_S |
| is partitioned from the primary | moves on when refused | skip it for SKIP_S |
"""

import asyncio
from collections.abc import Iterable

from utils.rpc.channel import Channel, StubChannel
from utils.rpc.cluster import NODE_FAILURES, ClusterChannel

# This is longer than a replica tries to catch up before it refuses a read.
TRY_TIMEOUT_S = 1.0
# This is longer than a channel needs to find out that its peer is silent (utils.rpc.stream.SILENCE_S_MAX).
SKIP_S = 2.0


class RoundRobinChannel(StubChannel):
    """A call may be delivered to more than one node, so it must change nothing. The caller closes the channels."""

    def __init__(self, nodes: Iterable[Channel], primary: ClusterChannel) -> None:
        self._nodes = list(nodes)
        self._primary = primary
        self._turn = 0

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Returns the first response. Raises Unavailable or DeadlineExceeded if no node serves the call in time."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        for node in self.next_nodes():
            # Leave time for another node, even if the caller's timeout is short.
            try_s = min(TRY_TIMEOUT_S, (deadline - loop.time()) / 2)
            try:
                return await node.call(method, request, timeout_s=try_s)
            except NODE_FAILURES:
                node.peer.health.refused_at = loop.time()
        # There may be an election, or the primary may have an address that only a redirect reveals.
        return await self._primary.call(method, request, timeout_s=deadline - loop.time())

    def next_nodes(self) -> list[Channel]:
        """Returns the nodes that are not skipped. Each call starts one node further."""
        for node in self._nodes:
            # A skipped node gets no calls, so only pings show its recovery.
            node.peer.watch()
            if not self._turn:
                # Otherwise each of the first reads would wait for the handshake with another node.
                node.ping()
        now = asyncio.get_running_loop().time()
        nodes = [node for node in self._nodes if node.failed_at is None and now - node.peer.health.refused_at >= SKIP_S]
        self._turn += 1
        first = self._turn % len(nodes) if nodes else 0
        return nodes[first:] + nodes[:first]
