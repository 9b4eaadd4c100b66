"""The email about an order that keeps changing. The queue's state machine makes the entries and the outbox."""

import pytest

from bookstore.shop.extensions.orchestrator.mail.message import SkippedError
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bookings import Booking, Payment, Reversal, Settlement
from bookstore.shop.rules.record.mail import MailKind
from tests.support.mail.examples import DAY_MS, DELIVERY, LINKS
from tests.support.mail.histories import COLLECTION, ID, IN_FULL, Order, expect
from utils.domain.order import Payee, Tender


def test_a_message_links_to_the_document_of_its_event() -> None:
    order = Order().then(IN_FULL).refund("emma").refund("Persuasion")
    for mail, title, number in (
        (order.mail(MailKind.RECEIPT), "Invoice INV-000001", 2),
        (order.mail(MailKind.REFUNDED, 0), "Credit note CN-000001", 3),
        (order.mail(MailKind.REFUNDED, 1), "Credit note CN-000002", 5),
    ):
        link = f"https://moor.example/invoices/{ID}/{LINKS.secret(ID)}/{number}"
        expect(mail, title)
        assert (link in mail.text.splitlines(), f'href="{link}"' in mail.html) == (True, True)
    expect(order.mail(MailKind.RECEIPT, url=""), never=("Invoice",))
    expect(Order(seller=None).then(IN_FULL).mail(MailKind.RECEIPT), never=("Invoice",))


@pytest.mark.parametrize("kind", [MailKind.RECEIPT, MailKind.SHIPPED, MailKind.READY, MailKind.REFUNDED])
def test_a_late_message_shows_no_later_refund_or_payment(kind: MailKind) -> None:
    order = Order(delivery=COLLECTION if kind is MailKind.READY else DELIVERY).then(IN_FULL).refund("emma")
    in_time = order.then("ready" if kind is MailKind.READY else "shipped").mail(kind).text
    order.refund("Persuasion").then(Payment("again", 500), Settlement(500))
    assert order.mail(kind, 0).text == in_time


def test_a_late_cancellation_shows_no_later_refund_or_payment() -> None:
    order = (
        Order().then(Payment("part", 590), events.Cancel(), events.Restocked()).repaid().then(Payment("rest", 3_000))
    )
    expect(order.mail(MailKind.LAPSED), "You had paid £5.90.", never=("refunded",))


def test_a_customer_who_paid_too_little_is_told_once_what_is_missing() -> None:
    order = Order().then(Payment("short", 3_575))
    mail = order.mail(MailKind.INSTRUCTIONS)
    assert mail.subject.startswith("Payment missing for order")
    expect(mail, "total is £35.90, and we have received £35.75, so £0.15 is missing", "transfer £0.15 by 8 July")
    with pytest.raises(SkippedError):
        order.mail(MailKind.INSTRUCTIONS, 0)


def test_instructions_have_the_current_account_or_else_the_orders_own() -> None:
    order = Order(payee=Payee("Moor & Daughter", account="12-34-56\n7654321"))
    expect(order.mail(MailKind.INSTRUCTIONS), "Moor Books Ltd IBAN GB82", never=("Daughter", "7654321"))
    mail = order.mail(MailKind.INSTRUCTIONS, prepayment=None)
    expect(mail, "Account holder Moor & Daughter Account 12-34-56, 7654321 Amount", never=("ask us", "IBAN"))


def test_a_reversed_payment_withdraws_the_receipt_and_asks_for_the_money() -> None:
    order = Order().then(IN_FULL, "shipped")
    order.now_ms += 30 * DAY_MS
    expect(
        order.then(Reversal(1)).mail(MailKind.INSTRUCTIONS),
        "corrected a mistake in our record of your payments. Any earlier receipt for this order is no longer valid.",
        "received nothing, so £35.90 is missing. Please transfer £35.90 as soon as you can",
        "Credit note CN-000001",
        never=("reserved", "will ship"),
    )
    expect(order.then(Payment("real", 3_590)).mail(MailKind.RECEIPT), "INV-000002", never=("2 July",))
    with pytest.raises(SkippedError):
        order.mail(MailKind.RECEIPT, 0)


@pytest.mark.parametrize(
    ("changes", "phrase"),
    [
        (
            (Payment("a", 3_575), Settlement(-15)),
            "£35.75 by bank transfer on 2 July 2026. We have waived the remaining £0.15",
        ),
        ((Settlement(-3_590),), "your order. We have waived the total of £35.90"),
        ((Payment("a", 3_600), Settlement(10)), "That is £0.10 more than the total. We will write"),
        ((Payment("a", 3_600), Settlement(10, repay=True)), "£0.10 more than the total. We return the difference"),
        (
            (Payment("a", 3_000), Payment("b", 590, Tender.CASH)),
            "2026. We received your payment of £5.90 in cash on 3 July",
        ),
    ],
)
def test_a_receipt_has_the_money_that_arrived(changes: tuple[Booking, ...], phrase: str) -> None:
    expect(Order().then(*changes).mail(MailKind.RECEIPT), phrase, never=("payment of £35.90",))


def test_a_repaid_surplus_leaves_the_order_as_it_is() -> None:
    mail = Order().then(Payment("a", 4_000), Settlement(410, repay=True)).repaid().mail(MailKind.REFUNDED)
    expect(mail, "You paid £4.10 too much", "does not change your order", never=("Credit note",))


def test_a_ready_order_says_what_is_still_to_pay() -> None:
    order = Order("onCollection", COLLECTION).then(Payment("deposit", 1_000), "ready")
    expect(order.mail(MailKind.READY), "£25.90 is still to pay", "until 8 July", "2 × Emma", "Collect your books at")
    order.then(Payment("rest", 2_590))
    expect(order.mail(MailKind.READY), "At that time, £25.90 was left to pay.", never=("still to pay",))
    expect(Order(delivery=COLLECTION).then(IN_FULL, "ready").mail(MailKind.READY), "nothing left to pay")


@pytest.mark.parametrize("method", ["prepayment", "onCollection"])
def test_nothing_asks_a_customer_who_has_left_to_collect(method: str) -> None:
    order, never = Order(method, COLLECTION).then(IN_FULL, "ready", "collected"), ("ready", "ollect ")
    with pytest.raises(SkippedError):
        order.mail(MailKind.READY)
    expect(order.mail(MailKind.RECEIPT), never=never)
    expect(order.then(Reversal(1)).mail(MailKind.INSTRUCTIONS), "£35.90 is missing", never=never)


def test_only_the_owner_reads_who_entered_a_telephone_order() -> None:
    order = Order(operator="Olga")
    expect(order.mail(MailKind.INSTRUCTIONS), "Thank you for your telephone order.", never=("Olga", "test"))
    expect(order.mail(MailKind.NEW_ORDER), "Olga entered this telephone order.")
    expect(Order(operator="Olga", is_practice=True).mail(MailKind.INSTRUCTIONS), "This order is only a test")
