"""A channel to a replicated service. It finds the leader, follows redirects, and retries until the timeout."""

import asyncio
import ipaddress
import math
from collections.abc import Sequence
from functools import partial

from utils.rpc.channel import REOPEN_S, Channel, StubChannel
from utils.rpc.detours import Origin, Router
from utils.rpc.errors import DeadlineExceeded, NotLeader, ResourceExhausted, ServiceError, Unauthenticated, Unavailable
from utils.rpc.transport import Credentials, backoff_s


class ClusterChannel(StubChannel):
    """A channel to a cluster's leader. A call may be delivered more than once, so its method must be idempotent.

    A call is retried only if another node might succeed: after NotLeader, Unavailable or Unauthenticated.
    Unauthenticated is included because a node with a wrong clock rejects every certificate.
    """

    def __init__(
        self,
        addresses: Sequence[str],
        credentials: Credentials | None = None,
        *,
        linger_s: float = 0.0,
        origin: Origin | None = None,
        try_timeout_s: float = math.inf,
    ) -> None:
        """See `Channel` for `linger_s`.

        With an `origin`, calls take a detour around a faulty link, and a failover also works while DNS is down.
        A node that has not responded after `try_timeout_s` is left for the next one.
        """
        if not addresses:
            raise ValueError("a cluster has at least one address")
        self._open = partial(Channel, credentials=credentials, linger_s=linger_s)
        self._channels = {address: self._open(address) for address in addresses}
        self._router = Router(origin, self._channels.values())
        self._target = addresses[0]
        self._try_timeout_s = try_timeout_s
        named = [channel for address, channel in self._channels.items() if _needs_dns(address)]
        self._standing_by = asyncio.create_task(_keep_connected(named)) if origin and named else None

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Returns the leader's response or raises its error. Raises Unavailable if no leader responds in time."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        attempt = 0
        outcome_unknown = False
        tried: set[str] = set()
        unreachable: set[str] = set()
        error: ServiceError = Unavailable(f"{method}: the deadline passed before a leader was found")
        while (remaining := deadline - loop.time()) > 0:
            target = self._target
            leader = ""
            try:
                try_s = min(remaining, self._try_timeout_s)
                return await self._router.to(self._channels[target]).call(method, request, timeout_s=try_s)
            except DeadlineExceeded:
                outcome_unknown = True
                self._switch_target(target)
                if try_s < remaining:
                    continue
                if not attempt:
                    raise
                # The last attempt may have had almost no time to run, so report the error from the attempt before it.
                break
            except NotLeader as failure:
                error = failure
                leader = failure.leader_address
            except (Unavailable, Unauthenticated) as failure:
                error = failure
                unreachable.add(target)
            except ServiceError as failure:
                failure.outcome_unknown |= outcome_unknown
                if not (outcome_unknown and isinstance(failure, ResourceExhausted)):
                    raise
                error = failure
            outcome_unknown |= error.outcome_unknown
            tried.add(target)
            may_follow = self._may_follow(leader, tried, unreachable)
            self._switch_target(target, leader if may_follow else "")
            attempt += 1
            # Follow a redirect immediately. Back off if there is none, or if the nodes keep redirecting to each other.
            if self._target != leader or attempt > len(self._channels):
                remaining = max(0.0, deadline - loop.time())
                await asyncio.sleep(min(backoff_s(attempt), remaining))
        error = Unavailable(f"no leader served {method} within {timeout_s:.3f} s: {error.message}", **error.metadata)
        error.outcome_unknown = outcome_unknown
        raise error

    async def close(self) -> None:
        if self._standing_by is not None:
            self._standing_by.cancel()
        await self._router.close()
        await asyncio.gather(*(channel.close() for channel in self._channels.values()))

    # This alias lets contextlib.aclosing close the channel.
    aclose = close

    def _may_follow(self, leader: str, tried: set[str], unreachable: set[str]) -> bool:
        """Whether a call follows a redirect to `leader`.

        The address may be unreachable from here, and finding that out is slow. So a call tries all known addresses
        before an unknown one, and tries the unknown one just once.
        """
        if leader in unreachable:
            return False
        return leader in self._channels or tried.issuperset(self._channels)

    def _switch_target(self, failed: str, leader: str = "") -> None:
        """Directs later calls to `leader`, or to the next known address if `leader` is empty."""
        if self._target != failed:
            return  # A concurrent call has already switched the target.
        if leader and leader != failed:
            if leader not in self._channels:
                self._channels[leader] = self._open(leader)
            self._target = leader
            return
        addresses = list(self._channels)
        self._target = addresses[(addresses.index(failed) + 1) % len(addresses)]


def _needs_dns(address: str) -> bool:
    try:
        ipaddress.ip_address(address.rpartition(":")[0].strip("[]"))
    except ValueError:
        return True
    return False


async def _keep_connected(channels: Sequence[Channel]) -> None:
    """The first pauses are short, because the nodes usually start at about the same time as this process."""
    pause_s = REOPEN_S / 10
    while True:
        for channel in channels:
            channel.stand_by()
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, REOPEN_S)
