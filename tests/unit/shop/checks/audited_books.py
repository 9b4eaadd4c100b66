"""The queue and the payment service that an audit compares, in one process."""

from typing import Any

from msgspec.structs import replace

from bookstore.shop.checks.audit import audit
from bookstore.shop.connection import Shop
from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.payment.provider import BilledOrder
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.rules.accounts.audit import Rule
from bookstore.shop.rules.billing.bill_events import BillEvent
from bookstore.shop.rules.billing.bill_rules import new_bill
from payment.payments import CardPayment, CardPaymentState, Charge
from tests.support.order_queue import words
from tests.support.order_queue.harness import Harness
from tests.support.payment.local_payment import LocalPayment, Stub
from utils.domain.charge_audit import ChargeRule
from utils.domain.order import QueuedOrder
from utils.two_phase_commit.messages import Attempt, Transaction
from utils.two_phase_commit.watermark import Watermark


class Books:
    """Writes each service's side of an order separately, so that a test can make them differ."""

    def __init__(self, shop: Shop) -> None:
        async def create() -> LocalPayment:
            return LocalPayment()

        self.shop, self.queue, self.payment = shop, Harness(), shop.run(create)
        replica = ShopReplica(*self.queue.shared, archive=None)
        shop.archive = shop.fulfilment = Stub(ShopArchiveServicer(replica), FulfilmentServicer(replica))
        shop.payments, shop.provider = Stub(self.payment.servicer), Stub(ProviderServicer(None))
        self.stripe: StripeProvider | None = None

    def approve(self, number: int) -> None:
        self.queue.commit(words.enqueue(number), words.complete(words.approved(number)))

    def capture(self, number: int, amount_cents: int = 1_749, refund_code: str = "") -> None:
        state = CardPaymentState.REFUNDED if refund_code else CardPaymentState.CAPTURED
        charge = Charge(amount_cents, words.order(number).instrument)
        self.payment.payments.put(CardPayment(attempt(number), state, charge, f"CODE-{number}", refund_code))

    def hold(self, number: int) -> None:
        order = words.order(number)
        transaction = Transaction(attempt(number), 1, order.items, order.amount_cents, order.instrument)
        self.shop.run(self.payment.participant.prepare, [transaction], Watermark())

    def open_page(self, order: QueuedOrder) -> Any:
        return self.shop.run(self.stripe.open, BilledOrder(order, "001-041", new_bill(order)))

    def bill(self, number: int) -> Any:
        """Places an order for £29.99, and returns its payment page."""
        order, page = words.billed(number), self.open_page(words.billed(number))
        self.queue.commit(replace(words.enqueue(number), order=order), words.complete(words.approved(number)))
        self.happens(number, page)
        return page

    def happens(self, number: int, event: BillEvent) -> None:
        self.queue.commit(words.on_bill(words.order_id(number), event, 1))

    def found(self) -> list[tuple[int, Rule | ChargeRule]]:
        return [(words.number_of(it.order_id), it.rule) for it in audit(self.shop).mismatches]


def attempt(number: int) -> Attempt:
    return Attempt(words.order_id(number), 1, 1)
