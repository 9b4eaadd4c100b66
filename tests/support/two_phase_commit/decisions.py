"""Builders for decisions."""

from tests.support.order_executor.world import order_id
from utils.domain.order import Reason
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.messages import Attempt

NO_STOCK = Reason("out_of_stock", "Sold out.", "/items/0")


def commit(number: int, epoch: int = 3, attempt: int = 1) -> OrderDecision:
    return OrderDecision(Attempt(order_id(number), epoch, attempt), number, commit=True)


def reject(number: int, epoch: int = 3, attempt: int = 1) -> OrderDecision:
    return OrderDecision(Attempt(order_id(number), epoch, attempt), number, commit=False, reasons=(NO_STOCK,))
