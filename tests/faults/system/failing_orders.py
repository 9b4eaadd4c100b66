"""Plants a bug that only one order meets. That order must delay no other, and its owner must be able to end it."""

import asyncio
import contextlib
import functools
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

import pytest

from db_node.keyspace import Keyspace
from order_executor import queue_client
from order_executor.leader_epoch import LeaderEpoch
from order_executor.order_in_flight import OrderInFlight
from order_queue import queue_core as queue_machine, servicer
from payment.payments import Payments
from tests.faults.system.customers import Order
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.storm import Storm
from utils.db_client.keys import stock_key
from utils.domain.order_number import order_number
from utils.rpc.containment import BUG_EVENT
from utils.rpc.errors import FailedPrecondition
from utils.two_phase_commit import convert
from utils.two_phase_commit.coordinator import Coordinator
from utils.two_phase_commit.decision_log import DecisionLog

CANCELS: Final = "CANCELS A FAILING ORDER"
FIXES: Final = "FIXES THE BUG OF AN ORDER"
COPIES: Final = 7
_STORM_S: Final = 6.0


class PlantedError(KeyError):
    pass


@dataclass(frozen=True)
class Bug:
    """A function that raises an exception after it has done its work, so that there is something to roll back."""

    # The service that `status` must blame.
    service: str
    owner: object
    function: str
    # Whether the order meets the bug only after its commit is recorded.
    is_after_commit: bool = False
    # Whether its cancellation would meet the bug too.
    blocks_cancellation: bool = False
    # Whether the function is called for the cancellation too, but then without the order's books.
    needs_books: bool = False


BUGS: Final = {
    "executor/read": Bug("order_executor", queue_client, "_claimed_order_from_proto"),
    "executor/start": Bug("order_executor", LeaderEpoch, "_start", needs_books=True),
    "executor/prepare": Bug("order_executor", OrderInFlight, "transaction"),
    "executor/batch of prepares": Bug("order_executor", convert, "transaction_to_proto"),
    "executor/decide": Bug("order_executor", Coordinator, "_decide"),
    "executor/decision log": Bug("order_executor", DecisionLog, "record", blocks_cancellation=True),
    "executor/recorded": Bug("order_executor", Coordinator, "recorded", is_after_commit=True),
    "executor/batch of decisions": Bug("order_executor", convert, "decision_to_proto", is_after_commit=True),
    "executor/acknowledged": Bug("order_executor", Coordinator, "acknowledged", is_after_commit=True),
    "database/hold": Bug("db_node", Keyspace, "hold"),
    "database/release": Bug("db_node", Keyspace, "release"),
    "database/commit": Bug("db_node", Keyspace, "commit", is_after_commit=True),
    "database/response": Bug("database", convert, "vote_to_proto"),
    "payment/hold": Bug("payment", Payments, "hold"),
    "payment/commit": Bug("payment", Payments, "commit", is_after_commit=True),
    "queue/dequeue": Bug("order_queue", servicer, "_claimed_order"),
    "queue/complete": Bug("order_queue", queue_machine, "_with_result", is_after_commit=True),
}


@contextlib.contextmanager
def planted(shop: SimulatedShop, bug: Bug, order: Order) -> Iterator[None]:
    """Every node has the bug during the block, which must begin before the order is placed."""
    original: Callable[..., Any] = getattr(bug.owner, bug.function)

    def concerns_the_order(argument: object) -> bool:
        if bug.needs_books:
            return order.order_id in repr(argument) and f"quantity={COPIES}" in repr(argument)
        return order.order_id in (getattr(argument, "order_id", None) or repr(argument))

    @functools.wraps(original)
    def buggy(*arguments: Any, **options: Any) -> Any:
        result = original(*arguments, **options)
        if any(map(concerns_the_order, arguments)):
            raise PlantedError
        return result

    shop.events.expected_alarms.add(BUG_EVENT)
    shop.events.add("simulator", "PLANTS A BUG", function=bug.function, order_id=order.order_id)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(bug.owner, bug.function, buggy)
        yield
    for event in shop.events.all:
        if event.text == BUG_EVENT and not isinstance(event.fields["exc_info"], PlantedError):
            raise event.fields["exc_info"]


async def fail_and_end(shop: SimulatedShop, bug: Bug, *, cancels: bool, has_storm: bool = False) -> Order:
    """Places an order that meets the bug. If the owner `cancels` it in vain, or does not try, the bug is removed."""
    order = shop.customers.new_order({"plenty": COPIES})
    with planted(shop, bug, order):
        shop.customers.add_visitor_with(order)
        if has_storm:
            await Storm(shop).blow(_STORM_S)
        status = await _until_status_blames(shop, order, bug)
        async with shop.within(30, "a later order completes"):
            await shop.customers.buy()
        # After a failover, the new leader has the recorded decision without calling `Coordinator.recorded`.
        if cancels and status and not bug.blocks_cancellation:
            await _cancel(shop, order, bug, status)
    if not order.is_cancelled:
        shop.events.add("simulator", FIXES)
    await shop.until(lambda: order.outcome, "the failing order completes", 30)
    return order


async def fail_any_order(shop: SimulatedShop) -> None:
    """The plot of random runs."""
    for _ in range(2):
        bug = shop.rng.choice(list(BUGS.values()))
        await fail_and_end(shop, bug, cancels=shop.rng.random() < 0.5, has_storm=shop.rng.random() < 0.5)


async def reserved_copies(shop: SimulatedShop) -> int:
    return (await shop.database.read(stock_key("plenty"), timeout_s=5)).reserved


async def _until_status_blames(shop: SimulatedShop, order: Order, bug: Bug) -> str:
    """Returns the line of `status` about the bug, or "" if the order has completed without meeting it again."""
    async with shop.within(45, "status names the order, the service and the exception"):
        while order.outcome is None:
            for line in (await shop.status()).splitlines():
                if order.order_id in line and f"{bug.service} raised PlantedError" in line:
                    return line
            await asyncio.sleep(1)
    return ""


async def _cancel(shop: SimulatedShop, order: Order, bug: Bug, status: str) -> None:
    if bug.is_after_commit:
        with pytest.raises(FailedPrecondition, match="a commit is never undone"):
            await shop.customers.cancel(order)
        return
    number = order_number((await shop.customers.look_up(order)).position)
    assert f"orders cancel {number}" in status or f"orders cancel {order.order_id}" in status, status
    shop.events.add("owner", CANCELS)
    async with shop.within(30, "the cancelled order completes, although the bug stays"):
        await shop.customers.cancel(order)
        await shop.until(lambda: order.outcome, "the customer is told", 30)
    assert order.outcome is not None
    assert [reason.code for reason in order.outcome.reasons] == ["cancelled"]
