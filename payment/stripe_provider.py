"""Collects bills on Stripe's hosted Checkout page (docs/payments.md). Import this module only if a key is set."""

import time
import uuid
from collections.abc import Awaitable
from contextlib import suppress
from typing import Final, TypeVar

from stripe import StripeObject
from stripe.params import EventListParams, RefundCreateParams, RefundListParams
from stripe.params.checkout import SessionCreateParams

from payment.config import StripeConfig
from payment.provider import BilledOrder, EventPage, LedgerPage, Provider, owed
from payment.stripe_amounts import payable_units, to_units
from payment.stripe_api import REQUEST_TIMEOUT_S, Refused, StoredFailure, StripeApi, UnknownId
from payment.stripe_ledger import ledger_page
from payment.stripe_objects import EVENT_SUBJECTS, Dispute, Event, Page, PaymentIntent, Refund, Session
from utils.domain.bill import BillRefund, RefundState
from utils.domain.bill_events import Expired, NotOpened, Opened, Report
from utils.observe.logging import get_logger
from utils.rpc.errors import FailedPrecondition, Unavailable

log = get_logger()

# A Checkout Session lives from 30 minutes to 24 hours. The margins cover the time that a request takes.
LIFETIME_S_MIN: Final = 31 * 60
LIFETIME_S_MAX: Final = 24 * 3_600 - 60
PAGE_SIZE: Final = 100
# A page of events ends early once it has needed this many extra requests.
LOOKUPS_MAX: Final = 8

_T = TypeVar("_T")


