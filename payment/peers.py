"""Tells a cluster's leader whether its peers are upgraded. A node exits at a command that is too new for it."""

from collections.abc import Collection
from typing import Any, Final

from payment.payment_machine import COMMAND
from utils.cluster.node_status import ask_each
from utils.pb import payment_pb2 as pb, payment_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import PermissionDenied, ServiceError, Unimplemented

_TIMEOUT_S: Final = 2.0


class PeerServicer(payment_pb2_grpc.PaymentPeerServiceServicer):
    async def GetFormat(self, request: pb.GetFormatRequest, context: Any) -> pb.GetFormatResponse:
        return pb.GetFormatResponse(command_version=COMMAND.version)


async def can_read(addresses: Collection[str], version: int) -> bool:
    """Whether a majority of the nodes can read commands of this version, and all the others are down."""
    responses = await ask_each(addresses, _command_version)
    versions = [response for response in responses if not isinstance(response, ServiceError)]
    return 2 * len(versions) > len(addresses) and min(versions) >= version


async def _command_version(channel: Channel) -> int:
    stub = payment_pb2_grpc.PaymentPeerServiceStub(channel)
    try:
        response = await stub.GetFormat(pb.GetFormatRequest(), timeout=_TIMEOUT_S)
    except (Unimplemented, PermissionDenied):
        # Release 1.0 lacks the method. With mutual TLS, a node denies the methods that it does not know.
        return 0
    return response.command_version
