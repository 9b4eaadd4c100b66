"""The decision log and both participants stay the same size, however many orders pass a stuck one."""

import contextlib
import gc
import sys

import pytest

from db_node import change_history
from db_node.database_machine import Decide, OrderedCopies, Prepare
from order_executor.leader_epoch import PUBLISH_POSITIONS, STUCK_POSITIONS
from payment import payment_machine
from payment.payment_machine import ChargedOrder, LimitPayments, PaymentMachine, PreparePayment
from payment.retention import PAYMENTS_MAX
from tests.support.db_node.words import Database
from tests.support.two_phase_commit import decisions
from tests.support.two_phase_commit.builders import attempt, commit, order_id
from tests.unit.payment.machine_commands import SIMULATED, apply
from utils.two_phase_commit import decision_log
from utils.two_phase_commit.decision_log import DecisionLog, PublishFinished, RecordDecision, RecordFinished
from utils.two_phase_commit.watermark import Watermark

ORDERS = 300_000
# By then, payment has as many payments as it ever keeps.
WARM_UP_ORDERS = 50_000
BATCH = 50
STUCK = 1


class Stores:
    """The three state machines, which get the commands that an executor sends. An order's number is its position."""

    def __init__(self) -> None:
        self.log, self.database, self.payment = DecisionLog(), Database(), PaymentMachine()
        self.database.write("stock:Book A", ORDERS + 1)
        apply(self.payment, LimitPayments(PAYMENTS_MAX))

    def decide(self, orders: range) -> None:
        finished = self.log.finished.stored
        copies = tuple(OrderedCopies(attempt(order=order), order, {"Book A": 1}) for order in orders)
        charges = tuple(ChargedOrder(attempt(order=order), order, SIMULATED) for order in orders)
        self.database.run(Prepare(copies, finished))
        apply(self.payment, PreparePayment(charges, finished))
        self._record(*(RecordDecision(decisions.commit(order, epoch=1)) for order in orders))

    def complete(self, orders: range) -> None:
        commits = tuple(commit(attempt(order=order), order) for order in orders)
        self.database.run(Decide(commits))
        apply(self.payment, payment_machine.Decide(commits))
        self._record(*(RecordFinished(order_id(order)) for order in orders))
        finished = self.log.finished_among(Watermark(orders.stop)).passing_only(STUCK_POSITIONS)
        if finished.below - self.log.finished.below >= PUBLISH_POSITIONS:
            self._record(PublishFinished(finished.stored))

    def sell(self, orders: range) -> None:
        for start in range(0, len(orders), BATCH):
            self.decide(orders[start : start + BATCH])
            self.complete(orders[start : start + BATCH])

    def snapshot_bytes(self) -> int:
        return sum(len(machine.snapshot()) for machine in (self.log, self.database, self.payment))

    def _record(self, *commands: decision_log.Command) -> None:
        self.log.apply(1, decision_log.encode(commands))


def allocated_objects() -> int:
    gc.collect()
    return sys.getallocatedblocks()


# Not in CI: it takes a minute. The simulator checks the same rule there with a few orders.
@pytest.mark.slow
def test_300_000_orders_behind_a_stuck_commit_leave_the_memory_flat(monkeypatch: pytest.MonkeyPatch) -> None:
    # This history grows up to its limit with or without a stuck order. A low limit is reached during the warm-up.
    monkeypatch.setattr(change_history, "KEYS_KEPT", 100)
    stores = Stores()
    with contextlib.closing(stores.payment.journal):
        stores.decide(range(STUCK, STUCK + 1))
        stores.sell(range(STUCK + 1, WARM_UP_ORDERS))
        objects, stored = allocated_objects(), stores.snapshot_bytes()
        stores.sell(range(WARM_UP_ORDERS, ORDERS + 2))
        assert allocated_objects() - objects < 10_000
        assert stores.snapshot_bytes() - stored < 200_000
        assert stores.database.stock("Book A")[:2] == (1, 1), "only the stuck order's copy is left"
        stores.complete(range(STUCK, STUCK + 1))
        assert stores.database.stock("Book A")[:2] == (0, 0)
