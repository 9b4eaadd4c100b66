"""Collects bills on Stripe's hosted Checkout page (docs/develop/shop.md). Import this module only if a key is set."""

import uuid
from collections.abc import Awaitable
from contextlib import suppress
from typing import Final, TypeVar

from msgspec.structs import replace
from stripe import StripeObject
from stripe.params import EventListParams, RefundCreateParams, RefundListParams

from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import (
    BilledOrder,
    EventPage,
    FailureCause,
    LedgerPage,
    Provider,
    Unusable,
    in_time,
    owed,
    unreachable,
)
from bookstore.shop.extensions.payment.stripe_amounts import payable_units, to_units
from bookstore.shop.extensions.payment.stripe_api import REQUEST_TIMEOUT_S, Refused, StoredFailure, StripeApi, UnknownId
from bookstore.shop.extensions.payment.stripe_health import Forbidden
from bookstore.shop.extensions.payment.stripe_ledger import ledger_page
from bookstore.shop.extensions.payment.stripe_objects import (
    DISPUTE_CODES,
    EVENT_SUBJECTS,
    PaymentIntent,
    Session,
    StripeDispute,
    StripeEvent,
    StripeList,
    StripeRefund,
)
from bookstore.shop.extensions.payment.stripe_pages import is_about_the_amount, open_page, pages_refused, try_page
from bookstore.shop.rules.billing.bill_events import Expired, NotOpened, Obstacle, Opened, RefundReported, Report
from bookstore.shop.rules.record.bill import BillRefund, RefundState
from utils.domain.money import CURRENCY_CODE
from utils.observe.logging import get_logger
from utils.rpc.errors import FailedPrecondition, NotFound, Unavailable

log = get_logger()

PAGE_SIZE: Final = 100

_T = TypeVar("_T")


