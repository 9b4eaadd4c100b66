"""Keeps the shop's active format level (utils/storage/format_levels.py), and refuses the commands of a later one.

While a shop is upgraded node by node, a new node must write nothing that an old one cannot read. Suppose that the
active level is 17, and the new release knows level 18. Every node then keeps writing the formats of 17, and a command
that needs 18 is refused, until the owner runs `upgrade finish`. That proposes one entry of the queue's log, so the
level rises atomically. The payment service polls for the level. If its value is stale, it only writes an older format.

| what happens | the result | who is told |
|---|---|---|
| A member is slow, down or old. | The level stays, and the shop sells. | `upgrade finish` names the member. |
| The leader or the command dies. | The entry is committed or not. | `status`; the command can be repeated. |
| A node returns without its data. | It gets the log or a snapshot, in the active formats. | `status`, as for any loss |
| Payment returns without its data. | It starts at the first level, and polls. | `status`, as for any loss |
| The whole queue loses its data. | The witnesses restore the level before the shop opens. | `status`, as for any loss |
| An old release starts after the level rose. | It exits at the new format, and changes nothing. | its exit reason |

The floor is the oldest level that this release can still write. A leader that finds a lower level, because the owner
never finished an earlier upgrade, raises it to the floor by itself before it proposes any command. The previous release
does the same, so a shop is still below the floor only if that release had to refuse.

| what happens below the floor | the result |
|---|---|
| The leader dies around the activation. | The entry is committed or not. No command of the floor precedes it. |
| A member is slow or down. | The leader waits for MEMBER_TIMEOUT_S, and continues without it. |
| A member runs release 1.0 or 1.1. | The leader refuses all commands, and `status` names the member. |
| Such a member was down, and returns. | It exits at the activation, and changes nothing. |
| A member lacks a peer's TEXT_KEY. | The leader refuses too, because the floor starts the encryption of texts. |
| Payment is behind the queue, or ahead of it. | It follows at its next poll. It is never above the floor. |
| The database or PostgreSQL has a lower level. | The witnesses' next round raises it. |
| They have a higher level, or a store has lost data. | The witnesses come first, so the activation hides no loss. |
| An old backup is restored, or the shop is new. | It starts at the newest level. |
"""

import asyncio
import contextlib
from collections.abc import Mapping
from typing import Any, Final

from order_queue.config import QueueConfig
from order_queue.machine import QueueMachine
from utils.cluster import upgrades
from utils.cluster.witnesses import HaltedError
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.observe.logging import get_logger
from utils.pb import upgrade_pb2 as pb, upgrade_pb2_grpc
from utils.raft.consensus import Consensus, ConsensusStatus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.cluster import ClusterChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.storage.format_levels import FLOOR_LEVEL, NEWEST_LEVEL

log = get_logger()

_TIMEOUT_S: Final = 5.0


async def activate(node: Consensus, machine: QueueMachine, level: int = NEWEST_LEVEL) -> None:
    """The caller knows that every member reads `level`. Raises RaftError."""
    if machine.active_level < level:
        await node.propose(machine.activation(level), timeout_s=_TIMEOUT_S)
        log.info("format level activated", format_level=level)


