"""A shop, a customer and their orders, for the tests of email."""

from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.mail.message import Composer
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.rules.billing import bill_events, bill_rules
from bookstore.shop.rules.record.mail import Mail, MailKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.mail_server import ReceivedMail
from utils.api.smtp_url import parse_smtp_url
from utils.domain.delivery import Delivery
from utils.domain.order import Address, BillTerms, Customer, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.domain.order_result import OrderState
from utils.settings.schema import Prepayment, ShopSettings, Texts
from utils.storage.sealing import Sealer

ORDER_ID = "0123456789abcdef" * 2
SEALER = Sealer(["a key for the tests of email"])
LINKS = OrderLinks("a key for the tests of links")
# 30 June 2026, 23:30 UTC, which is already 1 July in London.
ORDERED_AT_MS = 1_782_862_200_000
DAY_MS = 86_400_000

SHOP = ShopSettings(
    name="Moor Books",
    email="shop@moor.example",
    phone="01947 000000",
    address="2 Fell Road\nKendal LA9 4AA",
    url="https://moor.example",
    currency="GBP",
    locale="en-GB",
    time_zone="Europe/London",
    texts=Texts(terms="We ship within a week.", returns="Return a book within 30 days.\n\nWe pay the postage."),
    prepayment=Prepayment("Moor Books Ltd", "GB82WEST12345698765432"),
)
DELIVERY = Delivery(
    Customer("Ann Reader", "ann@example.org"),
    Address("5 Elm Street", "Austin", "TX", "78701", "US"),
    "Standard",
    recipient="Bob Reader",
    billing_address=Address("1 High Street", "York", "", "YO1 7HH", "GB"),
)


def order_of(method: PaymentMethod, order_id: str = ORDER_ID, currency: str = "GBP") -> QueuedOrder:
    return QueuedOrder(
        order_id,
        (PricedItem("emma", 2, 1_250, "Emma (paperback)", location="Shelf 9"), PricedItem("Persuasion", 1, 800)),
        shipping_cents=290,
        amount_cents=3_590,
        instrument=PaymentInstrument(method, "", ""),
        accepted_at_ms=ORDERED_AT_MS,
        currency=currency,
        tax_cents=235,
        tax_percent="7",
        notify=True,
        terms=None if method.is_simulated else BillTerms(ORDERED_AT_MS + 7 * DAY_MS),
    )


def record_of(
    method: PaymentMethod, *events: bill_events.BillEvent, delivery: Delivery = DELIVERY, currency: str = "GBP"
) -> ShopRecord:
    """Returns the approved order 001-041, after the events have happened to its bill."""
    order = order_of(method, currency=currency)
    bill = None if method.is_simulated else bill_rules.new_bill(order)
    for event in events:
        bill = bill_rules.apply(order, bill, event, ORDERED_AT_MS + DAY_MS)
    sealed = SEALER.seal(delivery.encoded(), ORDER_ID)
    return ShopRecord(ORDER_ID, OrderState.APPROVED, 104, b"", order=order, bill=bill, delivery=sealed)


def mail_about(
    record: ShopRecord,
    kind: MailKind,
    shop: ShopSettings = SHOP,
    smtp_url: str = "smtp://localhost",
    back_office_url: str = "",
) -> ReceivedMail:
    """Adds a message to the outbox, and returns it as its recipient would get it."""
    refund_id = record.bill.refunds[-1].refund_id if kind is MailKind.REFUNDED and record.bill else ""
    withdrawal = len(record.withdrawals) if kind is MailKind.WITHDRAWAL else 0
    record = replace(record, mails=(*record.mails, Mail(kind, refund_id=refund_id, withdrawal=withdrawal)))
    return mail_at(record, len(record.mails) - 1, shop, smtp_url, back_office_url)


def mail_at(
    record: ShopRecord,
    number: int,
    shop: ShopSettings = SHOP,
    smtp_url: str = "smtp://localhost",
    back_office_url: str = "",
) -> ReceivedMail:
    message = Composer(parse_smtp_url(smtp_url), SEALER, back_office_url, LINKS).compose(record, number, shop)
    return ReceivedMail(message.sender, (message.recipient,), message.content)