class StripeProvider(Provider):
    def __init__(self, config: StripeConfig, *, timeout_s: float = REQUEST_TIMEOUT_S) -> None:
        self._api = StripeApi(config, timeout_s=timeout_s)
        self._is_live = config.is_live
        # The SDK imports each service at first use, which should not happen while the event loop serves requests.
        v1 = self._api.v1
        self._sessions, self._payments = v1.checkout.sessions, v1.payment_intents
        self._refunds, self._events = v1.refunds, v1.events

    async def disconnect(self) -> None:
        await self._api.disconnect()

    async def check(self, amount_cents: int, currency: str) -> None:
        # A bill of 0 is paid from the start.
        if amount_cents:
            payable_units(amount_cents, currency)
        await self._api.require_working()

    async def open(self, billed: BilledOrder) -> Opened | NotOpened:
        try:
            return await self.create_page(billed)
        except (Refused, FailedPrecondition) as error:
            log.error("alarm: Stripe refuses a payment page", order_id=billed.order.order_id, cause=error.message)  # noqa: TRY400
            return NotOpened()

    async def create_page(self, billed: BilledOrder) -> Opened:
        """Raises Refused or FailedPrecondition if a retry cannot succeed.

        Every request has a new idempotency key, from the SDK. That is safe because the queue keeps only one page.
        """
        # A refusal of the expiry time also reveals Stripe's clock, so the second attempt corrects for any skew.
        for _ in range(2):
            parameters = _session_parameters(billed, int(time.time() + self._api.clock_offset_s))
            try:
                session = await self._api.call(self._sessions.create_async(parameters), Session)
            except Refused as error:
                if error.metadata["param"] != "expires_at":
                    raise
            else:
                if session.url:
                    return Opened(session.id, session.url, session.expires_at * 1_000)
        raise Unavailable("Stripe has refused the expiry time, or returned no link")

    async def read(self, billed: BilledOrder) -> Report | None:
        request = self._sessions.retrieve_async(billed.bill.session_id, {"expand": ["payment_intent"]})
        try:
            session = await self._get(billed, request, Session)
        except UnknownId:
            if self._is_live and billed.bill.is_sandbox:
                # The owner has moved from the sandbox to the live key. The old page cannot take real money.
                return Expired(billed.bill.session_id)
            raise
        if session.payment_status == "paid":
            return session.payment(billed.order.currency, is_live=self._is_live)
        if session.status != "expired":
            return None
        # A payment that was in authentication when the page expired might still succeed. The copies are held until it
        # ends, so the order can stand.
        match session.payment_intent:
            # After a declined card nothing is in flight, and an expired page takes no other card.
            case None | PaymentIntent(status="canceled" | "requires_payment_method"):
                return Expired(session.id)
            case PaymentIntent(status="succeeded"):
                return session.payment(billed.order.currency, is_live=self._is_live)
        return None

    async def close(self, billed: BilledOrder) -> Report | None:
        # Stripe refuses if the page is no longer open. The read tells why.
        with suppress(Refused, UnknownId):
            await self._api.call(self._sessions.expire_async(billed.bill.session_id), Session)
        return await self.read(billed)

    async def refund(self, billed: BilledOrder, refund: BillRefund) -> Report:
        if (units := to_units(refund.amount_cents, billed.order.currency)) is None:
            return owed(refund, f"Stripe cannot refund this exact amount in {billed.order.currency}.")
        # Idempotency keys expire after a day, so the list is what prevents a second refund in the long run.
        try:
            existing = await self._refunds_of(billed)
        except UnknownId:
            # Retrying would hold up the refund's copies for ever.
            return owed(refund, "Stripe does not know the payment. It was made with another account or in the sandbox.")
        if report := _report_of(refund, existing):
            return report
        try:
            return await self._create_refund(billed, refund, units, key=refund.refund_id)
        except StoredFailure:
            existing = await self._refunds_of(billed)
        if report := _report_of(refund, existing):
            return report
        # The failed request may still take effect. A new key is safe only if the payment cannot cover both requests.
        refunded_units = sum(other.amount for other in existing if other.state is not RefundState.FAILED)
        if refunded_units + units == to_units(billed.bill.received_cents, billed.order.currency):
            return await self._create_refund(billed, refund, units, key=f"{refund.refund_id}-{uuid.uuid4().hex}")
        return owed(
            refund,
            f"Stripe failed and may still make this refund. Look for {billed.bill.payment_id} in Stripe's dashboard"
            " before you return the money.",
        )

    async def read_refund(self, billed: BilledOrder, refund: BillRefund) -> Report | None:
        found = await self._get(billed, self._refunds.retrieve_async(refund.provider_id), Refund)
        return None if found.state is refund.state else found.report(refund.refund_id)

    async def events(self, since_ms: int, after: str = "") -> EventPage:
        # If Stripe's clock is behind ours, its events look older than they are.
        since_s = max(0, int(since_ms / 1_000 + min(0, self._api.clock_offset_s)))
        parameters = EventListParams(types=list(EVENT_SUBJECTS), created={"gte": since_s}, limit=PAGE_SIZE)
        if after:
            parameters["starting_after"] = after
        try:
            page = await self._api.call(self._events.list_async(parameters), Page[Event])
        except (UnknownId, Refused):
            if not after:
                raise
            # The cursor has expired, or the key now belongs to another account.
            return await self.events(since_ms)
        entries: list[tuple[str, Report]] = []
        order_ids: dict[str, str] = {}
        cursor = page.data[-1].id if page.has_more and page.data else ""
        for event in page.data:
            subject = event.subject() if event.livemode is self._is_live else None
            if subject is not None and (entry := await self._entry(subject, order_ids)) is not None:
                entries.append(entry)
            if len(order_ids) >= LOOKUPS_MAX:
                cursor = event.id
                break
        # The oldest event comes first, so that a payment precedes its refund.
        return EventPage(tuple(reversed(entries)), cursor)

    async def ledger(self, after: str = "") -> LedgerPage:
        lines, cursor = await ledger_page(self._api, after, PAGE_SIZE)
        return LedgerPage(lines, cursor, is_sandbox=not self._is_live)

    async def _entry(self, subject: Session | Refund | Dispute, order_ids: dict[str, str]) -> tuple[str, Report] | None:
        """Returns None for another program's object. `order_ids` caches the order of each payment that was read."""
        if isinstance(subject, Session):
            if subject.payment_status != "paid" or not subject.our_id("order_id") or not subject.tag("currency"):
                return None
            return subject.our_id("order_id"), subject.payment(subject.tag("currency"), is_live=self._is_live)
        if isinstance(subject, Refund) and subject.our_id("order_id") and subject.our_id("refund_id"):
            return subject.our_id("order_id"), subject.event(subject.our_id("refund_id"))
        if not (payment_id := subject.payment_intent):
            return None
        if payment_id not in order_ids:
            order_ids[payment_id] = ""
            with suppress(UnknownId):
                payment = await self._api.call(self._payments.retrieve_async(payment_id), PaymentIntent)
                order_ids[payment_id] = payment.our_id("order_id")
        if not order_ids[payment_id]:
            return None
        return order_ids[payment_id], subject.event("") if isinstance(subject, Refund) else subject.notice()

    async def _create_refund(self, billed: BilledOrder, refund: BillRefund, units: int, *, key: str) -> Report:
        metadata = {"order_id": billed.order.order_id, "refund_id": refund.refund_id}
        parameters = RefundCreateParams(payment_intent=billed.bill.payment_id, amount=units, metadata=metadata)
        try:
            created = await self._get(billed, self._refunds.create_async(parameters, {"idempotency_key": key}), Refund)
        except Refused as error:
            # The cause may be that a concurrent request has just made this very refund.
            report = _report_of(refund, await self._refunds_of(billed))
            return report or owed(refund, f"Stripe refused the refund: {error.message}")
        return created.report(refund.refund_id)

    async def _refunds_of(self, billed: BilledOrder) -> list[Refund]:
        """Returns all refunds of the order's payment, the newest first."""
        parameters = RefundListParams(payment_intent=billed.bill.payment_id, limit=PAGE_SIZE)
        refunds: list[Refund] = []
        while True:
            page = await self._get(billed, self._refunds.list_async(parameters), Page[Refund])
            refunds += page.data
            if not (page.has_more and page.data):
                return refunds
            parameters["starting_after"] = page.data[-1].id

    async def _get(self, billed: BilledOrder, request: Awaitable[StripeObject], kind: type[_T]) -> _T:
        """Awaits a request that names an id from the bill."""
        try:
            return await self._api.call(request, kind)
        except UnknownId as error:
            fields = {"order_id": billed.order.order_id, "cause": error.message}
            log.error("alarm: Stripe does not know a bill's id; the key may belong to another account", **fields)  # noqa: TRY400
            raise


