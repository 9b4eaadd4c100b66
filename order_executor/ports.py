"""What an executor needs from the queue and from an election. Tests put doubles in their place."""

from collections.abc import Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

import msgspec

from utils.clocks.history import EventHistory, PackedClock
from utils.domain.order import QueuedOrder
from utils.domain.order_record import OrderResult
from utils.rpc.errors import NotLeader
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog
from utils.two_phase_commit.messages import Compensation


class ClaimedOrder(msgspec.Struct, frozen=True):
    order: QueuedOrder
    # Its index in the queue's log.
    position: int
    clock: PackedClock = b""


class Claimed(msgspec.Struct, frozen=True):
    """The answer to a poll. All orders below the position `ended_below` have ended."""

    orders: Sequence[ClaimedOrder] = ()
    ended_below: int = 0


class UnfinishedRefund(msgspec.Struct, frozen=True):
    """An operator takes an approved order back. `restock` says whether its copies return to the shelf."""

    compensation: Compensation
    restock: bool


class OrderQueue(Protocol):
    """Every method raises ServiceError."""

    async def dequeue(self, epoch: int, held_order_ids: Sequence[str], max_orders: int, wait_s: float) -> Claimed:
        """Claims the held orders and those that it returns, and no others. Waits up to `wait_s` for a first order."""

    async def complete(self, results: Sequence[OrderResult]) -> Sequence[None]:
        """Only the first result of an order counts."""

    async def poll_refunds(
        self, held_order_ids: Sequence[str], max_refunds: int, wait_s: float
    ) -> Sequence[UnfinishedRefund]:
        """Returns refunds that are not held. Waits up to `wait_s` for a first one."""

    async def complete_refund(self, order_id: str, refund_code: str, story: EventHistory) -> None:
        """A repeated call changes nothing."""


@dataclass(frozen=True)
class LeaderStatus:
    """What a node knows about the leader.

    `epoch` is the highest that it knows of. If it is `ready`, this node leads in that epoch, and `Election.decisions`
    has every decision of earlier epochs.
    """

    node_id: str
    epoch: int
    leader_id: str | None
    leader_address: str | None
    ready: bool

    def not_leader(self) -> NotLeader:
        """Returns the error that names the leader."""
        return NotLeader(
            f"{self.node_id} does not lead the executors",
            leader_id=self.leader_id or "",
            leader_address=self.leader_address or "",
        )


class Election(Protocol):
    """Says who leads the executors, and records the decisions of the leader.

    At most one node is ever ready in an epoch. Once a node is ready in a higher epoch, no decision of a lower one is
    recorded. So if two nodes believe that they lead, only one of them can act.
    """

    @property
    def status(self) -> LeaderStatus: ...

    @property
    def decisions(self) -> DecisionLog:
        """The decisions that this node has heard of; all of them while it is ready. Read only."""

    def changed(self) -> Coroutine[Any, Any, object]:
        """Waits until epoch, leader or readiness differ from those at the time of the call."""

    async def record(self, commands: Sequence[Command], *, epoch: int) -> Sequence[OrderDecision | None]:
        """Returns the order's decision for each command: the first that was recorded.

        Raises ServiceError. The commands may have been recorded all the same, and it is safe to record them again.
        """

    async def hand_over(self) -> None:
        """Lets another node lead. This node is not ready meanwhile. Raises ServiceError if no node takes over."""
