"""The lives that the failing order can have. A function gets its bugs in the first story in which it runs."""

from dataclasses import dataclass, replace
from typing import Final

from tests.faults.sweep.subject import OWN_BOOK
from tests.faults.system.customers import STOCK
from tests.faults.system.world.system import Setup
from utils.domain.order import BRAND_TEST_APPROVED, BRAND_TEST_DECLINED

# Every replica runs the same code, so one is enough. The small limits bring eviction and garbage collection forward.
_SMALL: Final = Setup(
    executors=1,
    queue_nodes=1,
    database_nodes=1,
    environment={
        "EXECUTOR_IN_FLIGHT_MAX": "1",
        "QUEUE_RECORD_INTERVAL_MS": "50",
        "QUEUE_REMEMBERED_MAX": "1",
    },
    constants={
        "bookstore.operation.advice.PENDING_MINUTES_MAX": 0.2,
        "order_executor.leader_epoch.HELD_FACTOR": 4,
        "order_executor.leader_epoch.PUBLISH_POSITIONS": 1,
        "payment.replicated_payments.PAYMENTS_MAX": 2,
    },
)
_PAYMENT_CLUSTER: Final = replace(_SMALL, payment_nodes=3)
_TOO_MANY: Final = STOCK[OWN_BOOK] + 1


@dataclass(frozen=True, kw_only=True)
class Story:
    setup: Setup = _SMALL
    copies: int = STOCK[OWN_BOOK]
    card: str = BRAND_TEST_APPROVED
    # Whether the owner cancels the order while it waits for payment.
    is_cancelled: bool = False
    has_added_participant: bool = False


STORIES: Final = {
    "sale": Story(),
    "declined": Story(card=BRAND_TEST_DECLINED),
    "sold-out": Story(copies=_TOO_MANY),
    "cancelled": Story(is_cancelled=True),
    "payment-cluster": Story(setup=_PAYMENT_CLUSTER),
    "bully": Story(setup=replace(_SMALL, bully=True)),
    "participant": Story(has_added_participant=True),
    "participant-declined": Story(has_added_participant=True, card=BRAND_TEST_DECLINED),
}
