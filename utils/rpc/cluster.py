"""A channel to a replicated service. It finds the leader, follows redirects, and retries until the timeout."""

import asyncio
import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from utils.observe import metrics
from utils.rpc.channel import Channel, StubChannel, close_all
from utils.rpc.detours import Origin
from utils.rpc.errors import DeadlineExceeded, NotLeader, ResourceExhausted, ServiceError, Unauthenticated, Unavailable
from utils.rpc.transport import Credentials
from utils.runtime.retries import QUICK

# Another node might succeed after these errors. A node with a wrong clock rejects every certificate.
NODE_FAILURES: Final = (Unavailable, DeadlineExceeded, Unauthenticated)


@dataclass
class _Tries:
    """The failed tries of one call."""

    count: int = 0
    # The latest error of each node, with the newest last.
    errors: dict[str, ServiceError] = field(default_factory=dict)
    outcome_unknown: bool = False

    def add(self, address: str, error: ServiceError) -> None:
        self.count += 1
        self.errors.pop(address, None)
        self.errors[address] = error

    def has_failed(self, address: str) -> bool:
        return address in self.errors and not isinstance(self.errors[address], NotLeader)

    def timed_out(self, method: str, timeout_s: float) -> Unavailable:
        last = next(reversed(self.errors.values()), Unavailable("the deadline passed before a leader was found"))
        error = Unavailable(f"no leader served {method} within {timeout_s:.3f} s: {last.message}", **last.metadata)
        error.outcome_unknown = self.outcome_unknown
        return error


class ClusterChannel(StubChannel):
    """A channel to a cluster's leader. A call may be delivered more than once, so its method must be idempotent.

    A call is retried after NODE_FAILURES. It is also retried after ResourceExhausted if an earlier try may have
    arrived, because that try may be what has filled the leader.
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
        """See `Channel` for `linger_s` and `origin`. A call leaves a node that takes longer than `try_timeout_s`."""
        if not addresses:
            raise ValueError("a cluster has at least one address")
        origin = origin.with_relays(addresses) if origin else None
        self._open = partial(Channel, credentials=credentials, linger_s=linger_s, origin=origin)
        self._channels = {address: self._open(address) for address in dict.fromkeys(addresses)}
        self._target = addresses[0]
        self._try_timeout_s = try_timeout_s

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Returns the leader's response or raises its error. Raises Unavailable if no leader responds in time."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        tries = _Tries()
        if not self._is_reachable(self._target):
            self._target = self._next_after(self._target, tries)
        while (remaining_s := deadline - loop.time()) > 0:
            node = self._channels[self._target]
            relay = node.peer.health.relay
            try_s = min(remaining_s, self._try_timeout_s + node.peer.growth_s)
            try:
                return await node.call(method, request, timeout_s=try_s)
            except ServiceError as error:
                tries.outcome_unknown = error.outcome_unknown = tries.outcome_unknown or error.outcome_unknown
                if not _is_worth_retrying(error):
                    raise
                has_new_detour = node.peer.health.relay not in ("", relay) and not isinstance(error, NotLeader)
                knows_the_way = has_new_detour or self._move_on(node.address, error, tries)
                if isinstance(error, DeadlineExceeded) and try_s == remaining_s:
                    if not tries.count:
                        raise
                    # The last try may have had almost no time to run, so report the error of the one before it.
                    break
                tries.add(node.address, error)
            # Back off also if the nodes keep redirecting to each other.
            if not knows_the_way or tries.count > len(self._channels):
                metrics.record("bookstore.retries")
                await asyncio.sleep(min(QUICK.delay_s(tries.count), deadline - loop.time()))
        raise tries.timed_out(method, timeout_s)

    async def close(self) -> None:
        await close_all(self._channels.values())

    # This alias lets contextlib.aclosing close the channel.
    aclose = close

    def _move_on(self, failed: str, error: ServiceError, tries: _Tries) -> bool:
        """Directs later calls to the node that most likely leads. Returns whether `error` redirects to that node."""
        leader = error.leader_address if isinstance(error, NotLeader) else ""
        # A concurrent call may have moved on already.
        if self._target == failed and isinstance(error, NODE_FAILURES):
            self._target = leader if self._may_follow(failed, leader, tries) else self._next_after(failed, tries)
            if self._target not in self._channels:
                self._channels[leader] = self._open(leader)
        return self._target == leader

    def _may_follow(self, follower: str, leader: str, tries: _Tries) -> bool:
        """An unknown address may be unreachable from here, and finding that out is slow. So the known ones go first."""
        if leader in ("", follower) or tries.has_failed(leader):
            return False
        return leader in self._channels or {follower, *tries.errors}.issuperset(self._channels)

    def _next_after(self, failed: str, tries: _Tries) -> str:
        """The nodes take turns, but one that is known to be unreachable comes after those that were not yet tried."""
        addresses = list(self._channels)
        start = addresses.index(failed) + 1
        in_turn = addresses[start:] + addresses[:start]
        promising = (address for address in in_turn[:-1] if address not in tries.errors and self._is_reachable(address))
        return next(promising, in_turn[0])

    def _is_reachable(self, address: str) -> bool:
        return self._channels[address].peer.health.is_reachable


def _is_worth_retrying(error: ServiceError) -> bool:
    return isinstance(error, NODE_FAILURES) or (isinstance(error, ResourceExhausted) and error.outcome_unknown)
