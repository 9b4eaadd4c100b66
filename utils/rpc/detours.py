"""Routes calls around a faulty link, through a relay that reaches both of its ends.

When a link fails or is late, the caller pings the callee directly and through every relay, like SWIM's indirect probe
(Das et al. 2002). The direct ping has a head start, and the first response selects the route. No leader changes, so a
wrong suspicion costs at most one hop, and callers with different faults cannot compete for a leader.

| a lasting fault | the calls | who is told |
|---|---|---|
| the link is dead, silent or slow | go through a relay until the link recovers | the log and `status` |
| the link fails now and then | go through a relay each time | the log, and `status` from the second time |
| the relay fails too | go through another relay | the log and `status` |
| the callee is dead, or no relay reaches it | fail as they do without detours | `status` |
| the callee or the whole machine is slow | stay direct, because no relay is faster | nobody |

A detour that begins during startup is logged only if it outlasts the grace period (utils/observe/startup.py).
"""

import asyncio
import math
from collections.abc import Iterable
from typing import Final, NamedTuple

from google.rpc import status_pb2

from utils.observe import startup, tracing
from utils.observe.logging import get_logger
from utils.pb import links_pb2 as pb
from utils.pb.multiplex_pb2 import Outcome
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unavailable, Unreachable, from_status
from utils.rpc.peer import Peer
from utils.rpc.stream import LATE_S, Calls, unreachable
from utils.runtime.retries import keep_running
from utils.runtime.tasks import background

log = get_logger()

# A link that is under suspicion or has a detour is compared with its relays at this interval.
COMPARE_INTERVAL_S: Final = 1.0
# A link is reported to the callee if it fails again this soon after a detour. A single failure may be chance.
_RECURRENCE_S: Final = 15.0
_PING_TIMEOUT_S: Final = 1.0
_PING: Final = "/bookstore.v1.LinkService/Ping"
_FORWARD: Final = "/bookstore.v1.LinkService/Forward"


class Origin(NamedTuple):
    """A caller whose calls may take detours. Its relays are its own peers, and those of the callee."""

    name: str
    # A relay is used only while the process has a channel to its address.
    relays: tuple[str, ...] = ()

    def with_relays(self, addresses: Iterable[str]) -> "Origin":
        return Origin(self.name, (*addresses, *self.relays))


async def responds(callee: Peer, timeout_s: float, *, relay: str = "", detoured_caller: str = "") -> bool:
    """Pings the node. A refusal also shows that the link works."""
    request = pb.PingRequest(detoured_caller=detoured_caller).SerializeToString()
    try:
        await _call(callee, _PING, request, timeout_s, Calls(), relay=relay)
    except ServiceError as error:
        return not isinstance(error, Unavailable | DeadlineExceeded)
    return True


async def _call(callee: Peer, method: str, request: bytes, timeout_s: float, calls: Calls, *, relay: str) -> bytes:
    """Calls through `relay`, or directly if it is empty. Raises like `Peer.call`."""
    via = callee.other(relay) if relay else None
    if via is None:
        return await callee.call(method, request, timeout_s, calls)
    forward = pb.ForwardRequest(address=callee.address, method=method, request=request)
    try:
        outcome = Outcome.FromString(await via.call(_FORWARD, forward.SerializeToString(), timeout_s, calls))
    except DeadlineExceeded:
        raise
    except ServiceError as error:
        # A relay's refusal must not pass for the callee's.
        why = f"the relay {relay} failed: {error}"
        raise unreachable(callee.address, why, outcome_unknown=error.outcome_unknown) from None
    if outcome.HasField("status"):
        raise from_status(status_pb2.Status.FromString(outcome.status))
    return outcome.response


class Route:
    """Sends a channel's calls by the route in the callee's health. It adds no message while the direct link works."""

    def __init__(self, callee: Peer, origin: Origin) -> None:
        self._callee = callee
        self._health = callee.health
        self._origin = origin
        self._in_flight = 0
        self._logged_relay = ""
        self._detoured_at = -math.inf
        self._health.on_late.append(self._suspect)

    async def call(self, method: str, request: bytes, timeout_s: float, calls: Calls) -> bytes:
        self._in_flight += 1
        try:
            return await _call(self._callee, method, request, timeout_s, calls, relay=self._health.relay)
        except Unreachable:
            self._suspect()
            raise
        finally:
            self._in_flight -= 1

    def close(self) -> None:
        self._health.on_late.remove(self._suspect)

    def _suspect(self) -> None:
        # Without a call, the late message was a ping. Two dead nodes would keep causing pings to each other.
        if self._in_flight and not self._health.is_comparing_routes:
            self._health.is_comparing_routes = True
            with tracing.apart():
                self._callee.tasks.start(keep_running(self._compare_until_direct))

    async def _compare_until_direct(self) -> None:
        while self._health.is_comparing_routes:
            self._health.relay = await self._fastest_relay()
            if self._health.relay:
                self._detoured_at = asyncio.get_running_loop().time()
            self._log_route()
            await asyncio.sleep(COMPARE_INTERVAL_S)
            self._health.is_comparing_routes = bool(self._health.relay)

    async def _fastest_relay(self) -> str:
        """Returns an empty string if the direct link wins, or if no route works."""
        relays = [relay for relay in self._origin.relays if self._callee.other(relay) not in (None, self._callee)]
        async with background(*map(self._ping, ("", *relays))) as pings:
            for ping in asyncio.as_completed(pings):
                relay, has_responded = await ping
                if has_responded:
                    return relay
        return ""

    async def _ping(self, relay: str) -> tuple[str, bool]:
        if not relay:
            return relay, await responds(self._callee, _PING_TIMEOUT_S + 2 * LATE_S)
        # The current relay has a head start too, so that calls do not alternate between equal ones.
        current = self._health.relay
        await asyncio.sleep(LATE_S if current in ("", relay) else 2 * LATE_S)
        has_failed_before = asyncio.get_running_loop().time() - self._detoured_at < _RECURRENCE_S
        caller = self._origin.name if has_failed_before else ""
        return relay, await responds(self._callee, _PING_TIMEOUT_S, relay=relay, detoured_caller=caller)

    def _log_route(self) -> None:
        relay, peer = self._health.relay, self._callee.address
        if relay == self._logged_relay:
            return
        if not relay:
            log.info("calls no longer take a detour", peer=peer)
        elif startup.is_waiting(f"reach {peer} directly", "a relay responded first"):
            # A relay that is already connected beats a direct link that is still connecting.
            return
        else:
            log.warning("calls take a detour around a faulty link", peer=peer, relay=relay)
        self._logged_relay = relay
