"""The calls of RaftAdminService, with a check of what each one reports."""

import dataclasses
from collections.abc import Awaitable, Callable
from typing import Any, cast

from tests.faults.simulation.invariants import Invariants, require
from utils.pb import raft_pb2
from utils.raft.io.admin_servicer import RaftAdminServicer
from utils.raft.io.node import RaftNode
from utils.rpc.dispatch import CallContext


@dataclasses.dataclass(frozen=True)
class Call:
    """A call to the node `raft`, about the node `node_id`. It also serves as the call's context."""

    raft: RaftNode
    invariants: Invariants
    node_id: str
    timeout_s: float
    caller: Any = None

    def time_remaining(self) -> float:
        return self.timeout_s

    @property
    def servicer(self) -> RaftAdminServicer:
        return RaftAdminServicer(self.raft)

    @property
    def context(self) -> CallContext:
        return cast("CallContext", self)


Command = Callable[[Call], Awaitable[None]]


async def remove(call: Call) -> None:
    history = call.invariants.membership.history
    current = len(history) - 1
    await call.servicer.RemoveNode(raft_pb2.RemoveNodeRequest(node_id=call.node_id), call.context)
    was_removed = any(call.node_id not in configuration.members for configuration in history[current:])
    require(was_removed, "a reported change is committed", f"{call.node_id} is still a member")


async def add(call: Call) -> None:
    request = raft_pb2.AddNodeRequest(node_id=call.node_id, address=f"{call.node_id}:1")
    await call.servicer.AddNode(request, call.context)


async def join(call: Call) -> None:
    history = call.invariants.membership.history
    current = len(history) - 1
    request = raft_pb2.JoinRequest(cluster_id=call.raft.cluster_id, node_id=call.node_id, address=f"{call.node_id}:1")
    await call.servicer.Join(request, call.context)
    was_added = any(call.node_id in configuration.learners for configuration in history[current:])
    require(was_added, "a reported change is committed", f"{call.node_id} is not a learner")


async def transfer(call: Call) -> None:
    await call.servicer.TransferLeadership(raft_pb2.TransferLeadershipRequest(node_id=call.node_id), call.context)


async def snapshot(call: Call) -> None:
    await call.servicer.TakeSnapshot(raft_pb2.TakeSnapshotRequest(), call.context)
