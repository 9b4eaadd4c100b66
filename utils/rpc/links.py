"""LinkService: a node relays calls for others (utils.rpc.detours), and checks its own links for `status`."""

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from utils.identity.spiffe import Identity
from utils.pb import links_pb2 as pb
from utils.pb.links_pb2_grpc import LinkServiceServicer, LinkServiceStub
from utils.pb.multiplex_pb2 import Outcome
from utils.pb.servicers import add_servicers
from utils.rpc.channel import Channel, close_all
from utils.rpc.detours import COMPARE_INTERVAL_S, Origin, responds
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument, ServiceError, to_status
from utils.rpc.gate import refuse
from utils.rpc.peer import Peer
from utils.rpc.server import RpcServer
from utils.rpc.stream import LATE_S

# A link works if this many pings in a row each return within LATE_S. A single one may pass between two resets.
_PINGS: Final = 4
# The second check waits this long for the old connection, and then tries the link for up to _SUSPECT_TIMEOUT_S.
_SILENCE_S: Final = 1.0
_SUSPECT_TIMEOUT_S: Final = 1.5
# A link that fails now and then stays reported between two of its detours.
_DETOUR_KEPT_S: Final = 6 * COMPARE_INTERVAL_S
_NAME_LENGTH_MAX: Final = 128


class Links(LinkServiceServicer):
    """One node's links to its peers and to the services that it calls. It connects to no other address."""

    def __init__(
        self,
        server: RpcServer,
        *,
        peers: Mapping[str, str],
        callees: Iterable[str],
        leader_address: Callable[[], str | None] = lambda: None,
    ) -> None:
        """`peers` has the address of each node of this cluster, but may lack a leader that has joined later."""
        self._server = server
        self._address = peers.get(server.node_id, "")
        others = [address for address in peers.values() if address != self._address]
        self._configured = list(dict.fromkeys([*others, *callees]))
        self._leader_address = leader_address
        self._channels: dict[str, Channel] = {}
        # When each caller last said that it takes a detour to this node.
        self._detoured_at: dict[str, float] = {}
        for address in self._configured:
            self._channel(address)
        self.origin = Origin(server.node_id, tuple(others))
        add_servicers(server, self)

    async def close(self) -> None:
        await close_all(self._channels.values())

    async def Ping(self, request: pb.PingRequest, context: CallContext) -> pb.PingResponse:
        if request.detoured_caller:
            self._expire_detours()
            name = context.caller.node_id if context.caller else request.detoured_caller[:_NAME_LENGTH_MAX]
            self._detoured_at[name] = asyncio.get_running_loop().time()
        return pb.PingResponse()

    async def Forward(self, request: pb.ForwardRequest, context: CallContext) -> Outcome:
        self._check_known(request.address, request.method, context)
        caller = context.caller.uri if context.caller else ""
        forwarded = pb.ServeForwardedRequest(caller=caller, method=request.method, request=request.request)
        stub = LinkServiceStub(self._channel(request.address))
        outcome: Outcome = await stub.ServeForwarded(forwarded, timeout=context.time_remaining())
        return outcome

    async def ServeForwarded(self, request: pb.ServeForwardedRequest, context: CallContext) -> Outcome:
        try:
            caller = _named_caller(request, context)
            response = await self._server.dispatch(
                request.method, request.request, caller, context.time_remaining(), relay=context.caller
            )
        except ServiceError as error:
            return Outcome(status=to_status(error).SerializeToString())
        return Outcome(response=response)

    async def CheckLinks(self, request: pb.CheckLinksRequest, context: CallContext) -> pb.CheckLinksResponse:
        addresses = list(dict.fromkeys(request.suspects)) or self._configured
        for address in addresses:
            self._check_known(address, "CheckLinks", context)
        peers = [self._channel(address).peer for address in addresses]
        if request.suspects:
            results = await asyncio.gather(*map(_works_on_a_second_try, peers))
        elif request.without_pings:
            results = [not peer.health.is_link_suspected for peer in peers]
        else:
            results = await asyncio.gather(*map(_is_steady, peers))
        self._expire_detours()
        return pb.CheckLinksResponse(
            node_id=self._server.node_id,
            address=self._address,
            unreachable=[address for address, works in zip(addresses, results, strict=True) if not works],
            detoured_callers=list(self._detoured_at),
        )

    def _check_known(self, address: str, method: str, context: CallContext) -> None:
        if address not in self._configured and address != self._leader_address():
            refuse(InvalidArgument(f"{self._server.node_id} has no link to {address}"), method, context.caller)

    def _channel(self, address: str) -> Channel:
        if address not in self._channels:
            self._channels[address] = Channel(address, self._server.credentials, pings_when_idle=False)
        return self._channels[address]

    def _expire_detours(self) -> None:
        oldest = asyncio.get_running_loop().time() - _DETOUR_KEPT_S
        self._detoured_at = {name: at for name, at in self._detoured_at.items() if at > oldest}


def _named_caller(request: pb.ServeForwardedRequest, context: CallContext) -> Identity | None:
    """Returns None without TLS. Raises InvalidArgument."""
    if context.caller is None:
        return None
    try:
        return Identity.from_uri(request.caller)
    except ValueError as error:
        refuse(InvalidArgument(str(error)), request.method, context.caller)


async def _is_steady(peer: Peer) -> bool:
    """A link that no call uses has no recent record, so it needs pings."""
    for _ in range(_PINGS):
        if not await responds(peer, LATE_S):
            return False
    return True


async def _works_on_a_second_try(peer: Peer) -> bool:
    """Replaces a silent connection first, because it may lead to a process that no longer exists.

    A connection that is only slow stays, because a new one would be no faster. When every late connection was replaced,
    elections were seen during audits on a busy machine. Their cause is unknown, since Raft has its own connections.
    """
    if not await responds(peer, _SILENCE_S):
        peer.reconnect()
    earlier_failure = peer.health.failed_at
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_SUSPECT_TIMEOUT_S):
            # A busy machine delays pings, but it does not reset connections.
            while peer.health.failed_at in (None, earlier_failure):
                if await _is_steady(peer):
                    return True
                await asyncio.sleep(LATE_S / 2)
    return False
