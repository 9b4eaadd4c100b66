"""What the services share to finish an upgrade. order_queue/upgrade_gate.py describes the protocol."""

from collections.abc import Collection
from typing import Final, Protocol, runtime_checkable

from utils.cluster.node_status import ask_each
from utils.pb import upgrade_pb2 as pb
from utils.pb.upgrade_pb2_grpc import (
    MemberServiceServicer,
    MemberServiceStub,
    UpgradeRelayServiceStub,
    UpgradeServiceStub,
)
from utils.raft.io.status import MemberStatus, RaftStatus
from utils.rpc.channel import StubChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, PermissionDenied, ServiceError, Unimplemented
from utils.storage.format_levels import FINISH_COMMAND, FIRST_LEVEL, NEWEST_LEVEL, Stored, level_of

# Releases up to 1.1 lack these services. With mutual TLS, a node denies the methods that it does not know.
FROM_EARLIER_RELEASE: Final = (Unimplemented, PermissionDenied)
MEMBER_TIMEOUT_S: Final = 2.0
# `find_obstacles` has two rounds, and a call that causes it also has to find a node.
CHECK_TIMEOUT_S: Final = 3 * MEMBER_TIMEOUT_S


@runtime_checkable
class _Reconfigurable(Protocol):
    """A node whose members can differ from its settings. Raft's can, unlike those on etcd or with Bully."""

    @property
    def members(self) -> tuple[MemberStatus, ...]: ...
    @property
    def status(self) -> RaftStatus: ...


class MemberServicer(MemberServiceServicer):
    def __init__(self, node: object = None) -> None:
        """`node` is the process's member of its cluster, whichever engine it uses."""
        self._node = node

    async def DescribeMember(
        self, request: pb.DescribeMemberRequest, context: CallContext
    ) -> pb.DescribeMemberResponse:
        response = pb.DescribeMemberResponse(readable_level=NEWEST_LEVEL)
        if isinstance(self._node, _Reconfigurable) and self._node.status.ready:
            response.members.update({member.node_id: member.address for member in self._node.members})
        return response


async def find_obstacles(cluster: str, addresses: Collection[str], level: int) -> list[str]:
    """Names each member that does not confirm that it reads `level`.

    A leader's list of members replaces `addresses`, because nodes may have been added or removed since.
    """
    responses = await _describe(addresses)
    names: dict[str, str] = {}
    for response in responses.values():
        if not isinstance(response, ServiceError):
            names |= {address: node_id for node_id, address in response.members.items()}
    names = names or {address: f"{cluster} at {address}" for address in addresses}
    responses |= await _describe(sorted(names.keys() - responses.keys()))
    obstacles = []
    for address, name in names.items():
        if _is_earlier(responses[address], level):
            obstacles.append(f"{name} runs an earlier release")
        elif isinstance(responses[address], ServiceError):
            obstacles.append(f"{name} does not respond")
    return sorted(obstacles)


async def active_level(
    stub: UpgradeServiceStub | UpgradeRelayServiceStub, *, timeout_s: float, written_level: int = 0
) -> int | None:
    """Asks the queue or an executor. Returns None if it runs a release without levels. Raises ServiceError."""
    request = pb.GetActiveLevelRequest(written_level=written_level)
    try:
        response = await stub.GetActiveLevel(request, timeout=timeout_s)
    except FROM_EARLIER_RELEASE:
        return None
    return response.active_level


async def require_active(queue: UpgradeServiceStub, stored: Stored, version: int) -> None:
    """Call this before writing the version. Raises FailedPrecondition if it is not active, or another ServiceError."""
    needed = level_of(stored, version)
    if needed > FIRST_LEVEL and needed > (await active_level(queue, timeout_s=CHECK_TIMEOUT_S) or FIRST_LEVEL):
        raise not_finished()


def not_finished() -> FailedPrecondition:
    return FailedPrecondition(
        f"this change needs a format that the previous release cannot read: first run `{FINISH_COMMAND}`"
    )


async def _describe(addresses: Collection[str]) -> dict[str, pb.DescribeMemberResponse | ServiceError]:
    async def ask(node: StubChannel) -> pb.DescribeMemberResponse:
        stub = MemberServiceStub(node)
        return await stub.DescribeMember(pb.DescribeMemberRequest(), timeout=MEMBER_TIMEOUT_S)

    return dict(zip(addresses, await ask_each(addresses, ask), strict=True))


def _is_earlier(response: pb.DescribeMemberResponse | ServiceError, level: int) -> bool:
    if isinstance(response, ServiceError):
        return isinstance(response, FROM_EARLIER_RELEASE)
    return response.readable_level < level
