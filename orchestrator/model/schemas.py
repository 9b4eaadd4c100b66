"""Parses a checkout request, and defines an order's stages before it is enqueued: requested, priced and accepted.

Customers type and paste text in many forms, so `parse_checkout` normalizes each field (utils/domain/spelling.py) before
validating it. The parser refuses a body only if it is malformed, for example if a field has the wrong type. A missing
text field becomes an empty string, which the verification services judge later.
"""

import re
import time
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from orchestrator.model.problems import RequestInvalid
from utils.clocks.vector_clock import VectorClock
from utils.domain import spelling
from utils.domain.delivery import Delivery
from utils.domain.order import (
    ITEMS_MAX,
    QUANTITY_MAX,
    TEXT_LENGTH_MAX,
    TITLE_LENGTH_MAX,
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

_NUMBER_LENGTH_MAX: Final = 64
_PREFERENCES_MAX: Final = 20
_CENTS_MAX: Final = 2**63 - 1

# Maps each accepted spelling, normalized by `spelling.key`, to its canonical value.
_SHIPPING_METHODS: Final = {
    "": "Standard", "standard": "Standard", "express": "Express", "nextday": "Next-Day", "overnight": "Next-Day",
}  # fmt: skip
_PAYMENT_METHODS: Final = {
    "": "card", "card": "card", "creditcard": "card", "debitcard": "card", "banktransfer": "bankTransfer",
}  # fmt: skip

_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")
# Multi-line text may contain tabs and line breaks.
_CONTROL_IN_LINES: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")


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
    # Empty for a bank transfer.
    card: PaymentCard
    # Empty for a card payment.
    bank_account: BankAccount
    terms_accepted: bool
    # The total that the customer saw, or None if the client did not send it.
    shown_total_cents: int | None
    shipping_method: str
    discount_code: str
    device_language: str
    delivery: Delivery


class PricedCheckout(msgspec.Struct, frozen=True):
    """A request with the prices of its items."""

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

    def accepted(
        self, instrument: PaymentInstrument, suggested_books: tuple[Book, ...], risk_score: int, clock: VectorClock
    ) -> QueuedOrder:
        """Returns the order to enqueue, including the results of its verification."""
        assert not self.unknown_titles, "verification passed an order for a book that is not for sale"
        assert self.items, "verification passed an order without items"
        return QueuedOrder(
            order_id=self.order_id,
            items=self.items,
            shipping_cents=self.shipping_cents,
            amount_cents=self.amount_cents,
            instrument=instrument,
            suggested_books=suggested_books,
            risk_score=risk_score,
            discount_code=self.request.discount_code,
            clock=clock.entries,
            accepted_at_ms=time.time_ns() // 1_000_000,
            customer_hash=self.customer_hash,
        )


class _Object:
    """A JSON object in the request body. Each method reads one member and raises RequestInvalid if it is invalid.

    An array is represented as an object with the members "0", "1" and so on.
    """

    def __init__(self, members: Mapping[str, Any], path: str = "") -> None:
        self.members = members
        self._path = path

    def object(self, name: str) -> "_Object":
        return _Object(self._member(name, dict, "an object", {}), f"{self._path}/{name}")

    def array(self, name: str, length_max: int) -> "_Object":
        elements = self._member(name, list, "an array", [])
        if len(elements) > length_max:
            raise self.invalid(name, f"should have at most {length_max} elements")
        return _Object({str(number): element for number, element in enumerate(elements)}, f"{self._path}/{name}")

    def line(
        self, name: str, normalize: Callable[[str], str] = spelling.line, *, length_max: int = TEXT_LENGTH_MAX
    ) -> str:
        text = normalize(self._member(name, str, "text", ""))
        if len(text) > length_max:
            raise self.invalid(name, f"should have at most {length_max} characters")
        if _CONTROL.search(text):
            raise self.invalid(name, "should be one line, without control characters")
        return text

    def lines(self, name: str) -> str:
        text: str = self._member(name, str, "text", "")
        if len(text) > TEXT_LENGTH_MAX:
            raise self.invalid(name, f"should have at most {TEXT_LENGTH_MAX} characters")
        if _CONTROL_IN_LINES.search(text):
            raise self.invalid(name, "should not contain control characters")
        return text

    def choice(self, name: str, choices: Mapping[str, str]) -> str:
        written = self.members.get(name, "")
        if isinstance(written, str) and (value := choices.get(spelling.key(written))) is not None:
            return value
        raise self.invalid(name, f"should be one of: {', '.join(dict.fromkeys(choices.values()))}")

    def whole_number(self, name: str, least: int, most: int) -> int:
        """Reads an integer. A number such as 1.0 is accepted, because JSON Schema counts it as an integer."""
        number: Any = self.members.get(name)
        is_whole = isinstance(number, int | float) and not isinstance(number, bool) and number == int(number)
        if not is_whole or not least <= number <= most:
            raise self.invalid(name, f"should be a whole number from {least} to {most}")
        return int(number)

    def flag(self, name: str, *, default: bool = False) -> bool:
        return bool(self._member(name, bool, "true or false", default))

    def invalid(self, name: str, what: str) -> RequestInvalid:
        return field_invalid(f"{self._path}/{name}", what)

    def _member(self, name: str, kind: type, what: str, default: Any) -> Any:
        value = self.members.get(name, default)
        if not isinstance(value, kind):
            raise self.invalid(name, f"should be {what}")
        return value


def field_invalid(path: str, what: str) -> RequestInvalid:
    """Builds the error for the field at a JSON pointer. The message never quotes the value, which may be card data."""
    message = f"{path[1:].replace('/', '.')} {what}"
    return RequestInvalid(message, reasons=(Reason("field_invalid", message, path),))


def parse_checkout(body: Mapping[str, Any]) -> CheckoutRequest:
    """Parses a body from `decode_object`. Raises RequestInvalid, whose reason names the field."""
    checkout = _Object(body)
    _check_unused(checkout)
    user, address, card = (checkout.object(name) for name in ("user", "billingAddress", "creditCard"))
    customer = Customer(user.line("name"), user.line("contact", _contact))
    billing_address = Address(
        street=address.line("street"),
        city=address.line("city"),
        state=address.line("state"),
        zip=address.line("zip", spelling.code),
        country=address.line("country"),
    )
    payment_card = PaymentCard(
        *(card.line(name, spelling.code, length_max=_NUMBER_LENGTH_MAX) for name in ("number", "expirationDate", "cvv"))
    )
    iban = checkout.object("bankAccount").line("iban", _iban, length_max=_NUMBER_LENGTH_MAX)
    payment_method = PaymentMethod(checkout.choice("paymentMethod", _PAYMENT_METHODS))
    by_card = payment_method is PaymentMethod.CARD
    shipping_method = checkout.choice("shippingMethod", _SHIPPING_METHODS)
    return CheckoutRequest(
        customer=customer,
        billing_address=billing_address,
        items=_items(checkout.array("items", ITEMS_MAX)),
        payment_method=payment_method,
        card=payment_card if by_card else PaymentCard("", "", ""),
        bank_account=BankAccount("" if by_card else iban),
        terms_accepted=checkout.flag("termsAndConditionsAccepted", default=checkout.flag("termsAccepted")),
        shown_total_cents=(
            None if body.get("shownTotalCents") is None else checkout.whole_number("shownTotalCents", 0, _CENTS_MAX)
        ),
        shipping_method=shipping_method,
        discount_code=checkout.line("discountCode"),
        device_language=checkout.line("deviceLanguage"),
        delivery=Delivery(
            customer=customer,
            address=billing_address,
            shipping_method=shipping_method,
            gift_wrapping=checkout.flag("giftWrapping"),
            gift_message=checkout.lines("giftMessage"),
            comment=checkout.lines("userComment"),
        ),
    )


def _items(items: _Object) -> tuple[RequestedItem, ...]:
    return tuple(_item(items.object(number)) for number in items.members)


def _item(item: _Object) -> RequestedItem:
    book_id = item.line("bookId", length_max=TITLE_LENGTH_MAX)
    name = "" if book_id else item.line("name", length_max=TITLE_LENGTH_MAX)
    if not (book_id or name):
        raise item.invalid("name", "should not be empty unless bookId is given")
    return RequestedItem(name, item.whole_number("quantity", 1, QUANTITY_MAX), book_id)


def _check_unused(checkout: _Object) -> None:
    """Validates the fields that the API defines but the shop does not use."""
    preferences = checkout.array("notificationPreferences", _PREFERENCES_MAX)
    device, browser = checkout.object("device"), checkout.object("browser")
    for part, names in (
        (preferences, preferences.members),
        (device, ("type", "model", "os")),
        (browser, ("name", "version")),
        (checkout, ("appVersion", "screenResolution", "referrer")),
    ):
        for name in names:
            part.line(name)


def _contact(text: str) -> str:
    """Extracts the address from a pasted link or recipient list, such as `mailto:...` or `Ada <...>,`."""
    address = re.fullmatch(r"(?:(?:mailto|tel):|[^<>]*<)?([^<>]*)>?[.,;]?", spelling.code(text), re.IGNORECASE)
    return address[1].strip() if address else text


def _iban(text: str) -> str:
    """Strips the label that is often pasted with the number: `IBAN: EE38 2200 ...`."""
    return re.sub(r"\AIBAN[:\s]*", "", spelling.code(text), flags=re.IGNORECASE)