class StripeProvider(Provider):
    def __init__(self, config: StripeConfig, *, timeout_s: float = REQUEST_TIMEOUT_S) -> None:
        self._api = StripeApi(config, timeout_s=timeout_s)
        self._is_live = config.is_live
        # The SDK imports each service at first use, which should not happen while the event loop serves requests.
        v1 = self._api.v1
        self._sessions, self._payments = v1.checkout.sessions, v1.payment_intents
        self._refunds, self._events = v1.refunds, v1.events
        self._disputes = v1.disputes
        # A probe page has this currency if the caller names none.
        self._refused_currency = CURRENCY_CODE

    async def disconnect(self) -> None:
        await self._api.disconnect()

    async def check(self, amount_cents: int, currency: str, *, fresh: bool = False, with_page: bool = False) -> None:
        # A bill of 0 is paid from the start.
        if amount_cents:
            payable_units(amount_cents, currency)
        currency = currency or self._refused_currency
        if with_page:
            await _as_probe(self._try_page(currency))
        await self._api.health.require_working(
            lambda: _as_probe(self._probe(currency)), fresh=fresh, urgent=amount_cents > 0
        )

    async def open(self, billed: BilledOrder) -> Opened | NotOpened:
        try:
            return await self.create_page(billed)
        except Forbidden as error:
            self._api.health.page_refusal, self._refused_currency = error, billed.order.currency
            raise
        except (Refused, FailedPrecondition) as error:
            log.error("alarm: Stripe refuses a payment page", order_id=billed.order.order_id, cause=error.message)  # noqa: TRY400
            if not isinstance(error, Refused) or is_about_the_amount(error):
                return NotOpened(f"Stripe does not take its amount: “{error.message}” Offer another way to pay.")
            self._api.health.page_refusal, self._refused_currency = pages_refused(error), billed.order.currency
            return NotOpened(self._api.health.page_refusal.message)

    async def create_page(self, billed: BilledOrder) -> Opened:
        """Raises Refused or FailedPrecondition if a retry cannot succeed."""
        return await open_page(self._api, billed)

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
        if self._is_live and billed.bill.is_sandbox:
            # The live key cannot reach a test card's payment. If the refund were owed, the owner might pay real money.
            return RefundReported(RefundState.SUCCEEDED, refund.refund_id, amount_cents=refund.amount_cents)
        units = to_units(refund.amount_cents, billed.order.currency)
        if units is None:
            return owed(refund, f"Stripe cannot refund this exact amount in {billed.order.currency}.")
        # Idempotency keys expire after a day, so the list is what prevents a second refund in the long run.
        try:
            existing = await self._refunds_of(billed)
        except UnknownId:
            # Retrying would hold up the refund's copies for ever.
            return owed(refund, "Stripe does not know the payment. It was made with another key.")
        if report := _report_of(refund, existing):
            return report
        try:
            return await self._create_refund(billed, refund, units, key=refund.refund_id)
        except StoredFailure:
            return await self._refund_after_stored_failure(billed, refund, units)

    async def _refund_after_stored_failure(self, billed: BilledOrder, refund: BillRefund, units: int) -> Report:
        """Stripe replays its failure for this idempotency key, so a plain retry cannot succeed."""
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
        found = await self._get(billed, self._refunds.retrieve_async(refund.provider_id), StripeRefund)
        return None if found.state is refund.state and not found.obstacle else found.report(refund.refund_id)

    async def events(self, since_ms: int, after: str = "", *, deadline: float | None = None) -> EventPage:
        page = await in_time(self._list_events(since_ms, after), deadline)
        entries: list[tuple[str, Report]] = []
        order_ids: dict[str, str] = {}
        has_more = page.has_more
        last_read = ""
        for event in page.data:
            try:
                entry = await in_time(self._entry(event, order_ids), deadline)
            except Unavailable:
                if not last_read:
                    raise
                # The next page begins with this event, and reports the failure if it lasts.
                has_more = True
                break
            if entry is not None:
                entries.append(entry)
            last_read = event.id
        # The oldest event comes first, so that a payment precedes its refund.
        return EventPage(tuple(reversed(entries)), last_read if has_more else "")

    async def _list_events(self, since_ms: int, after: str) -> StripeList[StripeEvent]:
        # If Stripe's clock is behind ours, its events look older than they are.
        since_s = max(0, int(since_ms / 1_000 + min(0, self._api.clock_offset_s)))
        parameters = EventListParams(types=list(EVENT_SUBJECTS), created={"gte": since_s}, limit=PAGE_SIZE)
        if after:
            parameters["starting_after"] = after
        try:
            return await self._api.call(self._events.list_async(parameters), StripeList[StripeEvent])
        except (UnknownId, Refused):
            if not after:
                raise
            # The cursor has expired, or the key now belongs to another account.
            return await self._list_events(since_ms, "")

    async def refunds(self, payment_id: str) -> list[Report]:
        request = self._refunds.list_async({"payment_intent": payment_id, "limit": PAGE_SIZE})
        return [
            refund.report(refund.our_id("refund_id"))
            for refund in await self._newest(request, StripeList[StripeRefund])
        ]

    async def disputes(self, payment_id: str) -> list[Report]:
        request = self._disputes.list_async({"payment_intent": payment_id, "limit": PAGE_SIZE})
        return [dispute.event() for dispute in await self._newest(request, StripeList[StripeDispute])]

    async def _newest(self, request: Awaitable[StripeObject], kind: type[StripeList[_T]]) -> list[_T]:
        """The newest come first, so one page has any that the shop has not read yet."""
        try:
            return (await self._api.call(request, kind)).data
        except UnknownId:
            raise NotFound("Stripe does not know the payment, so it was made with another key") from None

    async def ledger(self, after: str = "") -> LedgerPage:
        lines, cursor = await ledger_page(self._api, after, PAGE_SIZE)
        return LedgerPage(lines, cursor, is_sandbox=not self._is_live)

    async def _probe(self, currency: str) -> None:
        health = self._api.health
        if health.page_refusal is not None:
            await self._try_page(currency)
            return
        if health.failure is not None and health.failure.cause is FailureCause.KEY_REFUSED:
            # A key can stay revoked for months. Stripe rations only reads, so this tries a write without effect first.
            with suppress(UnknownId, Refused):
                await self._api.call(self._sessions.expire_async("cs_probe"), Session)
        await self._api.call(self._events.list_async({"limit": 1}), StripeList[StripeEvent])

    async def _try_page(self, currency: str) -> None:
        health = self._api.health
        try:
            await try_page(self._api, currency)
        except Refused as error:
            # Stripe has responded, so an earlier outage is no longer the cause.
            health.failure = None
            if health.page_refusal is not None:
                health.page_refusal = pages_refused(error)
            raise pages_refused(error) from None
        health.page_refusal = None

    async def _entry(self, event: StripeEvent, order_ids: dict[str, str]) -> tuple[str, Report] | None:
        """Returns None for another program's object. `order_ids` caches the order of each payment that was read."""
        if event.livemode is not self._is_live or (subject := event.subject()) is None:
            return None
        if isinstance(subject, Session):
            if subject.payment_status != "paid" or not subject.our_id("order_id") or not subject.tag("currency"):
                return None
            return subject.our_id("order_id"), subject.payment(subject.tag("currency"), is_live=self._is_live)
        if isinstance(subject, StripeRefund) and subject.our_id("order_id") and subject.our_id("refund_id"):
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
        report = subject.event("") if isinstance(subject, StripeRefund) else subject.event(event.at_s)
        return order_ids[payment_id], report

    async def _create_refund(self, billed: BilledOrder, refund: BillRefund, units: int, *, key: str) -> Report:
        metadata = {"order_id": billed.order.order_id, "refund_id": refund.refund_id}
        parameters = RefundCreateParams(payment_intent=billed.bill.payment_id, amount=units, metadata=metadata)
        try:
            created = await self._get(
                billed, self._refunds.create_async(parameters, {"idempotency_key": key}), StripeRefund
            )
        except Refused as error:
            # The cause may be that a concurrent request has just made this very refund.
            if report := _report_of(refund, await self._refunds_of(billed)):
                return report
            refused = owed(refund, f"Stripe refused the refund: {error.message}")
            return replace(refused, obstacle=Obstacle.DISPUTE) if error.metadata["code"] in DISPUTE_CODES else refused
        return created.report(refund.refund_id)

    async def _refunds_of(self, billed: BilledOrder) -> list[StripeRefund]:
        """Returns all refunds of the order's payment, the newest first."""
        parameters = RefundListParams(payment_intent=billed.bill.payment_id, limit=PAGE_SIZE)
        refunds: list[StripeRefund] = []
        while True:
            page = await self._get(billed, self._refunds.list_async(parameters), StripeList[StripeRefund])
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


async def _as_probe(requests: Awaitable[None]) -> None:
    """Gives every failure a cause for the owner."""
    try:
        await requests
    except Unusable:
        raise
    except Unavailable as error:
        raise unreachable(error.message) from None


def _report_of(refund: BillRefund, existing: list[StripeRefund]) -> Report | None:
    ours = [candidate for candidate in existing if candidate.tag("refund_id") == refund.refund_id]
    return ours[-1].report(refund.refund_id) if ours else None
