"""Asks Stripe about an order's payment before its books leave, because the shop reads Stripe's events only hourly.

| what happens | the result |
|---|---|
| Stripe has a refund or a dispute that the bill lacks. | The order is refused until the shop has read that event. |
| The same, but the order is older than Stripe's events. | The shop may never read it, so the owner is only warned. |
| Stripe or the payment service is slow, down or too old. | The owner is warned, and goes on. A batch waits only once. |
| The key does not know the payment. | The same, but the other orders of the batch are still checked. |

Nothing is recorded here, because only the executors may report Stripe's events to the queue.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError, RefusedError
from shop_rules.billing.bill_events import PROVIDER_EVENTS_KEPT_MS, BillEvent, RefundReported
from shop_rules.convert import event_from_proto
from shop_rules.record.bill import Bill, RefundState
from shop_rules.record.dispute_keys import marked
from shop_rules.record.disputes import Disputed, DisputeState
from shop_rules.record.order_record import OrderRecord
from utils.pb.billing_pb2 import ReadPaymentRequest
from utils.rpc.errors import NotFound, ServiceError

Warn = Callable[[str], object]

_TIMEOUT_S: Final = 5.0
_BATCH_TIMEOUT_S: Final = 30.0
# A payment takes two requests of about half a second, and a sandbox allows 25 requests per second.
_CONCURRENT_MAX: Final = 4


@dataclass
class PaymentCheck:
    """`unchecked` has the orders about which Stripe has not responded, by id, and `cause` says why."""

    unchecked: dict[str, OrderRecord]
    cause: str = "Stripe did not respond in time."
    # Says why an order must stay in the shop, by its id.
    obstacles: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)

    def require_standing(self, record: OrderRecord) -> None:
        """Raises RefusedError."""
        if obstacle := self.obstacles.get(record.order_id):
            raise RefusedError(f"order {record.number} must wait: {obstacle}")


def check_payments(shop: Shop, records: Iterable[OrderRecord], warn: Warn) -> PaymentCheck:
    """Asks about the orders that were paid through Stripe and have not left the shop. Warns of those that it cannot."""
    check = PaymentCheck({it.order_id: it for it in records if it.bill and it.bill.payment_id and not it.is_sent})
    if check.unchecked:
        shop.run(_ask_all, shop, check)
    for warning in check.warnings:
        warn(warning)
    if numbers := [record.number for record in check.unchecked.values()]:
        orders = f"order{'s' * (len(numbers) > 1)} {', '.join(numbers)}"
        advice = f"Look for a new refund or dispute of {orders} in Stripe's dashboard. The shop could not check."
        warn(f"{advice} {check.cause}")
    return check


def require_standing(shop: Shop, record: OrderRecord, warn: Warn) -> None:
    """Checks one order. Raises RefusedError."""
    check_payments(shop, [record], warn).require_standing(record)


async def _ask_all(shop: Shop, check: PaymentCheck) -> None:
    waiting = list(check.unchecked.values())

    async def keep_asking() -> None:
        while waiting:
            try:
                await _ask(shop, waiting.pop(), check)
            except NotConfiguredError:
                check.cause = "The payment service's address is not known."
            except ServiceError as error:
                check.cause = f"{error.message.rstrip('.')}."
                if not isinstance(error, NotFound):
                    waiting.clear()

    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_BATCH_TIMEOUT_S), asyncio.TaskGroup() as tasks:
            for _ in range(_CONCURRENT_MAX):
                tasks.create_task(keep_asking())


async def _ask(shop: Shop, record: OrderRecord, check: PaymentCheck) -> None:
    assert record.bill is not None
    request = ReadPaymentRequest(payment_id=record.bill.payment_id)
    response = await shop.provider.ReadPayment(request, timeout=_TIMEOUT_S)
    del check.unchecked[record.order_id]
    news = next(filter(None, (_news(record.bill, event_from_proto(event)) for event in response.events)), None)
    if news is None:
        return
    if time.time() * 1_000 - record.accepted_at_ms > PROVIDER_EVENTS_KEPT_MS:
        check.warnings.append(
            f"Stripe has a {news} that order {record.number} does not show. "
            "Look at the payment in Stripe's dashboard before the books leave."
        )
    else:
        check.obstacles[record.order_id] = (
            f"Stripe has a new {news} of its payment. The order's page will show it, usually within an hour"
        )


def _news(bill: Bill, event: BillEvent | None) -> str:
    """Returns "refund" or "dispute" if the event may cost the shop the payment, and the bill does not have it yet."""
    match event:
        case RefundReported() if event.state is not RefundState.FAILED:
            provider_ids = {refund.provider_id for refund in bill.refunds}
            is_known = event.provider_id in provider_ids or bill.find_refund(event.refund_id) is not None
            return "" if is_known else "refund"
        case Disputed() if event.state is not DisputeState.WON:
            known = (dispute for dispute in bill.all_disputes if dispute.dispute_id == marked(event.dispute_id))
            return "dispute" if all(event.status.follows(dispute.status) for dispute in known) else ""
    return ""
