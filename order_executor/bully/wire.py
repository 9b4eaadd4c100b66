"""Sends and receives Bully messages, each as one RPC with an empty response."""

import contextlib
from collections.abc import Callable, Mapping

from order_executor.bully.core import Kind, Message
from utils.observe import recording
from utils.observe.logging import get_logger
from utils.pb import bully_pb2 as pb, bully_pb2_grpc
from utils.rpc.channel import Channel, close_all
from utils.rpc.detours import Origin
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument, ServiceError
from utils.rpc.gate import check_sender
from utils.runtime.delays import GROWTH_S_MAX
from utils.runtime.tasks import Tasks

log = get_logger()

# At most this many calls to one peer run concurrently. Further messages are dropped, because a frozen peer never
# responds.
CALLS_MAX = 8

_KINDS_TO_PROTO = {kind: pb.BullyMessage.Kind.Value(f"KIND_{kind.name}") for kind in Kind}
_KINDS_FROM_PROTO = {number: kind for kind, number in _KINDS_TO_PROTO.items()}


class BullyServicer(bully_pb2_grpc.BullyServiceServicer):
    """Calls `receive` with each message and the highest epoch that its sender has seen."""

    def __init__(self, node_id: str, peers: Mapping[str, str], receive: Callable[[Message, int], None]) -> None:
        self._node_id = node_id
        self._others = frozenset(peers) - {node_id}
        self._receive = receive

    async def Tell(self, request: pb.BullyMessage, context: CallContext) -> pb.BullyMessageTaken:
        check_sender(context.caller, request.sender)
        kind = _KINDS_FROM_PROTO.get(request.kind)
        if kind is None:
            raise InvalidArgument(f"unknown message kind {request.kind}")
        if request.sender not in self._others:
            raise InvalidArgument("the sender is not a peer of this executor")
        message = Message(request.sender, self._node_id, kind, request.leads)
        if kind not in (Kind.PING, Kind.PONG):
            log.debug("an election message arrived", kind=kind.name, sender=message.sender)
        _record(recording.MessageReceived, message, request.epoch, message.sender)
        self._receive(message, request.epoch)
        return pb.BullyMessageTaken()


class Messenger:
    """Sends each message once. The algorithm tolerates lost messages."""

    def __init__(self, node_id: str, peers: Mapping[str, str], timeout_s: float) -> None:
        others = {peer: address for peer, address in peers.items() if peer != node_id}
        # Two nodes that cannot reach each other directly would both lead, and keep deposing each other.
        origin = Origin(node_id, tuple(others.values()))
        self._channels = {peer: Channel(address, origin=origin) for peer, address in others.items()}
        self._timeout_s = timeout_s
        self._calls = {peer: Tasks() for peer in self._channels}

    def send(self, message: Message, epoch: int) -> None:
        calls = self._calls[message.recipient]
        # A peer's request can arrive after `close`, when this node no longer has channels to reply on.
        if not calls.is_closed and len(calls) < CALLS_MAX:
            calls.start(self._tell(message, epoch))

    async def close(self) -> None:
        for calls in self._calls.values():
            await calls.close()
        await close_all(self._channels.values())

    async def _tell(self, message: Message, epoch: int) -> None:
        stub = bully_pb2_grpc.BullyServiceStub(self._channels[message.recipient])
        request = pb.BullyMessage(
            sender=message.sender, kind=_KINDS_TO_PROTO[message.kind], leads=message.leads, epoch=epoch
        )
        _record(recording.MessageSent, message, epoch, message.recipient)
        with contextlib.suppress(ServiceError):
            # A timeout cancels the message, so it must outlast the longest timeout of the election.
            await stub.Tell(request, timeout=self._timeout_s + GROWTH_S_MAX)


def _record(
    event: type[recording.MessageSent | recording.MessageReceived], message: Message, epoch: int, peer: str
) -> None:
    if recording.is_on():
        fields = {"epoch": epoch} | ({"leads": message.leads} if message.kind is Kind.PONG else {})
        recording.record(event(message.kind.name.title(), fields, peer))
