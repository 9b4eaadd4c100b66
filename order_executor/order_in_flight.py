"""What the executors' leader keeps for one order, from its dequeue until it is fully acknowledged."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import ParamSpec

from order_executor.order_clock import OrderClock
from utils.domain.order import QueuedOrder
from utils.two_phase_commit.actions import Action, Propose
from utils.two_phase_commit.coordinator import Coordinator
from utils.two_phase_commit.decision_log import DecisionLog, RecordDecision, encode
from utils.two_phase_commit.messages import Attempt, Transaction

_P = ParamSpec("_P")


@dataclass
class OrderInFlight:
    order_id: str
    coordinator: Coordinator
    position: int
    # This field is None if the log already had the order's decision, because a decided order is not prepared again.
    order: QueuedOrder | None
    clock: OrderClock
    # The number of consecutive attempts that were abandoned although every participant had responded.
    refused_attempts: int = 0
    alarms: int = 0
    # Whether the leader has begun to deliver the recorded decision.
    is_delivering: bool = False

    def transaction(self, attempt: Attempt) -> Transaction:
        assert self.order is not None
        order = self.order
        clock = self.clock.prepare(attempt)
        payment = (order.amount_cents, order.instrument)
        return Transaction(attempt, self.position, order.items, *payment, clock, order.customer_hash)

    def handle(self, method: Callable[_P, list[Action]], *arguments: _P.args, **options: _P.kwargs) -> list[Action]:
        """Calls a method of the coordinator. If that raises an exception, the coordinator stays as it was."""
        before = vars(self.coordinator).copy()
        try:
            actions = method(*arguments, **options)
            for action in actions:
                if isinstance(action, Propose):
                    # The log will refuse a decision that meets a bug, but a proposed one can never be abandoned. Only
                    # if the bug shows now can the order give up its holds.
                    DecisionLog().apply(1, encode([RecordDecision(action.decision)]))
        except Exception:
            vars(self.coordinator).update(before)
            raise
        return actions
