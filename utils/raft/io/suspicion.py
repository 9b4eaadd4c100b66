"""Detects a crashed leader early, so that its followers need not wait for an election timeout.

When a process dies, the kernel closes its sockets one by one. A follower sees the leader's stream close and then probes
the leader's port: the connection is refused, or is accepted and closed without any data. The result of the probe is
only a hint. A paused or partitioned leader refuses no connections, so only the election timeout detects such a leader.
A wrong hint is harmless, because nodes in contact with the leader reject pre-votes (dissertation, section 9.6).
"""

import asyncio
from collections.abc import Callable

from utils.runtime.tasks import Tasks

# A peer counts as alive if the probe times out, because a TLS server waits for the client to speak first. The timeout
# is long, because a busy machine may be slow to refuse a connection.
_PROBE_TIMEOUT_S = 5.0


class Suspicion:
    """A failure detector that probes the leader when its stream closes."""

    def __init__(self, suspect: Callable[[str], None]) -> None:
        """`suspect(peer)` is called when a peer's stream has closed and nothing is listening at the peer's address."""
        self._suspect = suspect
        self._checks = Tasks()

    def stream_ended(self, peer: str, address: str) -> None:
        self._checks.start(self._check(peer, address))

    async def stop(self) -> None:
        await self._checks.close()

    async def _check(self, peer: str, address: str) -> None:
        host, _, port = address.rpartition(":")
        try:
            async with asyncio.timeout(_PROBE_TIMEOUT_S):
                reader, writer = await asyncio.open_connection(host.strip("[]"), int(port))
                try:
                    is_served = bool(await reader.read(1))
                finally:
                    writer.close()
        except ConnectionError:
            is_served = False
        except OSError:
            # A routing error, DNS error or timeout does not show that the process has died.
            return
        if not is_served:
            self._suspect(peer)
