"""Implements RaftAdminService, which serves operators (python -m bookstore cluster) and joining nodes."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple, Protocol

from utils.identity.permissions import LAB
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.configuration import AddLearner, Change, Remove, majority_of
from utils.raft.core.messages import LogEntry
from utils.raft.core.ready import RaftRole
from utils.raft.io.entry_summary import summary_of
from utils.raft.io.service_errors import raft_errors
from utils.raft.io.servicer import status_to_proto
from utils.raft.io.status import MemberStatus, RaftStatus, StatusChange
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument, PermissionDenied
from utils.rpc.gate import check_sender

# A WatchNode response includes the terms of this many log entries.
_LATEST_TERMS = 10
# A voter may be only briefly late, so a removal that needs it waits this long before it is refused.
_LATE_VOTER_S = 1.8
# A larger page of the log would delay the node's heartbeats.
_PAGE_ENTRIES_MAX = 1_000
_PAGE_BYTES = 1024 * 1024

Guard = Callable[[], Awaitable[None]]


class LogPage(NamedTuple):
    entries: Sequence[LogEntry] = ()
    replaced_up_to: int = 0
    last_index: int = 0
    commit_index: int = 0


class AdministeredNode(Protocol):
    @property
    def cluster_id(self) -> str: ...
    @property
    def status(self) -> RaftStatus: ...
    @property
    def members(self) -> tuple[MemberStatus, ...]: ...
    @property
    def response_counts(self) -> dict[str, int]: ...
    @property
    def snapshot_index(self) -> int: ...
    @property
    def disk_fault(self) -> str: ...
    def accept_data_loss(self) -> None: ...
    def send_heartbeats(self) -> None: ...
    def changed(self) -> Coroutine[Any, Any, None]: ...
    def changes_after(self, number: int) -> list[StatusChange]: ...
    def latest_terms(self, count: int) -> list[int]: ...
    def read_log(self, first_index: int, entries_max: int) -> LogPage: ...
    async def heard_from_peer(self) -> None: ...
    async def read_barrier(self, *, timeout_s: float) -> None: ...
    async def change_membership(self, change: Change, *, timeout_s: float, guard: Guard | None = None) -> None: ...
    async def transfer_leadership(self, to: str | None = None, *, timeout_s: float) -> None: ...
    async def take_snapshot(self, *, timeout_s: float) -> int: ...


class RaftAdminServicer(raft_pb2_grpc.RaftAdminServiceServicer):
    def __init__(self, node: AdministeredNode) -> None:
        self._node = node

    async def Join(self, request: raft_pb2.JoinRequest, context: CallContext) -> raft_pb2.JoinResponse:
        check_sender(context.caller, request.node_id)
        cluster_id = self._node.cluster_id
        if request.cluster_id != cluster_id:
            raise InvalidArgument(f"this is a node of cluster {cluster_id!r}, not of {request.cluster_id!r}")
        await self._change(AddLearner(request.node_id, request.address), context)
        return raft_pb2.JoinResponse()

    async def DescribeCluster(
        self, request: raft_pb2.DescribeClusterRequest, context: CallContext
    ) -> raft_pb2.DescribeClusterResponse:
        node = self._node
        return raft_pb2.DescribeClusterResponse(
            status=status_to_proto(node.status, node.cluster_id, node.disk_fault),
            members=[
                raft_pb2.Member(
                    node_id=member.node_id,
                    address=member.address,
                    voter=member.is_voter,
                    match_index=member.match_index,
                    active=member.is_active,
                )
                for member in node.members
            ],
            snapshot_index=node.snapshot_index,
        )

    async def AddNode(self, request: raft_pb2.AddNodeRequest, context: CallContext) -> raft_pb2.AddNodeResponse:
        try:
            await self._change(AddLearner(request.node_id, request.address), context)
        except FailedPrecondition:
            # An earlier delivery, or the node's own Join, may have made it a voter already.
            addresses = {member.node_id: member.address for member in self._node.members}
            if addresses.get(request.node_id) != request.address:
                raise
        return raft_pb2.AddNodeResponse()

    async def RemoveNode(
        self, request: raft_pb2.RemoveNodeRequest, context: CallContext
    ) -> raft_pb2.RemoveNodeResponse:
        await self._change(Remove(request.node_id), context, partial(self._check_removal, request.node_id))
        return raft_pb2.RemoveNodeResponse()

    async def TransferLeadership(
        self, request: raft_pb2.TransferLeadershipRequest, context: CallContext
    ) -> raft_pb2.TransferLeadershipResponse:
        with raft_errors():
            if request.node_id == self._node.status.node_id:
                # A resent request finds its target leading. If this node does not lead, the barrier redirects.
                await self._node.read_barrier(timeout_s=context.time_remaining())
            else:
                await self._node.transfer_leadership(request.node_id or None, timeout_s=context.time_remaining())
        return raft_pb2.TransferLeadershipResponse()

    async def TakeSnapshot(
        self, request: raft_pb2.TakeSnapshotRequest, context: CallContext
    ) -> raft_pb2.TakeSnapshotResponse:
        with raft_errors():
            index = await self._node.take_snapshot(timeout_s=context.time_remaining())
        return raft_pb2.TakeSnapshotResponse(last_included_index=index)

    async def AcceptDataLoss(
        self, request: raft_pb2.AcceptDataLossRequest, context: CallContext
    ) -> raft_pb2.AcceptDataLossResponse:
        self._node.accept_data_loss()
        return raft_pb2.AcceptDataLossResponse()

    async def WatchNode(self, request: raft_pb2.WatchNodeRequest, context: CallContext) -> raft_pb2.WatchNodeResponse:
        if not self._node.changes_after(request.after):
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._node.changed(), min(request.wait_ms / 1_000, context.time_remaining()))
        return raft_pb2.WatchNodeResponse(
            cluster=await self.DescribeCluster(raft_pb2.DescribeClusterRequest(), context),
            changes=[
                raft_pb2.NodeChange(
                    number=change.number,
                    at_ms=change.at_ms,
                    role=change.status.role.value,
                    term=change.status.term,
                    leader_id=change.status.leader_id or "",
                    voted_for=change.status.voted_for or "",
                )
                for change in self._node.changes_after(request.after)
            ],
            latest_terms=self._node.latest_terms(_LATEST_TERMS),
        )

    async def ReadLog(self, request: raft_pb2.ReadLogRequest, context: CallContext) -> raft_pb2.ReadLogResponse:
        if context.caller is not None and context.caller.service == LAB and not request.summarise:
            raise PermissionDenied("the lab may read only the summaries of entries")
        page = self._node.read_log(request.first_index, min(request.entries_max, _PAGE_ENTRIES_MAX))
        response = raft_pb2.ReadLogResponse(
            replaced_up_to=page.replaced_up_to, last_index=page.last_index, commit_index=page.commit_index
        )
        size = 0
        for entry in page.entries:
            data = b"" if request.summarise else entry.data
            response.entries.add(index=entry.index, term=entry.term, kind=entry.kind, data=data)
            if request.summarise:
                response.summaries.append(summary_of(entry))
            size += len(entry.data)
            if size >= _PAGE_BYTES:
                break
        return response

    async def _check_removal(self, node_id: str) -> None:
        """Waits for new responses from a majority of the remaining voters, and refuses the removal without them.

        A configuration takes effect immediately, and without a working majority nobody could undo it. An earlier
        response does not count, because its sender may have died since.
        """
        responses_before = self._node.response_counts
        # The next regular heartbeat may be seconds away.
        self._node.send_heartbeats()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_LATE_VOTER_S):
                while self._missing_for_majority(node_id, responses_before):
                    await self._node.heard_from_peer()
        if missing := self._missing_for_majority(node_id, responses_before):
            raise FailedPrecondition(
                f"removing {node_id} would stop the cluster: first repair or remove what is down or recovering "
                f"({', '.join(missing)})"
            )

    def _missing_for_majority(self, removed: str, responses_before: Mapping[str, int]) -> list[str]:
        """Returns the remaining voters that are unavailable, unless the others are a majority."""
        status = self._node.status
        voters = {member.node_id: member for member in self._node.members if member.is_voter}
        # A repeated request must not be refused, because the first one is already in force.
        if status.role is not RaftRole.LEADER or removed not in voters:
            return []
        del voters[removed]
        counts = self._node.response_counts
        responded = {status.node_id} | {peer for peer in counts if counts[peer] > responses_before.get(peer, 0)}
        unavailable = [voter for voter, member in voters.items() if voter not in responded or member.is_in_doubt]
        return unavailable if len(voters) - len(unavailable) < majority_of(voters) else []

    async def _change(self, change: Change, context: CallContext, guard: Guard | None = None) -> None:
        with raft_errors():
            await self._node.change_membership(change, timeout_s=context.time_remaining(), guard=guard)