def _report_of(refund: BillRefund, existing: list[Refund]) -> Report | None:
    ours = [candidate for candidate in existing if candidate.tag("refund_id") == refund.refund_id]
    return ours[-1].report(refund.refund_id) if ours else None


def _session_parameters(billed: BilledOrder, now_s: int) -> SessionCreateParams:
    """`now_s` is the time on Stripe's clock."""
    order, terms = billed.order, billed.order.terms
    assert terms is not None, "an order with a bill has terms"
    lifetime_s = min(max((terms.due_at_ms - order.accepted_at_ms) // 1_000, LIFETIME_S_MIN), LIFETIME_S_MAX)
    name = f"{terms.shop_name}, order {billed.number}"
    metadata = {
        "order_id": order.order_id,
        "order_number": billed.number,
        "shop": terms.shop_name,
        "currency": order.currency,
    }
    return {
        "mode": "payment",
        "line_items": [
            {
                "quantity": 1,
                "price_data": {
                    "currency": order.currency.lower(),
                    "unit_amount": payable_units(billed.bill.amount_cents, order.currency),
                    "product_data": {"name": name},
                },
            }
        ],
        # Other methods can take days to succeed or fail, and adaptive pricing would change the currency.
        "allowed_payment_method_types": ["card"],
        "adaptive_pricing": {"enabled": False},
        "expires_at": now_s + lifetime_s,
        "success_url": terms.return_url,
        "cancel_url": terms.return_url,
        "client_reference_id": order.order_id,
        "metadata": metadata,
        # A dispute or a refund from the dashboard names only the PaymentIntent.
        "payment_intent_data": {"metadata": metadata, "description": name},
    }