class UpgradeGate(upgrade_pb2_grpc.UpgradeServiceServicer):
    """A Consensus that proposes only commands of the active level, and the services that read and raise that level."""

    def __init__(self, node: Consensus, machine: QueueMachine, config: QueueConfig, *, has_witnesses: bool) -> None:
        """If the queue `has_witnesses`, their cross-check recognises a new shop. Otherwise a new log counts as one."""
        self._node = node
        self._machine = machine
        self._config = config
        self._has_witnesses = has_witnesses
        # Concurrent commands share one check of the members.
        self._floor_lock = asyncio.Lock()
        self._floor_problem = ""
        self.changed = node.changed
        self.read_barrier = node.read_barrier

    @property
    def status(self) -> ConsensusStatus:
        return self._node.status

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        return self._floor_problem if self.status.ready and self._machine.active_level < FLOOR_LEVEL else ""

    async def propose(self, command: bytes, *, timeout_s: float) -> Any:
        """Raises FailedPrecondition if the command's version is not active, and RaftError."""
        version = command[0]
        # A follower or a new leader may not have applied the activation yet, so a refusal needs a linearizable read.
        needs_read = version > self._machine.active_level or self._is_new_shop()
        if needs_read and version > await self._read_level(timeout_s):
            raise upgrades.not_finished()
        return await self._node.propose(command, timeout_s=timeout_s)

    async def GetActiveLevel(
        self, request: pb.GetActiveLevelRequest, context: CallContext
    ) -> pb.GetActiveLevelResponse:
        with raft_errors():
            return pb.GetActiveLevelResponse(active_level=await self._read_level())

    async def CheckMembers(self, request: pb.CheckMembersRequest, context: CallContext) -> pb.CheckMembersResponse:
        with raft_errors():
            await self._node.read_barrier(timeout_s=_TIMEOUT_S)
        return pb.CheckMembersResponse(obstacles=await self._obstacles(request.level))

    async def FinishUpgrade(self, request: pb.FinishUpgradeRequest, context: CallContext) -> pb.FinishUpgradeResponse:
        with raft_errors():
            if request.level > await self._read_level():
                if obstacles := await self._obstacles(request.level):
                    raise FailedPrecondition("; ".join(obstacles))
                await activate(self._node, self._machine, request.level)
        return pb.FinishUpgradeResponse()

    async def _read_level(self, timeout_s: float = _TIMEOUT_S) -> int:
        await self._node.read_barrier(timeout_s=timeout_s)
        if self._is_new_shop():
            # Concurrent first calls may each propose the activation, which is idempotent.
            await activate(self._node, self._machine)
        if self._machine.active_level < FLOOR_LEVEL:
            await self._raise_to_floor()
        return self._machine.active_level

    def _is_new_shop(self) -> bool:
        return not self._has_witnesses and self._machine.last_command == 0

    async def _raise_to_floor(self) -> None:
        """Raises HaltedError if that would harm a member, or another RaftError."""
        async with self._floor_lock:
            if self._machine.active_level >= FLOOR_LEVEL:
                return
            problem = _floor_problem(await upgrades.describe_members(ORDER_QUEUE, self._config.peers.values()))
            if problem and problem != self._floor_problem:
                log.error("the shop's formats cannot be upgraded", why=f"this node {problem}")
            self._floor_problem = problem
            if problem:
                raise HaltedError(f"The order queue's leader {problem}")
            await activate(self._node, self._machine, FLOOR_LEVEL)

    async def _obstacles(self, level: int) -> list[str]:
        found = await asyncio.gather(
            upgrades.find_obstacles(ORDER_QUEUE, self._config.peers.values(), level),
            upgrades.find_obstacles(DB_NODE, self._config.db_nodes, level),
            upgrades.find_obstacles(ORDER_EXECUTOR, self._config.order_executor, level),
            self._payment_obstacles(level),
        )
        return [obstacle for obstacles in found for obstacle in obstacles]

    async def _payment_obstacles(self, level: int) -> list[str]:
        if not self._config.order_executor:
            return []
        async with contextlib.aclosing(ClusterChannel(self._config.order_executor)) as executors:
            stub = upgrade_pb2_grpc.UpgradeRelayServiceStub(executors)
            try:
                found = await stub.CheckPayment(pb.CheckMembersRequest(level=level), timeout=upgrades.CHECK_TIMEOUT_S)
            except ServiceError:
                return ["the executors could not check payment"]
        return list(found.obstacles)


def _floor_problem(members: Mapping[str, upgrades.Description]) -> str:
    """Returns why the shop must stay below the floor, as the rest of a sentence about the leader, or ""."""
    if earlier := upgrades.earlier_members(members, FLOOR_LEVEL):
        return (
            f"accepts no changes, because a release before 1.2 runs on {', '.join(sorted(earlier))}. "
            "Make a backup, stop the whole shop, and then start the new release (docs/operate/upgrading.md)."
        )
    keys = {
        name: member.text_keys.fingerprints
        for name, member in members.items()
        if not isinstance(member, ServiceError) and member.HasField("text_keys")
    }
    encrypting = {known[0] for known in keys.values() if known}
    if lacking := [name for name, known in keys.items() if not encrypting <= set(known)]:
        return (
            f"accepts no changes, because a TEXT_KEY of its peers is missing on {', '.join(sorted(lacking))}. "
            "Give every node the same keys (docs/operate/security.md)."
        )
    return ""
