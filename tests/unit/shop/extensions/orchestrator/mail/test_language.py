"""Customers' email follows the shop's language, and the owner's stays English."""

import html
import re
from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bookings import Payment, Reversal, Settlement
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.mail import Mail, MailKind, MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.mail.examples import DAY_MS, DELIVERY, SHOP, mail_about, record_of
from tests.support.mail.histories import (
    CARD,
    IN_FULL,
    ONE_EMMA,
    OPENED,
    PAID,
    SENT,
    STATEMENT,
    STRIPE,
    Order,
    expect,
    reported,
)
from tests.support.mail_server import ReceivedMail
from tests.support.pseudo_locale import pseudo, pseudo_locale, untranslated
from utils.domain.order import Tender
from utils.settings.schema import Prepayment, Texts

COLLECTION = replace(DELIVERY, collect=True, shipping_method="")
# What the examples' shop, books and customer are called, and the German names of months and countries.
DATA = (
    "Moor Books Ltd Fell Road Kendal Emma Persuasion Ann Bob Reader Elm Street Austin TX High York "
    "WEST Juli August Vereinigte Staaten Vereinigtes UTC INV CN TEST"
)


@pytest.fixture(scope="module")
def locale() -> Iterator[str]:
    with pseudo_locale() as locale:
        yield locale


def late(order: Order) -> Order:
    order.now_ms += 30 * DAY_MS
    return order


def records() -> Iterator[tuple[MailKind, ShopRecord]]:
    """Yields orders that lead through the branches of the customers' templates."""
    part, stripe, statement = Payment("part", 590), record_of(STRIPE, *PAID), replace(STATEMENT, comment="Emma")
    orders = {
        MailKind.INSTRUCTIONS: (
            Order(operator="Olga", is_practice=True),
            Order(delivery=COLLECTION).then(part),
            late(Order().then(IN_FULL, "shipped")).then(Reversal(1)),
            Order("onCollection", COLLECTION),
            late(Order("onCollection", COLLECTION).then("ready")).then(part),
            Order("onCollection", COLLECTION).then(IN_FULL, "ready", "collected", Reversal(1)),
            late(Order("onCollection", COLLECTION).then(IN_FULL, "ready", "collected")).then(Reversal(1)),
        ),
        MailKind.RECEIPT: (
            Order().then(part, Payment("cash", 10, Tender.CASH), Settlement(-2_990)),
            Order(delivery=COLLECTION).then(Settlement(-3_590)),
            Order("onCollection", COLLECTION).then(Payment("more", 3_600), Settlement(10, repay=True)),
        ),
        MailKind.READY: (
            Order("onCollection", COLLECTION).then("ready"),
            Order("onCollection", COLLECTION).then("ready", IN_FULL),
            Order("onCollection", COLLECTION).then(IN_FULL, "ready"),
            Order("onCollection", COLLECTION).then(IN_FULL, "ready", Reversal(1)),
        ),
        MailKind.REFUNDED: (
            Order().then(IN_FULL).refund("emma").refund("Persuasion"),
            Order().then(Payment("more", 4_000), Settlement(410, repay=True)).repaid(),
        ),
        MailKind.LAPSED: (Order().then(events.Cancel()), Order().then(part, events.Cancel())),
        MailKind.LINK: (Order(),),
        MailKind.WITHDRAWAL: tuple(Order().then(*it, statement) for it in ((), (IN_FULL,), (IN_FULL, "shipped"))),
    }
    yield from ((kind, order.record) for kind, examples in orders.items() for order in examples)
    yield MailKind.RECEIPT, replace(stripe, bill=replace(stripe.bill, session_id="cs_test_1"))
    yield MailKind.RECEIPT, replace(record_of(CARD), mails=(Mail(MailKind.RECEIPT, MailState.SENT, resent_as=1),))
    yield MailKind.SHIPPED, replace(stripe, sent=replace(SENT, tracking_url="https://post.example/1"))
    yield MailKind.SHIPPED, replace(stripe, sent=replace(SENT, tracking_url="123"))
    yield MailKind.SHIPPED, replace(record_of(STRIPE, *PAID, delivery=COLLECTION), sent=SENT)
    yield MailKind.REFUNDED, record_of(CARD)
    yield MailKind.REFUNDED, record_of(STRIPE, *PAID, ONE_EMMA, reported(RefundState.SUCCEEDED))
    yield MailKind.REFUNDED, record_of(STRIPE, *PAID, replace(ONE_EMMA, amount_cents=0))
    yield MailKind.LAPSED, record_of(STRIPE, events.NotOpened())
    yield MailKind.LAPSED, record_of(STRIPE, OPENED, events.Expired("cs_1"))


def words_of(mail: ReceivedMail) -> str:
    return f"{mail.subject} {mail.text} {html.unescape(re.sub(r'<[^>]*>', ' ', mail.html))}"


def test_no_message_to_a_customer_has_an_untranslated_word(locale: str) -> None:
    bank = Prepayment("Moor Books Ltd", "GB82WEST1234", "B1C", "12-34 5678")
    shop = replace(SHOP, locale=locale, prepayment=bank, texts=Texts(terms="§ 1", returns="§ 2"))
    examples = list(records())
    assert {kind for kind, _ in examples} == {kind for kind in MailKind if not kind.is_for_owner}
    for kind, record in examples:
        for settings in (shop, replace(shop, url="", prepayment=None)):
            mail = mail_about(record, kind, settings)
            assert untranslated(words_of(mail), DATA) == [], mail.text
            assert ('<html lang="de">' in mail.html, mail.raw.isascii()) == (True, True)


def test_the_subject_dates_countries_and_tax_rate_are_the_shops(locale: str) -> None:
    record = record_of(CARD)
    record = replace(record, order=replace(record.order, tax_percent="5.5"))
    mail = mail_about(record, MailKind.RECEIPT, replace(SHOP, locale=locale))
    assert mail.subject == f"{pseudo('Receipt for order')} 001-041 {pseudo('(simulated payment)')}"
    expect(mail, "1. Juli 2026", "Vereinigte Staaten", "(5,5%) 2,35 £")


@pytest.mark.parametrize("kind", [MailKind.NEW_ORDER, MailKind.NEW_WITHDRAWAL])
def test_the_owners_messages_stay_english(locale: str, kind: MailKind) -> None:
    mail = Order().then(IN_FULL, STATEMENT).mail(kind, locale=locale)
    assert not re.search(f"[{pseudo('aeiou')}]|Vereinigte", words_of(mail))
    assert '<html lang="en">' in mail.html
