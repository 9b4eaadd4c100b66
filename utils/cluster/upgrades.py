"""What the services share to finish an upgrade. order_queue/upgrade_gate.py describes the protocol."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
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
_WITHOUT_LEVELS: Final = (Unimplemented, PermissionDenied)
MEMBER_TIMEOUT_S: Final = 2.0
# `describe_members` has two rounds, and a call that causes it also has to find a node.
CHECK_TIMEOUT_S: Final = 3 * MEMBER_TIMEOUT_S

Description = pb.DescribeMemberResponse | ServiceError


@runtime_checkable
class _Reconfigurable(Protocol):
    """A node whose members can differ from its settings. Raft's can, unlike those on etcd or with Bully."""

    @property
    def members(self) -> tuple[MemberStatus, ...]: ...
    @property
    def status(self) -> RaftStatus: ...


class MemberServicer(MemberServiceServicer):
    def __init__(
        self, node: object = None, text_keys: Sequence[str] | None = None, setup: pb.Setup | None = None
    ) -> None:
        """`node` is the process's member of its cluster, on any engine. `text_keys` are fingerprints."""
        self._node = node
        self._setup = setup
        self._text_keys = None if text_keys is None else pb.TextKeys(fingerprints=text_keys)

    async def DescribeMember(
        self, request: pb.DescribeMemberRequest, context: CallContext
    ) -> pb.DescribeMemberResponse:
        response = pb.DescribeMemberResponse(readable_level=NEWEST_LEVEL, text_keys=self._text_keys, setup=self._setup)
        response.members.update(members_led_by(self._node))
        return response


def members_led_by(node: object) -> dict[str, str]:
    """Returns the address of each member by its id, if `node` is a Raft leader. Otherwise the result is empty."""
    if isinstance(node, _Reconfigurable) and node.status.ready:
        return {member.node_id: member.address for member in node.members}
    return {}


async def describe_member(address: str, *, timeout_s: float = MEMBER_TIMEOUT_S) -> Description:
    async def ask(node: StubChannel) -> pb.DescribeMemberResponse:
        return await MemberServiceStub(node).DescribeMember(pb.DescribeMemberRequest(), timeout=timeout_s)

    (description,) = await ask_each([address], ask)
    return description


async def describe_members(cluster: str, addresses: Collection[str]) -> dict[str, Description]:
    """Returns each member's response, by its name.

    A leader's list of members replaces `addresses`, because nodes may have been added or removed since.
    """
    responses = await _describe(addresses)
    names: dict[str, str] = {}
    for response in responses.values():
        if not isinstance(response, ServiceError):
            names |= {address: node_id for node_id, address in response.members.items()}
    names = names or {address: f"{cluster} at {address}" for address in addresses}
    responses |= await _describe(sorted(names.keys() - responses.keys()))
    return {name: responses[address] for address, name in names.items()}


def earlier_members(members: Mapping[str, Description], level: int) -> list[str]:
    """Returns the names of the members that respond, and cannot read `level`."""
    return [name for name, description in members.items() if _is_earlier(description, level)]


async def find_obstacles(cluster: str, addresses: Collection[str], level: int) -> list[str]:
    """Names each member that does not confirm that it reads `level`."""
    members = await describe_members(cluster, addresses)
    earlier = earlier_members(members, level)
    silent = [name for name, it in members.items() if isinstance(it, ServiceError) and name not in earlier]
    obstacles = [f"{name} runs an earlier release" for name in earlier]
    obstacles += [f"{name} does not respond" for name in silent]
    return sorted(obstacles)


async def active_level(stub: UpgradeServiceStub | UpgradeRelayServiceStub, *, timeout_s: float) -> int:
    """Asks the queue or an executor. Raises ServiceError."""
    response = await stub.GetActiveLevel(pb.GetActiveLevelRequest(), timeout=timeout_s)
    return response.active_level


async def require_active(queue: UpgradeServiceStub, stored: Stored, version: int) -> None:
    """Call this before writing the version. Raises FailedPrecondition if it is not active, or another ServiceError."""
    needed = level_of(stored, version)
    if needed > FIRST_LEVEL and needed > await active_level(queue, timeout_s=CHECK_TIMEOUT_S):
        raise not_finished()


def not_finished() -> FailedPrecondition:
    return FailedPrecondition(
        f"this change needs a format that the previous release cannot read: first run `{FINISH_COMMAND}`"
    )


async def _describe(addresses: Collection[str]) -> dict[str, Description]:
    return dict(zip(addresses, await asyncio.gather(*map(describe_member, addresses)), strict=True))


def _is_earlier(response: Description, level: int) -> bool:
    if isinstance(response, ServiceError):
        return isinstance(response, _WITHOUT_LEVELS)
    return response.readable_level < level
