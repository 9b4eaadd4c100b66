"""RaftService: receives messages from peers, and reports this node's status."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Protocol

import grpc
from google.protobuf.message import DecodeError

from utils.identity.certificate import Certificate
from utils.observe.logging import get_logger
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.configuration import is_address, is_node_id
from utils.raft.core.messages import PreVoteRequest, RaftMessage, Response
from utils.raft.io.codec import check_message, message_from_proto
from utils.raft.io.status import MemberStatus, RaftStatus
from utils.rpc.dispatch import CallContext, GrpcContext
from utils.rpc.errors import PermissionDenied
from utils.rpc.fragments import Reassembly
from utils.rpc.gate import certificate_of, check_sender, record_denial
from utils.runtime.tasks import background

log = get_logger()

_OPEN_TO_NON_MEMBERS = Response | PreVoteRequest
_DELIVER = "/bookstore.v1.raft.RaftService/Deliver"


class MessageReceiver(Protocol):
    @property
    def status(self) -> RaftStatus: ...
    @property
    def members(self) -> tuple[MemberStatus, ...]: ...
    @property
    def disk_fault(self) -> str: ...
    def receive(self, messages: list[RaftMessage], address: str = "") -> None: ...
    def is_known_non_member(self, sender: str) -> bool: ...
    def stream_ended(self, peer: str) -> None: ...


class RaftServicer(raft_pb2_grpc.RaftServiceServicer):
    def __init__(self, node: MessageReceiver, *, cluster_id: str, node_id: str) -> None:
        self._node = node
        self._cluster_id = cluster_id
        self._node_id = node_id
        self._stopped = asyncio.Event()
        # Remember the last error to avoid logging it repeatedly: a rejected peer retries several times a second.
        self._last_refusal = ""

    def stop(self) -> None:
        """Closes the incoming streams. Otherwise the server's shutdown would wait for them."""
        self._stopped.set()

    async def Deliver(
        self, request_iterator: AsyncIterator[raft_pb2.MessageBatch], context: GrpcContext
    ) -> raft_pb2.StreamEnd:
        senders: set[str] = set()
        peer = certificate_of(context)
        try:
            async with background(self._read(request_iterator, senders, peer), self._stopped.wait()) as tasks:
                await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        except PermissionDenied as error:
            record_denial(error, _DELIVER, peer.identity if peer else None)
            await context.abort(grpc.StatusCode.PERMISSION_DENIED, str(error))
        except (ValueError, DecodeError) as error:
            await self._refuse(context, error)
        finally:
            for sender in senders:
                self._node.stream_ended(sender)
        return raft_pb2.StreamEnd()

    async def GetRaftStatus(
        self, request: raft_pb2.GetRaftStatusRequest, context: CallContext
    ) -> raft_pb2.GetRaftStatusResponse:
        response = status_to_proto(self._node.status, self._cluster_id, self._node.disk_fault)
        response.voters.update({member.node_id: member.address for member in self._node.members if member.is_voter})
        return response

    async def _refuse(self, context: GrpcContext, error: Exception) -> None:
        if str(error) != self._last_refusal:
            self._last_refusal = str(error)
            log.error("this node refused a stream", why=str(error), peer=context.peer())
        await context.abort(grpc.StatusCode.INVALID_ARGUMENT, str(error))

    async def _read(
        self, batches: AsyncIterator[raft_pb2.MessageBatch], senders: set[str], peer: Certificate | None
    ) -> None:
        """Passes each valid batch to the node, and adds the senders of its messages to `senders`."""
        reassembly = Reassembly()
        async for batch in batches:
            if batch.HasField("fragment") and (large := reassembly.add(batch.fragment)) is not None:
                batch.messages.add().ParseFromString(large)
            messages = self._validate(batch, peer)
            senders.update(message.sender for message in messages)
            self._node.receive(messages, batch.sender_address)

    def _validate(self, batch: raft_pb2.MessageBatch, peer: Certificate | None) -> list[RaftMessage]:
        """Returns the batch's messages.

        Raises ValueError if a message is malformed or is not addressed to this node. Raises PermissionDenied if the
        caller's certificate, `peer`, has expired or does not belong to the message's sender.
        """
        if peer is not None and (expired := peer.expiry_error(datetime.now(UTC))):
            raise PermissionDenied(expired)
        messages = [message_from_proto(proto) for proto in batch.messages]
        if batch.cluster_id != self._cluster_id:
            raise ValueError(f"a message for cluster {batch.cluster_id!r} was sent to {self._cluster_id!r}")
        for message in messages:
            if peer is not None:
                check_sender(peer.identity, message.sender)
            if message.recipient != self._node_id:
                raise ValueError(f"a message for {message.recipient!r} was sent to {self._node_id!r}")
            if message.sender == self._node_id or not is_node_id(message.sender):
                raise ValueError(f"{message.sender!r} is not a peer of {self._node_id!r}")
            if not isinstance(message.body, _OPEN_TO_NON_MEMBERS) and self._node.is_known_non_member(message.sender):
                raise ValueError(f"{message.sender!r} is not a member of {self._cluster_id!r}")
            check_message(message)
        if batch.sender_address and not is_address(batch.sender_address):
            raise ValueError(f"{batch.sender_address!r} is not a host:port address")
        return messages


def status_to_proto(status: RaftStatus, cluster_id: str, disk_fault: str = "") -> raft_pb2.GetRaftStatusResponse:
    return raft_pb2.GetRaftStatusResponse(
        node_id=status.node_id,
        cluster_id=cluster_id,
        role=status.role.value,
        term=status.term,
        leader_id=status.leader_id or "",
        leader_address=status.leader_address or "",
        commit_index=status.commit_index,
        last_applied=status.last_applied,
        last_log_index=status.last_log_index,
        ready=status.ready,
        doubt=status.doubt.value,  # type: ignore[arg-type]
        disk_fault=disk_fault,
        last_log_term=status.last_log_term,
        founding_id=status.founding_id,
        disk_problem=status.disk_problem,
    )
