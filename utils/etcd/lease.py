"""A lease in etcd, and how long its holder may rely on it."""

import asyncio
from collections.abc import Awaitable, Callable

from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdError, EtcdUnavailableError
from utils.observe import metrics
from utils.observe.logging import get_logger
from utils.runtime.delays import process_delay
from utils.runtime.retries import QUICK

log = get_logger()

# The fraction by which the lease holder shortens the TTL, in case its clock runs slower than etcd's. As a further
# margin, the holder starts counting before it sends the request, whereas etcd starts when the request arrives.
CLOCK_DRIFT_MAX = 0.1
_KEEP_ALIVES_PER_LEASE = 4
_REVOKE_TIMEOUT_S = 1.0


def wanted_ttl_s(client: EtcdClient, usual_ttl_s: int) -> int:
    """Returns the TTL that suits the recent delay (utils/runtime/delays.py)."""
    growth_s = max(client.delay.growth_s, process_delay().growth_s)
    # A slow response also delays the next request, so its delay uses up the TTL twice.
    return usual_ttl_s + int(2 * growth_s)


class Lease:
    """An etcd lease. To be safe, it expires locally before it expires in etcd. Once expired, it cannot be renewed."""

    def __init__(self, client: EtcdClient, lease_id: int, granted_s: int, requested_at: float) -> None:
        self._client = client
        self.id = lease_id
        self._loop = asyncio.get_running_loop()
        self.granted_s = granted_s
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
        while await self._renew():  # noqa: ASYNC110 renewals are periodic
            await asyncio.sleep(self._interval_s)

    async def keep_alive_and_shorten(self, usual_ttl_s: int, move_keys: Callable[[int], Awaitable[bool]]) -> None:
        """Like `keep_alive`, for a lease with a long TTL. It gets the usual TTL when the delay has ended.

        etcd cannot change a TTL, so `move_keys` must attach this lease's keys to the new lease whose id it is given.
        """
        while await self._renew():
            if wanted_ttl_s(self._client, usual_ttl_s) == usual_ttl_s and await self._replace(usual_ttl_s, move_keys):
                break
            # The end of the delay must be noticed soon, however long the lease is.
            await asyncio.sleep(min(self._interval_s, usual_ttl_s))
        await self.keep_alive()

    async def revoke(self) -> None:
        """Releases the lease, so that other nodes need not wait for it to expire.

        If etcd is unavailable, the error is logged instead of raised.
        """
        self.ends_at = min(self.ends_at, self._loop.time())
        try:
            await self._client.revoke_lease(self.id, timeout_s=_REVOKE_TIMEOUT_S)
        except EtcdUnavailableError as error:
            log.info("etcd did not revoke the lease", why=str(error))

    @property
    def _interval_s(self) -> float:
        return self.granted_s / _KEEP_ALIVES_PER_LEASE

    async def _renew(self) -> bool:
        """Tries until the lease is renewed. Returns False if it has expired."""
        failures = 0
        while self.is_held:
            requested_at = self._loop.time()
            try:
                # The renewal uses a short timeout, to leave time for trying another etcd member.
                timeout_s = min(self.ends_at - requested_at, self._interval_s)
                ttl_s = await self._client.keep_lease_alive(self.id, timeout_s=timeout_s)
            except EtcdError as error:
                failures += 1
                log.info("etcd did not extend the lease", why=str(error), tries=failures)
                metrics.record("bookstore.retries")
                await asyncio.sleep(min(QUICK.delay_s(failures), self._interval_s))
                continue
            # A paused process may read the response after the local expiry time. The lease then stays expired.
            if ttl_s == 0 or not self.is_held:
                self.ends_at = min(self.ends_at, requested_at)
                return False
            self.ends_at = self._end(ttl_s, requested_at)
            return True
        return False

    async def _replace(self, ttl_s: int, move_keys: Callable[[int], Awaitable[bool]]) -> bool:
        """Continues as a new lease, or expires if the keys may not have moved. Returns False if nothing has changed."""
        try:
            new = await Lease.grant(self._client, ttl_s)
        except EtcdError as error:
            log.info("etcd did not grant a shorter lease", why=str(error))
            return False
        # Until etcd responds, the keys may be attached to either lease.
        self.ends_at = min(self.ends_at, new.ends_at)
        try:
            async with asyncio.timeout_at(self.ends_at):
                has_moved = await move_keys(new.id)
        except (EtcdError, TimeoutError) as error:
            log.info("etcd did not confirm the shorter lease", why=str(error) or "timeout")
            has_moved = False
        if has_moved:
            self.id, self.granted_s = new.id, new.granted_s
        else:
            self.ends_at = min(self.ends_at, self._loop.time())
        return True

    @staticmethod
    def _end(ttl_s: int, requested_at: float) -> float:
        return requested_at + ttl_s * (1 - CLOCK_DRIFT_MAX)
