"""The parts of an order, shared by all services.

The parts are immutable msgspec structs, because they are stored in logs and on disk. Protobuf messages are only for
RPCs.
"""

import enum
import re
from typing import Final

import msgspec

from utils.domain.amounts import AmountLine, HasAmounts
from utils.domain.money import CURRENCY_CODE
from utils.domain.personal import Personal

ORDER_ID: Final = re.compile(r"[0-9a-f]{32}")

# These limits apply to each order. Exceeding a limit causes an error (INVALID_ARGUMENT or 400), not a rejection.
ITEMS_MAX: Final = 100
QUANTITY_MAX: Final = 10_000
TITLE_LENGTH_MAX: Final = 200
LABEL_LENGTH_MAX: Final = 400
# An item's SKU and its shelf location each have at most this many characters.
ATTRIBUTE_LENGTH_MAX: Final = 100
TEXT_LENGTH_MAX: Final = 500
# The maximum number of reasons for one rejection.
REASONS_MAX: Final = 50
REASON_CODE_LENGTH_MAX: Final = 100


class PaymentMethod(enum.StrEnum):
    CARD = "card"
    BANK_TRANSFER = "bankTransfer"
    STRIPE = "stripe"
    PREPAYMENT = "prepayment"
    ON_COLLECTION = "onCollection"

    @property
    def is_simulated(self) -> bool:
        """A simulated method is charged within two-phase commit. An order with any other method gets a bill."""
        return self in (PaymentMethod.CARD, PaymentMethod.BANK_TRANSFER)

    @property
    def is_hosted(self) -> bool:
        """Whether the customer pays on the provider's page."""
        return self is PaymentMethod.STRIPE


class Tender(enum.StrEnum):
    """How money reached the owner. It can differ from the method that the customer chose."""

    CASH = "cash"
    # The shop's own card terminal, to which the bookstore has no connection.
    TERMINAL = "terminal"
    # The accounts count all bank transfers under the name of their payment method.
    TRANSFER = "prepayment"


class OrderItem(msgspec.Struct, frozen=True, omit_defaults=True):
    """An item of an order. `title` holds the book's key, or the customer's input if the shop has no such book."""

    title: str
    quantity: int
    # See `PricedItem.label`.
    label: str = ""

    @property
    def display_title(self) -> str:
        return self.label or self.title


class PricedItem(msgspec.Struct, frozen=True, omit_defaults=True):
    """An item as it was sold, unaffected by later edits to the book.

    Participants use `book_key` to reserve stock. Use `display_title` in text for people.
    """

    book_key: str = msgspec.field(name="title")
    quantity: int
    unit_price_cents: int
    # The book's title, plus its format and condition if known. Empty if the label would equal the book's key.
    label: str = ""
    sku: str = ""
    # The shelf location is printed on packing slips. It must never appear in the REST API or in email.
    location: str = ""

    @property
    def display_title(self) -> str:
        return self.label or self.book_key


class Confidential(msgspec.Struct, frozen=True):
    """Customer data, which must never be logged. The repr hides the fields."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}(...)"


class Customer(Confidential, frozen=True):
    name: str
    contact: str


class Address(Confidential, frozen=True):
    street: str
    city: str
    state: str
    zip: str
    country: str
    # A flat, a building or a company.
    street2: str = ""


class PaymentCard(Confidential, frozen=True):
    """Card details must never be stored."""

    number: str
    expiration_date: str
    cvv: str


class BankAccount(Confidential, frozen=True):
    """Bank account details must never be stored."""

    iban: str


# The published test card numbers are given these special brands, which the simulated gateway always approves or always
# declines. A brand is needed because the payment service never sees card numbers.
BRAND_TEST_APPROVED: Final = "test-approved"
BRAND_TEST_DECLINED: Final = "test-declined"
# Payment providers publish these test card numbers. None of them belongs to a real card.
TEST_CARDS: Final = {
    "4111111111111111": BRAND_TEST_APPROVED,
    "4242424242424242": BRAND_TEST_APPROVED,
    "5555555555554444": BRAND_TEST_APPROVED,
    "378282246310005": BRAND_TEST_APPROVED,
    "6200000000000005": BRAND_TEST_APPROVED,
    "4000000000000002": BRAND_TEST_DECLINED,
}


class PaymentInstrument(msgspec.Struct, frozen=True, gc=False):
    """The only details of a card or bank account that are kept after verification."""

    method: PaymentMethod
    brand: str
    last_four: str


class Book(msgspec.Struct, frozen=True):
    book_id: str
    title: str
    author: str


class Reason(msgspec.Struct, frozen=True):
    """Why an order was rejected. `message` is for the customer. `field` is a JSON pointer (RFC 6901) or empty.

    The message may quote the request, because reasons.py decides what is stored. The code and the field must not.
    """

    code: str
    message: str
    field: str = ""


class UnpaidLimits(msgspec.Struct, frozen=True):
    """How many copies may be ordered and not yet paid. Without limits, anybody could empty the shop for free."""

    per_contact: int = 50
    per_client_address: int = 100
    in_total: int = 1_000


class Seller(msgspec.Struct, frozen=True, omit_defaults=True):
    """The settings that an order's invoices show, beside the shop's name. Later settings must not change them."""

    address: str = ""
    email: str = ""
    tax_number: str = ""
    locale: str = ""
    time_zone: str = ""
    # The ISO 639 code of the language in which the invoices are issued. Empty for English.
    language: str = ""
    # See `Tax.note`.
    note: str = ""


class Payee(msgspec.Struct, frozen=True, omit_defaults=True):
    """The shop's bank account. See `settings.Prepayment`."""

    account_holder: str = ""
    iban: str = ""
    bic: str = ""
    account: str = ""


