"""Keeps the shop's active format level (utils/storage/format_levels.py), and refuses the commands of a later one.

One entry in the queue's log raises the level, so an upgrade is finished atomically. Payment polls for the level, and a
stale value only makes it write an older format.

| what happens | the result | who is told |
|---|---|---|
| A member is slow, down or old. | The level stays, and the shop sells. | `upgrade finish` names the member. |
| The leader or the command dies. | The entry is committed or not. | `status`; the command can be repeated. |
| A node returns without its data. | It gets the log or a snapshot, in the active formats. | `status`, as for any loss |
| Payment returns without its data. | It starts at the first level, and polls. | `status`, as for any loss |
| The whole queue loses its data. | The witnesses restore the level before the shop opens. | `status`, as for any loss |
| Payment is ahead, as after release 1.1. | The queue follows once all its nodes can. | `status` |
| An old release starts after the level rose. | It exits at the new format, and changes nothing. | its exit reason |
"""

import asyncio
import contextlib
from typing import Any, Final

from order_queue.config import QueueConfig
from order_queue.shop import log_format
from order_queue.shop.machine import ShopMachine
from utils.cluster import upgrades
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.observe.logging import get_logger
from utils.pb import upgrade_pb2 as pb, upgrade_pb2_grpc
from utils.raft.consensus import Consensus, ConsensusStatus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.cluster import ClusterChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, PermissionDenied, ServiceError
from utils.storage.format_levels import NEWEST_LEVEL

log = get_logger()

_TIMEOUT_S: Final = 5.0


async def activate(node: Consensus, machine: ShopMachine, level: int = NEWEST_LEVEL) -> None:
    """The caller knows that every member reads `level`. Raises RaftError."""
    if machine.active_level < level:
        await node.propose(log_format.activation(level), timeout_s=_TIMEOUT_S)
        log.info("format level activated", format_level=level)


class UpgradeGate(upgrade_pb2_grpc.UpgradeServiceServicer):
    """A Consensus that proposes only commands of the active level, and the services that read and raise that level."""

    def __init__(self, node: Consensus, machine: ShopMachine, config: QueueConfig, *, has_witnesses: bool) -> None:
        """If the queue `has_witnesses`, their cross-check recognises a new shop. Otherwise a new log counts as one."""
        self._node = node
        self._machine = machine
        self._config = config
        self._has_witnesses = has_witnesses
        self.changed = node.changed
        self.read_barrier = node.read_barrier

    @property
    def status(self) -> ConsensusStatus:
        return self._node.status

    async def propose(self, command: bytes, *, timeout_s: float) -> Any:
        """Raises FailedPrecondition if the command's version is not active."""
        version = command[0]
        # A follower or a new leader may not have applied the activation yet, so a refusal needs a linearizable read.
        needs_read = version > self._machine.active_level or self._is_new_shop()
        if needs_read and version > await self._read_level(timeout_s):
            raise upgrades.not_finished()
        return await self._node.propose(command, timeout_s=timeout_s)

    async def GetActiveLevel(
        self, request: pb.GetActiveLevelRequest, context: CallContext
    ) -> pb.GetActiveLevelResponse:
        written = request.written_level
        if written and context.caller is not None and context.caller.service != ORDER_EXECUTOR:
            raise PermissionDenied("only the executors may report what payment has written")
        with raft_errors():
            # The earlier release cannot read payment's data, so staying at its level would only withhold features.
            if written > await self._read_level() and not await self._own_obstacles(written):
                await activate(self._node, self._machine, written)
        return pb.GetActiveLevelResponse(active_level=self._machine.active_level)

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
        return self._machine.active_level

    def _is_new_shop(self) -> bool:
        if self._has_witnesses or self._machine.last_command != 0:
            return False
        # A Raft log of release 1.0 may have no command either, but it has the founding id 0.
        return getattr(self._node.status, "founding_id", None) != 0

    async def _obstacles(self, level: int) -> list[str]:
        found = await asyncio.gather(
            self._own_obstacles(level),
            upgrades.find_obstacles(DB_NODE, self._config.db_nodes, level),
            upgrades.find_obstacles(ORDER_EXECUTOR, self._config.order_executor, level),
            self._payment_obstacles(level),
        )
        return [obstacle for obstacles in found for obstacle in obstacles]

    async def _own_obstacles(self, level: int) -> list[str]:
        return await upgrades.find_obstacles(ORDER_QUEUE, self._config.peers.values(), level)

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
