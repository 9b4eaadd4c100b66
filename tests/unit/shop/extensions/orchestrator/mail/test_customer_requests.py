"""The email about a withdrawal or a request for the order's link. The queue's state machine makes the outbox."""

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.mail.message import Composer, SkippedError
from bookstore.shop.rules.billing.bill_events import Opened
from bookstore.shop.rules.record.mail import MailKind
from bookstore.shop.rules.record.withdrawal import Statement
from tests.support.mail.examples import DELIVERY, LINKS, SEALER, SHOP
from tests.support.mail.histories import COLLECTION, ID, IN_FULL, STATEMENT, Order, expect
from tests.support.mail_server import ReceivedMail
from utils.api.smtp_url import parse_smtp_url
from utils.domain.order import Customer

COMPOSER = Composer(parse_smtp_url("smtp://localhost"), SEALER)

BY_PHONE = replace(DELIVERY, customer=Customer("Ann Reader", "+44 20 7946 0000"))
LINK = f"https://moor.example{LINKS.page_path(ID)}"


def test_the_link_goes_to_the_orders_own_address() -> None:
    order = Order().then("link")
    mail = order.mail(MailKind.LINK)
    assert (mail.recipients, mail.subject) == (("ann@example.org",), "Your link to order 000-013")
    assert LINK in mail.text.splitlines()
    expect(order.mail(MailKind.LINK, url=""), "We cannot send it at the moment.", never=("View your order",))


def test_the_acknowledgement_has_the_statement_and_its_time() -> None:
    order = Order().then(IN_FULL, STATEMENT)
    mail = order.mail(MailKind.WITHDRAWAL)
    assert (mail.recipients, LINK in mail.text.splitlines()) == (("ann@example.org",), True)
    expect(
        mail,
        "I withdraw from the contract for order 000-013 of 1 July 2026.",
        "Received 3 July 2026, 00:30:00 (UTC+01:00) Name A. Reader Email address typed@example.net",
        STATEMENT.comment,
        "2 × Emma (paperback)",
        "We have put your order on hold",
    )
    expect(order.mail(MailKind.WITHDRAWAL, time_zone=""), "2 July 2026, 23:30:00 (UTC+00:00)")
    expect(order.mail(MailKind.WITHDRAWAL, time_zone="America/St_Johns"), "2 July 2026, 21:00:00 (UTC-02:30)")


@pytest.mark.parametrize(
    ("changes", "for_customer", "for_owner"),
    [
        ((), "The whole order is cancelled.", "The order is cancelled."),
        ((IN_FULL,), "on hold", "The order is on hold, so do not send it."),
        ((IN_FULL, "shipped"), "Please return the books within 14 days.", "expect a return"),
    ],
)
def test_both_sides_read_what_happens_next(changes: tuple[object, ...], for_customer: str, for_owner: str) -> None:
    order = Order().then(*changes, STATEMENT)
    expect(order.mail(MailKind.WITHDRAWAL), for_customer)
    mail = order.mail(MailKind.NEW_WITHDRAWAL)
    assert (mail.recipients, mail.message["Reply-To"]) == (("shop@moor.example",), "ann@example.org")
    expect(mail, for_owner, "(UTC+01:00) Name A. Reader", STATEMENT.comment)


def test_nobody_reads_that_the_order_is_cancelled_while_its_payment_page_is_open() -> None:
    order = Order("stripe").then(Opened("cs_1", "https://pay.example"), STATEMENT)
    expect(order.mail(MailKind.WITHDRAWAL), "we put the order on hold instead", never=("is cancelled", "will return"))
    expect(order.mail(MailKind.NEW_WITHDRAWAL), "is being cancelled")


def test_a_withdrawal_stops_a_waiting_invitation_to_collect() -> None:
    with pytest.raises(SkippedError):
        Order(delivery=COLLECTION).then(IN_FULL, "ready", STATEMENT).mail(MailKind.READY)


def test_each_withdrawal_has_its_own_acknowledgement() -> None:
    order = Order().then(IN_FULL, STATEMENT, Statement("Ann", "Persuasion too."))
    expect(order.mail(MailKind.WITHDRAWAL, 0), "3 July", "Only Emma", never=("Persuasion too",))
    expect(order.mail(MailKind.WITHDRAWAL, 1), "4 July", "Persuasion too", never=("Only Emma",))


@pytest.mark.parametrize("is_erased", [False, True])
def test_a_typed_address_gets_no_link_no_books_and_no_stored_name(is_erased: bool) -> None:
    order = Order().then(IN_FULL, "shipped", "erased") if is_erased else Order(delivery=BY_PHONE).then(IN_FULL)
    mail = order.then(replace(STATEMENT, comment="")).mail(MailKind.WITHDRAWAL)
    assert mail.recipients == ("typed@example.net",)
    expect(mail, "Hello A. Reader,", "I withdraw", never=("Ann", "Emma", "View your order"))
    assert ID not in mail.text + mail.html
    assert order.mail(MailKind.NEW_WITHDRAWAL).message["Reply-To"] == "typed@example.net"


def test_the_owner_reads_an_unrecorded_withdrawal_in_english() -> None:
    german = replace(SHOP, locale="de-DE")
    message = COMPOSER.acknowledgement("000-013", STATEMENT, Order().now_ms, german, token="x", is_for_owner=True)
    mail = ReceivedMail(message.sender, (message.recipient,), message.content)
    assert (mail.recipients, mail.message["Reply-To"]) == ((SHOP.email,), STATEMENT.email)
    expect(mail, "Order 000-013 has too many withdrawals", "1 July 2026", STATEMENT.comment, never=("Juli",))


def test_a_chosen_address_gets_the_same_message_as_a_stranger_who_names_no_order() -> None:
    order = Order().then(IN_FULL, "shipped", replace(STATEMENT, is_other_address=True))
    chosen = order.mail(MailKind.WITHDRAWAL)
    message = COMPOSER.acknowledgement("000-013", STATEMENT, order.now_ms, SHOP, token="x", is_for_owner=False)
    stranger = ReceivedMail(message.sender, (message.recipient,), message.content)
    seen = [
        (it.recipients, it.subject, it.text, it.html, it.message.keys(), len(it.message_id))
        for it in (chosen, stranger)
    ]
    assert seen[0] == seen[1]
    assert chosen.recipients == ("typed@example.net",)
    expect(
        chosen, "for order 000-013.", "4 July 2026, 00:30:00 (UTC+01:00)", STATEMENT.comment, never=("1 July", "return")
    )


@pytest.mark.parametrize("typed", ["", "ann@example.net, eve@example.net"])
def test_without_any_address_only_the_owner_is_told(typed: str) -> None:
    order = Order(delivery=BY_PHONE).then(IN_FULL, replace(STATEMENT, email=typed))
    with pytest.raises(SkippedError, match="no email address"):
        order.mail(MailKind.WITHDRAWAL)
    expect(order.mail(MailKind.NEW_WITHDRAWAL), "The customer has withdrawn")


@pytest.mark.parametrize("kind", [MailKind.WITHDRAWAL, MailKind.NEW_WITHDRAWAL])
def test_the_messages_about_an_erased_statement_are_skipped(kind: MailKind) -> None:
    order = Order().then(IN_FULL, "shipped", STATEMENT, "dealt with", "erased")
    with pytest.raises(SkippedError, match="erased"):
        order.mail(kind)