# The country of an order that is handed over in the shop.
IN_SHOP: Final = "shop"


class BillTerms(msgspec.Struct, frozen=True, omit_defaults=True):
    """The conditions under which an order with a real payment method was accepted."""

    due_at_ms: int = 0
    # A keyed hash of the client's network address, 32 hexadecimal digits.
    client_hash: Personal[str] = ""
    # The provider's page shows the shop's name, and afterwards sends the customer to `return_url`.
    shop_name: str = ""
    return_url: str = ""
    # None if an earlier version accepted the order, which then gets no invoice.
    seller: Seller | None = None
    # What decided the tax rate: an ISO 3166 code, or IN_SHOP. Empty if it is unknown.
    country: str = ""
    # Who entered the order at the counter or on the telephone. Empty for an online order.
    operator: str = ""
    # Set for a sale at the counter, which is paid and collected as soon as it is approved.
    tender: Tender | None = None
    # True if the owner entered the order while the shop was not live. Its money counts as simulated.
    is_practice: bool = False
    # The shop's account when a transfer was ordered. Read it with `bill_terms.payee_of`.
    payee: Payee | None = None
    # Fixes every rule that prints the order's invoices and credit notes (docs/reference/formats.md).
    edition: int = 0

    @property
    def needs_ledger(self) -> bool:
        """Whether the terms have a field that versions without a ledger do not know."""
        return bool(self.seller or self.country or self.operator or self.tender or self.is_practice)


# This entry in an order's clock marks suggestions that depend only on the basket. Those of earlier releases may
# reveal the contact's purchases. Every release stores the entry and ignores it, because a count of zero is no event.
BASKET_ONLY: Final = {"basket-only": 0}


class QueuedOrder(msgspec.Struct, HasAmounts, frozen=True, gc=False):
    """An accepted order, which is executed exactly as it was priced and verified."""

    order_id: str
    items: tuple[PricedItem, ...]
    shipping_cents: int
    amount_cents: int
    instrument: PaymentInstrument
    suggested_books: tuple[Book, ...] = ()
    risk_score: int = 0
    # The queue encrypts it, and `EraseAll` erases it. Release 1.1 stored the code only in `Delivery`.
    discount_code: str = ""
    clock: dict[str, int] = {}
    accepted_at_ms: int = 0
    customer_hash: Personal[str] = ""
    currency: str = CURRENCY_CODE
    tax_cents: int = 0
    tax_percent: str = ""
    # True if email was switched on when the order was placed. No email is ever sent about any other order.
    notify: bool = False
    # Set if, and only if, the payment method is a real one.
    terms: BillTerms | None = None
    # Set if fraud detection passed the order but wants the owner to review it. Customers must never see these reasons.
    review_reasons: Personal[tuple[Reason, ...]] = ()
    adjustments: tuple[AmountLine, ...] = ()
    # None if an earlier version accepted or stored the order, so read it with `lab_orders.is_lab_order`.
    from_lab: bool | None = None

    @property
    def quantity(self) -> int:
        """The total number of copies ordered. The queue uses it as the order's priority."""
        return sum(item.quantity for item in self.items)

    @property
    def has_basket_only_suggestions(self) -> bool:
        return BASKET_ONLY.items() <= self.clock.items()
