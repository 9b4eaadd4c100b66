"""An order's stages before it is enqueued: requested, priced and accepted. schemas.py parses the request."""

import time
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from utils.clocks.vector_clock import VectorClock
from utils.domain import spelling
from utils.domain.amounts import AmountLine, HasAmounts
from utils.domain.delivery import Delivery, DeliveryOption
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import (
    BASKET_ONLY,
    Address,
    BankAccount,
    Book,
    Customer,
    OrderItem,
    PaymentCard,
    PaymentInstrument,
    PaymentMethod,
    PricedItem,
    QueuedOrder,
    Reason,
)

# Maps each accepted spelling, normalized by `spelling.key`, to its method.
_PAYMENT_METHODS: Final = {
    **dict.fromkeys(("", "creditcard", "debitcard"), PaymentMethod.CARD),
    **{spelling.key(method): method for method in PaymentMethod},
}


class RequestedItem(msgspec.Struct, frozen=True):
    """Exactly one of `name` and `book_id` is set."""

    name: str
    quantity: int
    book_id: str = ""


class CheckoutRequest(msgspec.Struct, frozen=True):
    """An order as the customer submitted it."""

    customer: Customer
    billing_address: Address
    items: tuple[RequestedItem, ...]
    payment_method: PaymentMethod
    # Empty unless the method is the simulated card.
    card: PaymentCard
    # Empty unless the method is the simulated bank transfer.
    bank_account: BankAccount
    terms_accepted: bool
    # The total that the customer saw, or None if the client did not send it.
    shown_total_cents: int | None
    shipping_method: str
    delivery: Delivery
    # The currency that the customer saw, or empty.
    shown_currency: str = ""
    # The option that `shipping_method` names for this destination.
    option: DeliveryOption = DeliveryOption("Standard")
    # The ISO 3166 code of the parcel's destination. Empty for collection, and in a shop without settings.
    country: str = ""
    # True if a program, such as the lab, says that it has placed the order. Never true with a real payment method.
    is_simulated_customer: bool = False

    @property
    def is_real(self) -> bool:
        """Whether this is a live shop's order. Only a shop that is known not to be live accepts a simulated payment."""
        return not self.payment_method.is_simulated

    @property
    def discount_code(self) -> str:
        return self.delivery.discount_code


class PricedCheckout(msgspec.Struct, HasAmounts, frozen=True):
    order_id: str
    request: CheckoutRequest
    # Lists each requested book once. An item's `title` is the book's key, or one of `unknown_titles`.
    requested: tuple[OrderItem, ...]
    items: tuple[PricedItem, ...]
    # The requested titles that are not for sale. If there are any, the item check (event A) rejects the order.
    unknown_titles: tuple[str, ...]
    shipping_cents: int
    amount_cents: int
    customer_hash: str
    currency: str = CURRENCY_CODE
    tax_cents: int = 0
    tax_percent: str = ""
    notify: bool = False
    adjustments: tuple[AmountLine, ...] = ()
    from_lab: bool = False

    def accepted(
        self,
        instrument: PaymentInstrument,
        suggested_books: tuple[Book, ...],
        risk_score: int,
        clock: VectorClock,
        review_reasons: tuple[Reason, ...] = (),
    ) -> QueuedOrder:
        """Returns the order to enqueue, including the results of its verification."""
        assert not self.unknown_titles, "verification passed an order for a book that is not for sale"
        assert self.items, "verification passed an order without items"
        return QueuedOrder(
            order_id=self.order_id,
            items=self.items,
            instrument=instrument,
            suggested_books=suggested_books,
            risk_score=risk_score,
            discount_code=self.request.discount_code,
            clock=(clock.entries | BASKET_ONLY) if self.request.is_real else clock.entries,
            accepted_at_ms=time.time_ns() // 1_000_000,
            customer_hash=self.customer_hash,
            currency=self.currency,
            notify=self.notify,
            review_reasons=review_reasons,
            from_lab=self.from_lab,
            **self.amounts.order_fields(),
        )


def payment_method_of(body: Mapping[str, Any]) -> PaymentMethod | None:
    """Returns None if the body names an unknown method."""
    written = body.get("paymentMethod", "")
    return _PAYMENT_METHODS.get(spelling.key(written)) if isinstance(written, str) else None
