"""A lease in etcd, and how long its holder may rely on it."""

import asyncio

from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdError, EtcdUnavailableError
from utils.observe import metrics
from utils.observe.logging import get_logger
from utils.retries import QUICK

log = get_logger()

# The fraction by which the lease holder shortens the TTL, in case its clock runs slower than etcd's. As a further
# margin, the holder starts counting before it sends the request, whereas etcd starts when the request arrives.
CLOCK_DRIFT_MAX = 0.1
_KEEP_ALIVES_PER_LEASE = 4
_REVOKE_TIMEOUT_S = 1.0


class Lease:
    """An etcd lease. To be safe, it expires locally before it expires in etcd. Once expired, it cannot be renewed."""

    def __init__(self, client: EtcdClient, lease_id: int, granted_s: int, requested_at: float) -> None:
        self._client = client
        self.id = lease_id
        self._loop = asyncio.get_running_loop()
        self._granted_s = granted_s
        # The local expiry time, on the event loop's clock.
        self.ends_at = self._end(granted_s, requested_at)

    @classmethod
    async def grant(cls, client: EtcdClient, ttl_s: int) -> "Lease":
        """Requests a new lease from etcd. Raises EtcdError."""
        requested_at = asyncio.get_running_loop().time()
        granted = await client.grant_lease(ttl_s, timeout_s=ttl_s)
        return cls(client, granted.ID, granted.TTL, requested_at)

    @property
    def is_held(self) -> bool:
        return self._loop.time() < self.ends_at

    async def keep_alive(self) -> None:
        """Keeps renewing the lease, and returns when it has expired."""
        interval_s = self._granted_s / _KEEP_ALIVES_PER_LEASE
        failures = 0
        while self.is_held:
            requested_at = self._loop.time()
            try:
                # The renewal uses a short timeout, to leave time for trying another etcd member.
                timeout_s = min(self.ends_at - requested_at, interval_s)
                ttl_s = await self._client.keep_lease_alive(self.id, timeout_s=timeout_s)
            except EtcdError as error:
                failures += 1
                log.info("etcd did not extend the lease", why=str(error), tries=failures)
                metrics.record("bookstore.retries")
                await asyncio.sleep(min(QUICK.delay_s(failures), interval_s))
                continue
            failures = 0
            # A paused process may read the response after the local expiry time. The lease then stays expired.
            if ttl_s == 0 or not self.is_held:
                self.ends_at = min(self.ends_at, requested_at)
                return
            self.ends_at = self._end(ttl_s, requested_at)
            await asyncio.sleep(interval_s)

    async def revoke(self) -> None:
        """Releases the lease, so that other nodes need not wait for it to expire.

        If etcd is unavailable, the error is logged instead of raised.
        """
        self.ends_at = min(self.ends_at, self._loop.time())
        try:
            await self._client.revoke_lease(self.id, timeout_s=_REVOKE_TIMEOUT_S)
        except EtcdUnavailableError as error:
            log.info("etcd did not revoke the lease", why=str(error))

    @staticmethod
    def _end(ttl_s: int, requested_at: float) -> float:
        return requested_at + ttl_s * (1 - CLOCK_DRIFT_MAX)
