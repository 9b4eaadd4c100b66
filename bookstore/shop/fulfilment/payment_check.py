"""Asks Stripe about orders' payments before their books leave, because the shop reads Stripe's events only hourly.

A payment is confirmed once Stripe has listed its refunds and its disputes, and the bill already has them all.

| what happens | the result |
|---|---|
| Stripe has a refund or a dispute that the bill lacks. | Unconfirmed until the shop has read that event. |
| The same, but Stripe has deleted the event after 30 days. | Unconfirmed for good, so the owner must override. |
| Stripe or the payment service fails, or limits the rate. | The request is retried for a few seconds. |
| The failure lasts. | Unconfirmed. A batch stops asking once each of its tasks has met such a failure. |
| The key is refused, lacks a permission, or does not know the payment. | Unconfirmed, without a retry. |
| Only one of the two listings fails. | Unconfirmed, and the owner also learns what the other one has found. |
| Stripe is so slow that a batch takes too long. | Its last orders are unconfirmed, and wait for the next. |

Nothing is recorded here, because only the executors may report Stripe's events to the queue.
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import Iterable, Sequence
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError
from bookstore.shop.extensions.payment.provider import FailureCause
from bookstore.shop.rules.billing.bill_events import BillEvent, Noticed, RefundReported
from bookstore.shop.rules.convert import event_from_proto
from bookstore.shop.rules.record.bill import Bill, RefundState
from bookstore.shop.rules.record.dispute_keys import marked
from bookstore.shop.rules.record.disputes import Disputed, DisputeState
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.pb.billing_pb2 import ReadPaymentRequest
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unreachable
from utils.runtime.retries import Backoff, retry

_TIMEOUT_S: Final = 5.0
_RETRY_S: Final = 4.0
_BACKOFF: Final = Backoff(first_s=0.5, longest_s=2.0)
_BATCH_TIMEOUT_S: Final = 45.0
# A request takes about half a second, and a sandbox allows 25 requests per second.
_CONCURRENT_MAX: Final = 4
_KEY_CAUSES: Final = (FailureCause.NO_KEY, FailureCause.KEY_REFUSED)
_NO_ADDRESS: Final = "The payment service's address is missing: --nodes needs PAYMENT_SERVICE, and Shop `payment_node`"


class _ListingError(Exception):
    """A request would fail again. The message is for the owner."""


class _OutageError(_ListingError):
    """Stripe or the payment service has failed, and may recover."""


def unconfirmed_payments(shop: Shop, records: Iterable[ShopRecord]) -> dict[str, str]:
    """Returns the ids of the card orders whose payment Stripe does not confirm, each with the cause."""
    bills = {record.order_id: record.bill for record in records if record.bill and record.bill.payment_id}
    return shop.run(_Batch(shop, bills).check) if bills else {}


class _Batch:
    def __init__(self, shop: Shop, bills: dict[str, Bill]) -> None:
        self._shop = shop
        self._waiting = deque(bills.items())
        # An order is removed only when Stripe has confirmed its payment.
        self._findings: dict[str, list[str]] = {order_id: [] for order_id in bills}
        self._outage = ""

    async def check(self) -> dict[str, str]:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_BATCH_TIMEOUT_S), asyncio.TaskGroup() as tasks:
                for _ in range(_CONCURRENT_MAX):
                    tasks.create_task(self._check_until_outage())
        unasked = self._outage or _unconfirmed("There was no time to ask about all orders. Try again")
        return {order_id: ". ".join(findings) or unasked for order_id, findings in self._findings.items()}

    async def _check_until_outage(self) -> None:
        while self._waiting:
            order_id, bill = self._waiting.popleft()
            try:
                await self._check_payment(bill, self._findings[order_id])
            except _OutageError:
                return
            if not self._findings[order_id]:
                del self._findings[order_id]

    async def _check_payment(self, bill: Bill, findings: list[str]) -> None:
        """Adds each finding immediately, so that neither a later failure nor the batch's timeout discards it."""
        for listing in (ReadPaymentRequest.REFUNDS, ReadPaymentRequest.DISPUTES):
            try:
                events = await self._list(ReadPaymentRequest(payment_id=bill.payment_id, listing=listing))
            except _OutageError as error:
                self._outage = _unconfirmed(str(error))
                findings.append(self._outage)
                raise
            except _ListingError as error:
                found = [_unconfirmed(str(error))]
            else:
                news = filter(None, (_news(bill, event) for event in events))
                found = [f"Stripe has a {kind} that the order does not show yet" for kind in news]
            findings[:] = dict.fromkeys((*findings, *found))

    async def _list(self, request: ReadPaymentRequest) -> Sequence[BillEvent | None]:
        async def ask() -> Sequence[BillEvent | None]:
            try:
                response = await self._shop.provider.ReadPayment(request, timeout=_TIMEOUT_S)
            except NotConfiguredError:
                raise _ListingError(_NO_ADDRESS) from None
            except (Unreachable, DeadlineExceeded):
                raise _OutageError("The payment service is not responding") from None
            except ServiceError as error:
                if error.is_outage and error.metadata.get("cause") not in _KEY_CAUSES:
                    raise _OutageError(error.message) from None
                raise _ListingError(error.message) from None
            return [event_from_proto(event) for event in response.events]

        return await retry(ask, on=_OutageError, backoff=_BACKOFF, within_s=_RETRY_S)


def _unconfirmed(cause: str) -> str:
    return f"Stripe has not confirmed its payment. {cause.rstrip('.')}"


def _news(bill: Bill, event: BillEvent | None) -> str:
    """Returns "refund" or "dispute" if the event may cost the shop the payment, and the bill does not have it yet."""
    match event:
        case RefundReported() if event.state is not RefundState.FAILED:
            provider_ids = {refund.provider_id for refund in bill.refunds}
            is_known = event.provider_id in provider_ids or bill.find_refund(event.refund_id) is not None
            return "" if is_known else "refund"
        # The provider reports a refund in this way if its amount is not valid.
        case Noticed():
            return "" if any(notice.key == event.key for notice in bill.notices) else "refund"
        case Disputed() if event.state is not DisputeState.WON:
            known = (dispute for dispute in bill.all_disputes if dispute.dispute_id == marked(event.dispute_id))
            return "dispute" if all(event.status.follows(dispute.status) for dispute in known) else ""
    return ""
