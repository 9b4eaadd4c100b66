"""Takes two invented orders through a Stripe sandbox, with the shop's own provider and rules for bills."""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from msgspec.structs import replace

from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import BilledOrder
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.rules.billing import bill_events, bill_rules
from bookstore.shop.rules.billing.bill_events import BillEvent, Received, Refund, RefundReported, Report
from bookstore.shop.rules.record.bill import BillRefund, BillState, RefundState
from utils.domain.money import decimals
from utils.domain.order import BillTerms, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.text.money_text import display_amount, parse_amount

POLL_S: Final = 2.0
# How long Stripe may take for anything but the payment, which can wait until its page expires.
WAIT_S: Final = 60.0
_LIFETIME_MS: Final = 35 * 60_000
_RETURN_URL: Final = "https://dashboard.stripe.com/test/payments"
_INSTRUCTIONS: Final = """
Open this page and pay {amount}:

    {url}

Use any name, any future expiry date and any three digits as the CVC, with one of these test cards:

    4000 0000 0000 0002   is declined, and you can try again
    4000 0027 6000 3184   asks for 3-D Secure, then succeeds
    4242 4242 4242 4242   succeeds

Waiting for the payment. Ctrl+C stops the check.
"""


_T = TypeVar("_T")


class CheckFailedError(Exception):
    """Stripe did not behave as the shop expects."""


def amount_to_pay(text: str | None, currency: str) -> int:
    """Raises ValueError. The check refunds one whole unit of the currency first, and then the rest."""
    amount_cents = parse_amount(text or ("20" if decimals(currency) else "2000"), currency)
    if amount_cents <= 10 ** decimals(currency):
        raise ValueError("the amount must be more than 1, so that it can be refunded in two parts")
    return amount_cents


async def run(config: StripeConfig, amount_cents: int, currency: str, say: Callable[[str], None]) -> None:
    """Raises CheckFailedError or ServiceError at the first failure."""
    assert not config.is_live
    provider = StripeProvider(config)
    try:
        await provider.check(amount_cents, currency)
        say("ok: Stripe accepts the key")
        await provider.check(amount_cents, currency, with_page=True)
        say("ok: Stripe opens and expires the test page of the go-live check")
        abandoned, paid = (_Trial(provider, number, amount_cents, currency, say) for number in ("test-1", "test-2"))
        await abandoned.open()
        await abandoned.expire()
        await paid.open()
        await paid.pay()
        await paid.refund("a partial refund", Refund("part", amount_cents=10 ** decimals(currency)))
        await paid.refund("a refund of the whole rest", Refund())
        await paid.list_refunds_and_disputes()
        await paid.find_events()
    finally:
        await provider.disconnect()


class _Trial:
    """One order. This class stands in for the queue, which keeps the bill, and for the executors."""

    def __init__(
        self, provider: StripeProvider, number: str, amount_cents: int, currency: str, say: Callable[[str], None]
    ) -> None:
        self._provider, self._say = provider, say
        now_ms = int(time.time() * 1_000)
        order = QueuedOrder(
            secrets.token_hex(16),
            (PricedItem("Test book", 1, amount_cents),),
            shipping_cents=0,
            amount_cents=amount_cents,
            instrument=PaymentInstrument(PaymentMethod.STRIPE, "", ""),
            accepted_at_ms=now_ms,
            currency=currency,
            terms=BillTerms(now_ms + _LIFETIME_MS, shop_name="Bookstore payment check", return_url=_RETURN_URL),
        )
        self._billed = BilledOrder(order, number, bill_rules.new_bill(order))

    async def open(self) -> None:
        self._apply(await self._provider.create_page(self._billed))
        event = await self._provider.read(self._billed)
        self._expect(event is None, "a new payment page is open and unpaid", event)

    async def expire(self) -> None:
        for claim in ("an unpaid page can be expired", "it can be expired again"):
            event = await self._provider.close(self._billed)
            self._expect(isinstance(event, bill_events.Expired), claim, event)

    async def pay(self) -> None:
        bill = self._billed.bill
        amount = display_amount(bill.amount_cents, self._billed.order.currency)
        self._say(_INSTRUCTIONS.format(amount=amount, url=bill.url))
        event = await _poll(lambda: self._provider.read(self._billed), _LIFETIME_MS / 1_000 + WAIT_S)
        self._apply(event)
        self._expect(self._billed.bill.state is BillState.PAID, f"{amount} is paid", event)
        again = await self._provider.close(self._billed)
        self._expect(again == event, "a paid page cannot be expired", again)

    async def refund(self, name: str, request: Refund) -> None:
        self._apply(request)
        requested = self._last_refund
        self._apply(await self._provider.refund(self._billed, requested))
        if self._last_refund.state is RefundState.PENDING:
            self._apply(await _poll(lambda: self._provider.read_refund(self._billed, self._last_refund), WAIT_S))
        made = self._last_refund
        amount = display_amount(made.amount_cents, self._billed.order.currency)
        self._expect(made.state is RefundState.SUCCEEDED, f"{name} returns {amount}", made.detail or made.state.value)
        expected = RefundReported(made.state, made.refund_id, made.provider_id, made.amount_cents)
        again = await self._provider.refund(self._billed, requested)
        self._expect(again == expected, "repeating it refunds nothing more", again)
        read = await self._provider.read_refund(self._billed, replace(made, state=RefundState.PENDING))
        self._expect(read == expected, "its state can be read", read)

    async def list_refunds_and_disputes(self) -> None:
        """No card order ships unless both requests succeed."""
        bill = self._billed.bill
        expected = {RefundReported(r.state, r.refund_id, r.provider_id, r.amount_cents) for r in bill.refunds}
        refunds = await self._provider.refunds(bill.payment_id)
        self._expect(set(refunds) == expected, "the payment's refunds can be listed", refunds)
        disputes = await self._provider.disputes(bill.payment_id)
        self._expect(not disputes, "its disputes can be listed, and it has none", disputes)

    async def find_events(self) -> None:
        order, bill = self._billed.order, self._billed.bill
        missing: set[Report] = {
            RefundReported(r.state, r.refund_id, r.provider_id, r.amount_cents, payment_id=bill.payment_id)
            for r in bill.refunds
        }
        missing.add(Received(bill.amount_cents, bill.session_id, bill.payment_id))
        cursor = ""

        async def has_all() -> bool:
            nonlocal cursor
            page = await self._provider.events(order.accepted_at_ms - 60_000, cursor)
            missing.difference_update(event for order_id, event in page.entries if order_id == order.order_id)
            cursor = page.next
            return not missing

        claim = "Stripe's events list the payment and both refunds"
        self._expect(bool(await _poll(has_all, WAIT_S)), claim, f"a list without {missing}")

    @property
    def _last_refund(self) -> BillRefund:
        return self._billed.bill.refunds[-1]

    def _apply(self, event: BillEvent | None) -> None:
        if event is not None:
            bill = bill_rules.apply(self._billed.order, self._billed.bill, event, int(time.time() * 1_000))
            self._billed = replace(self._billed, bill=bill)

    def _expect(self, holds: bool, claim: str, found: object) -> None:
        if not holds:
            raise CheckFailedError(f"expected that {claim}, but got: {found or 'no change'}")
        self._say(f"ok: {claim}")


async def _poll(read: Callable[[], Awaitable[_T]], timeout_s: float) -> _T:
    """Returns the first true result, or the last result after the timeout."""
    deadline = time.monotonic() + timeout_s
    while not (result := await read()) and time.monotonic() < deadline:  # noqa: ASYNC110 - Stripe can only be polled
        await asyncio.sleep(POLL_S)
    return result
