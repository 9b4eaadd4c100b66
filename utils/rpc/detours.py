"""Routes calls around a faulty link, through a relay that reaches both of its ends.

When a link fails or is late, the caller pings the callee directly and through every relay, like SWIM's indirect probe
(Das et al. 2002). The direct ping has a head start, and the first response selects the route. No leader changes, so a
wrong suspicion costs at most one hop, and callers with different faults cannot compete for a leader.

| a lasting fault | the calls | who is told |
|---|---|---|
| the link is dead, silent or slow | go through a relay until the link recovers | the log and `status` |
| the relay fails too | go through another relay | the log and `status` |
| the callee is dead, or no relay reaches it | fail as they do without detours | `status` |
| the callee or the whole machine is slow | stay direct, because no relay is faster | nobody |
| the callee or every relay runs release 1.0 | stay direct | `status`, once orders wait |
"""

import asyncio
from collections.abc import Callable, Collection, Iterable
from functools import partial
from typing import Final, NamedTuple

from google.rpc import status_pb2

from utils.observe import tracing
from utils.observe.logging import get_logger
from utils.pb import links_pb2 as pb
from utils.pb.links_pb2_grpc import LinkServiceStub
from utils.rpc.channel import Channel, StubChannel
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unavailable, Unreachable, from_status
from utils.rpc.stream import LATE_S

log = get_logger()

# A link that is under suspicion or has a detour is compared with its relays at this interval.
COMPARE_INTERVAL_S: Final = 1.0
_PING_TIMEOUT_S: Final = 1.0


class Origin(NamedTuple):
    """A caller whose calls may take detours. Its relays are its own peers, and those of the callee."""

    name: str
    # The channels to the other nodes of the caller's cluster.
    peers: Collection[Channel] = ()


async def responds(channel: StubChannel, timeout_s: float, *, detoured_caller: str = "") -> bool:
    """Pings the node. A refusal, as from an earlier release, also shows that the link works."""
    stub = LinkServiceStub(channel)
    try:
        await stub.Ping(pb.PingRequest(detoured_caller=detoured_caller), timeout=timeout_s)
    except ServiceError as error:
        return not isinstance(error, Unavailable | DeadlineExceeded)
    return True


class Router:
    """Sends calls to the nodes of one service, each by its best route. A call may be delivered twice."""

    def __init__(self, origin: Origin | None, nodes: Collection[Channel]) -> None:
        """`nodes` is a live view of the channels to the service. Without an `origin`, all calls are direct."""
        self._origin = origin
        self._nodes = nodes
        self._routes: dict[Channel, _Route] = {}

    def to(self, node: Channel) -> StubChannel:
        if self._origin is None:
            return node
        if node not in self._routes:
            self._routes[node] = _Route(self._origin.name, node, partial(self._relays, self._origin, node))
        return self._routes[node]

    async def forget(self, node: Channel) -> None:
        if route := self._routes.pop(node, None):
            await route.close()

    async def close(self) -> None:
        """The channels stay open."""
        self._origin = None
        await asyncio.gather(*map(self.forget, self._routes))

    def _relays(self, origin: Origin, callee: Channel) -> list[Channel]:
        return [node for node in (*self._nodes, *origin.peers) if node is not callee]


class Detour(StubChannel):
    """A channel through `relay` to the node at `address`."""

    def __init__(self, relay: Channel, address: str) -> None:
        self.relay = relay
        self._address = address
        self._stub = LinkServiceStub(relay)

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Raises what the callee raised, Unreachable, or DeadlineExceeded."""
        forward = pb.ForwardRequest(address=self._address, method=method, request=request)
        try:
            outcome = await self._stub.Forward(forward, timeout=timeout_s)
        except DeadlineExceeded:
            raise
        except ServiceError as error:
            # A relay's refusal must not pass for the callee's.
            raise Unreachable(f"{self._address} is unavailable through {self.relay.address}: {error}") from None
        if outcome.HasField("status"):
            raise from_status(status_pb2.Status.FromString(outcome.status))
        response: bytes = outcome.response
        return response


class _Route(StubChannel):
    """The current route to one node. It sends nothing of its own while the direct link works."""

    def __init__(self, caller: str, direct: Channel, relays: Callable[[], Iterable[Channel]]) -> None:
        self._caller = caller
        self._direct = direct
        self._relays = relays
        self._detour: Detour | None = None
        self._calls = 0
        self._is_closed = False
        self._comparing: asyncio.Task[None] | None = None
        direct.when_late(self._suspect)
        # Generated stubs need these. Streaming calls take no detour.
        self.stream_stream = self.stream_unary = self.unary_stream = direct.stream_stream

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        detour = self._detour
        self._calls += 1
        try:
            return await (detour or self._direct).call(method, request, timeout_s=timeout_s)
        except Unreachable:
            self._suspect()
            raise
        finally:
            self._calls -= 1

    async def close(self) -> None:
        self._is_closed = True
        if self._comparing is not None:
            self._comparing.cancel()
            await asyncio.wait([self._comparing])

    def _suspect(self) -> None:
        # Without a call, the late message was a ping. Two dead nodes would keep causing pings to each other.
        is_needed = self._calls and not self._is_closed
        if is_needed and (self._comparing is None or self._comparing.done()):
            with tracing.apart():
                self._comparing = asyncio.create_task(self._compare_until_direct())

    async def _compare_until_direct(self) -> None:
        while True:
            self._use(await self._fastest_relay())
            await asyncio.sleep(COMPARE_INTERVAL_S)
            if self._detour is None:
                return

    async def _fastest_relay(self) -> Channel | None:
        """Returns None if the direct link wins, or if no route works."""
        pings = [asyncio.create_task(self._ping(relay)) for relay in (None, *self._relays())]
        try:
            for ping in asyncio.as_completed(pings):
                relay, has_responded = await ping
                if has_responded:
                    return relay
            return None
        finally:
            for task in pings:
                task.cancel()

    async def _ping(self, relay: Channel | None) -> tuple[Channel | None, bool]:
        if relay is None:
            return None, await responds(self._direct, _PING_TIMEOUT_S + 2 * LATE_S)
        # The current relay has a head start too, so that calls do not alternate between equal ones.
        is_rival = self._detour is not None and self._detour.relay is not relay
        await asyncio.sleep(2 * LATE_S if is_rival else LATE_S)
        detour = Detour(relay, self._direct.address)
        return relay, await responds(detour, _PING_TIMEOUT_S, detoured_caller=self._caller if self._detour else "")

    def _use(self, relay: Channel | None) -> None:
        if relay is (self._detour.relay if self._detour else None):
            return
        if relay is None:
            self._detour = None
            log.info("calls no longer take a detour", peer=self._direct.address)
        else:
            self._detour = Detour(relay, self._direct.address)
            log.warning("calls take a detour around a faulty link", peer=self._direct.address, relay=relay.address)
