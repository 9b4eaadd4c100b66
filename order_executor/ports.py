"""The interfaces through which an executor uses the queue and the leader election. Tests substitute doubles."""

from collections.abc import Coroutine, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

import msgspec

from utils.clocks.history import PackedClock
from utils.domain.order import QueuedOrder
from utils.domain.order_result import OrderResult
from utils.rpc.errors import NotLeader, ServiceError
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog
from utils.two_phase_commit.watermark import StoredWatermark


class ClaimedOrder(msgspec.Struct, frozen=True):
    order: QueuedOrder
    # The order's index in the queue's log.
    position: int
    clock: PackedClock = b""


class Claimed(msgspec.Struct, frozen=True):
    """The response to a dequeue."""

    orders: Sequence[ClaimedOrder] = ()
    # The completed orders. This is a number until the shop's format level allows a watermark with exceptions.
    ended: StoredWatermark = 0
    # The claimed orders that met a bug on their way from the queue, or that this program cannot execute, by id.
    unusable: Mapping[str, ServiceError] = {}


class OrderQueue(Protocol):
    """Every method may raise ServiceError."""

    async def dequeue(self, epoch: int, held_order_ids: Sequence[str], max_orders: int, wait_s: float) -> Claimed:
        """Claims new orders, waiting up to `wait_s` if there are none.

        Also releases the earlier claims on all orders that are not in `held_order_ids`.
        """

    async def complete(self, results: Sequence[OrderResult]) -> Sequence[None]:
        """Stores the results. The queue keeps only the first result for each order."""


class BackgroundWork(Protocol):
    """An extension's work that only the executors' leader may do."""

    async def run(self, epoch: int) -> None:
        """Runs until it is cancelled, which happens when the epoch ends."""


@dataclass(frozen=True)
class LeaderStatus:
    """A node's view of the leadership.

    `epoch` is the highest epoch that the node has seen. `ready` means that this node is the leader of that epoch, and
    that `Election.decisions` contains every decision of earlier epochs.
    """

    node_id: str
    epoch: int
    leader_id: str | None
    leader_address: str | None
    ready: bool

    def leads(self, epoch: int) -> bool:
        return self.ready and self.epoch == epoch

    def not_leader(self) -> NotLeader:
        """Returns the error that redirects a caller to the leader."""
        return NotLeader(
            f"{self.node_id} does not lead the executors",
            leader_id=self.leader_id or "",
            leader_address=self.leader_address or "",
        )


class Election(Protocol):
    """Elects the executors' leader and records its decisions.

    At most one node is ever ready in an epoch. Once a node is ready in a higher epoch, no decision of a lower epoch can
    be recorded. So even if two nodes believe that they are the leader, only one of them can act.
    """

    @property
    def status(self) -> LeaderStatus: ...

    @property
    def decisions(self) -> DecisionLog:
        """This node's read-only copy of the decision log, which is complete while the node is ready."""

    def changed(self) -> Coroutine[Any, Any, object]:
        """Waits for the next change to the epoch, the leader or this node's readiness."""

    async def record(self, commands: Sequence[Command], *, epoch: int) -> Sequence[OrderDecision | None]:
        """Applies the commands, and returns the first recorded decision for each command's order.

        After a ServiceError the commands may or may not have been recorded, and it is safe to retry them.
        """

    async def hand_over(self) -> None:
        """Transfers the leadership. This node is not ready meanwhile. Raises ServiceError if no node takes over."""

    async def stand_aside(self, successor: str) -> None:
        """Lets another node lead, if possible the one with this id. This node may lead later. Raises ServiceError."""

    async def step_down(self) -> None:
        """Ends this node's epoch if that is possible. The node may be elected again."""
