import html
import re

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.mail.message import SkippedError
from bookstore.shop.rules.billing import bill_events as events, bill_rules
from bookstore.shop.rules.mail.queued_mail import is_true
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.mail import Mail, MailKind, MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.logos import logo
from tests.support.mail.examples import DELIVERY, LINKS, ORDER_ID, SEALER, SHOP, mail_about, record_of
from tests.support.mail.histories import (
    CARD,
    COLLECTION,
    ONE_EMMA,
    OPENED,
    PAID,
    PREPAYMENT,
    SENT,
    STRIPE,
    expect,
    reported,
)
from tests.support.order_queue.old_texts import seal_texts
from utils.domain.amounts import AmountLine, Amounts
from utils.domain.order import Address, Customer, PaymentMethod, Reason
from utils.settings.schema import ShopSettings, Texts


def with_contact(contact: str) -> ShopRecord:
    return record_of(CARD, delivery=replace(DELIVERY, customer=Customer("Ann", contact)))


def test_the_links_in_the_terms_lead_to_the_shop() -> None:
    mail = mail_about(record_of(CARD), MailKind.RECEIPT, replace(SHOP, texts=Texts("<See> [this](/info/about).")))
    assert f"<See> this ({SHOP.url}/info/about)." in mail.text
    assert f'&lt;See&gt; <a href="{SHOP.url}/info/about">this</a>.' in mail.html


def test_a_receipt_lists_adjustments() -> None:
    record, amounts = record_of(CARD), Amounts.of(3_300, (AmountLine("discount", "Spring sale", -330),), 290, "")
    record = replace(record, order=replace(record.order, **amounts.order_fields()))
    expect(mail_about(record, MailKind.RECEIPT), "£8.00 Spring sale -£3.30 Delivery (Standard) £2.90 Total £32.60")


def test_a_receipt_states_the_order_and_the_shops_terms() -> None:
    mail = mail_about(record_of(STRIPE, *PAID), MailKind.RECEIPT)
    assert (mail.sender, mail.recipients) == ("shop@moor.example", ("ann@example.org",))
    assert (mail.subject, mail.message["Auto-Submitted"]) == ("Receipt for order 001-041", "auto-generated")
    expect(
        mail,
        "your payment of £35.90 by card on 2 July 2026",
        "Order 001-041 of 1 July 2026",
        "2 × Emma (paperback) (£12.50 each) £25.00 1 × Persuasion £8.00 Delivery (Standard) £2.90 Total £35.90",
        "Included tax (7%) £2.35",
        "Bob Reader 5 Elm Street Austin, TX 78701 United States",
        "Ann Reader 1 High Street York YO1 7HH United Kingdom",
        "We ship within a week.",
        "Return a book within 30 days. We pay the postage.",
        "Moor Books 2 Fell Road Kendal LA9 4AA 01947 000000 shop@moor.example",
        never=("Shelf 9", "simulated"),
    )
    link = f"https://moor.example{LINKS.page_path(ORDER_ID)}"
    for address in (link, "https://moor.example/withdraw"):
        assert address in mail.text.splitlines()
        assert f'href="{address}"' in mail.html


def test_amounts_are_in_the_orders_currency_after_the_shop_has_changed_its_own() -> None:
    expect(mail_about(record_of(STRIPE, *PAID, currency="JPY"), MailKind.RECEIPT), "Total JP¥3,590", never=("£",))


@pytest.mark.parametrize(("state", "has_terms"), [(MailState.SENT, False), (MailState.SKIPPED, True)])
def test_the_terms_are_in_the_first_message_that_the_customer_gets(state: MailState, has_terms: bool) -> None:
    earlier = (Mail(MailKind.INSTRUCTIONS, state), Mail(MailKind.NEW_ORDER, MailState.SENT))
    record = replace(record_of(PREPAYMENT, events.Received(3_590)), mails=earlier)
    assert ("We ship within a week." in mail_about(record, MailKind.RECEIPT).text) == has_terms


@pytest.mark.parametrize("kind", [MailKind.RECEIPT, MailKind.REFUNDED, MailKind.NEW_ORDER])
def test_a_simulated_payment_is_called_simulated(kind: MailKind) -> None:
    mail = mail_about(record_of(CARD), kind)
    assert mail.subject.endswith("001-041 (simulated payment)")
    expect(mail, "was simulated")


@pytest.mark.parametrize("kind", [MailKind.RECEIPT, MailKind.NEW_ORDER])
def test_a_sandbox_payment_is_not_called_real(kind: MailKind) -> None:
    record = record_of(STRIPE, *PAID)
    expect(
        mail_about(replace(record, bill=replace(record.bill, session_id="cs_test_1")), kind), "sandbox", "no real money"
    )


def test_instructions_say_how_to_pay_what_is_still_due() -> None:
    expect(
        mail_about(record_of(PREPAYMENT), MailKind.INSTRUCTIONS),
        "transfer £35.90 by 8 July 2026",
        "Account holder Moor Books Ltd IBAN GB82 WEST 1234 5698 7654 32 Amount £35.90 Reference 001-041",
    )
    expect(mail_about(record_of(PREPAYMENT, events.Received(590)), MailKind.INSTRUCTIONS), "transfer £30.00 by")
    expect(mail_about(record_of(PREPAYMENT), MailKind.INSTRUCTIONS, replace(SHOP, prepayment=None)), "ask us for our")
    expect(
        mail_about(record_of(PaymentMethod.ON_COLLECTION, delivery=COLLECTION), MailKind.INSTRUCTIONS),
        "collect them by 8 July 2026, and pay £35.90 in the shop",
        "Moor Books 2 Fell Road",
        never=("IBAN", "Delivery"),
    )


def test_a_shipping_notice_lists_only_the_books_that_were_not_refunded() -> None:
    mail = mail_about(replace(record_of(STRIPE, *PAID, ONE_EMMA), sent=SENT), MailKind.SHIPPED)
    assert mail.subject == "Order 001-041 has been shipped"
    expect(mail, "on 3 July 2026. 1 × Emma (paperback) 1 × Persuasion", "Bob Reader")
    mail = mail_about(replace(record_of(STRIPE, *PAID, delivery=COLLECTION), sent=SENT), MailKind.SHIPPED)
    assert mail.subject == "Order 001-041 has been packed"
    expect(mail, "Collect your books at", never=("shipped",))


def test_a_refund_notice_has_the_amount_and_nothing_private() -> None:
    mail = mail_about(record_of(STRIPE, *PAID, ONE_EMMA, reported(RefundState.SUCCEEDED)), MailKind.REFUNDED)
    expect(mail, "refunded £12.50", "back to your card", "1 × Emma (paperback)", never=("rude", "Olga", "Persuasion"))


def test_copies_that_are_removed_without_money_are_not_called_a_refund() -> None:
    mail = mail_about(record_of(STRIPE, *PAID, replace(ONE_EMMA, amount_cents=0)), MailKind.REFUNDED)
    assert mail.subject == "Change to order 001-041"
    expect(mail, "1 × Emma (paperback)", never=("£0.00",))


def test_a_repayment_that_a_dashboard_refund_has_replaced_is_not_announced() -> None:
    in_dashboard = events.RefundReported(RefundState.SUCCEEDED, "", "re_2", 1_250)
    record = record_of(STRIPE, *PAID, ONE_EMMA, reported(RefundState.FAILED), in_dashboard)
    assert not is_true(record, Mail(MailKind.REFUNDED, refund_id=record.bill.refunds[0].refund_id))


def test_the_owner_is_warned_that_an_owed_refund_may_have_been_made() -> None:
    owed = replace(reported(RefundState.OWED), provider_id="", detail="Stripe may still make this refund.")
    mail = mail_about(record_of(STRIPE, *PAID, ONE_EMMA, owed), MailKind.ATTENTION)
    expect(mail, "Stripe may still make this refund.", "Look in Stripe's dashboard first")


@pytest.mark.parametrize(
    ("record", "phrases"),
    [
        (record_of(STRIPE, events.NotOpened()), ("This was our fault", "not been charged")),
        (record_of(STRIPE, OPENED, events.Expired("cs_1")), ("time to pay for order 001-041 has run out",)),
        (record_of(PREPAYMENT, events.Cancel()), ("We have cancelled order 001-041. Please do not pay",)),
        (record_of(PREPAYMENT, events.Cancel(), events.Received(3_590)), ("You had paid £35.90. We return all",)),
    ],
)
def test_a_lapse_notice_gives_the_cause(record: ShopRecord, phrases: tuple[str, ...]) -> None:
    expect(mail_about(record, MailKind.LAPSED), *phrases)


def test_the_owner_hears_of_an_order_and_can_reply_to_the_customer() -> None:
    mail = mail_about(record_of(PREPAYMENT), MailKind.NEW_ORDER)
    assert (mail.recipients, mail.message["Reply-To"]) == (("shop@moor.example",), "ann@example.org")
    expect(mail, "not paid yet", "bookstore orders paid 001-041 --amount 35.90", "Total £35.90", "Bob Reader")
    expect(mail_about(record_of(PREPAYMENT, events.Received(3_590)), MailKind.NEW_ORDER), "is paid", never=("not",))
    expect(mail_about(with_contact("+44 20 7946 0000"), MailKind.NEW_ORDER), "+44 20 7946 0000")


@pytest.mark.parametrize("kind", [MailKind.NEW_ORDER, MailKind.ATTENTION])
def test_the_owner_gets_a_link_to_the_order_instead_of_a_command(kind: MailKind) -> None:
    record = record_of(PREPAYMENT, events.Noticed("key", "A notice."))
    mail, link = (
        mail_about(record, kind, back_office_url="https://moor.example/"),
        "https://moor.example/office/orders/001-041",
    )
    expect(mail, "Open the order in the back office", never=("bookstore", "command"))
    assert link in mail.text.splitlines()
    assert f'href="{link}"' in mail.html
    expect(mail_about(record, kind), "bookstore orders", never=("back office",))


@pytest.mark.parametrize(("state", "is_repeat"), [(MailState.SENT, True), (MailState.UNDELIVERABLE, False)])
def test_a_message_that_is_sent_again_has_the_terms_and_admits_a_repeat(state: MailState, is_repeat: bool) -> None:
    earlier = (Mail(MailKind.INSTRUCTIONS, MailState.SENT), Mail(MailKind.RECEIPT, state, resent_as=2))
    mail = mail_about(replace(record_of(PREPAYMENT, events.Received(3_590)), mails=earlier), MailKind.RECEIPT)
    expect(mail, "We ship within a week.")
    assert ("We are sending this message again" in mail.text) == is_repeat


def test_the_owner_hears_of_a_failed_refund_even_if_the_customers_data_is_erased() -> None:
    record = replace(record_of(STRIPE, *PAID, ONE_EMMA, reported(RefundState.FAILED)), delivery=b"")
    expect(mail_about(record, MailKind.ATTENTION), "The card is closed.", "You owe the customer £12.50")


@pytest.mark.parametrize(
    ("record", "kind"),
    [
        (record_of(PREPAYMENT, events.Received(3_590)), MailKind.INSTRUCTIONS),
        (record_of(PREPAYMENT, events.Received(4_000)), MailKind.INSTRUCTIONS),
        (record_of(PREPAYMENT, events.Cancel()), MailKind.INSTRUCTIONS),
        (replace(record_of(CARD), sent=replace(SENT, taken_back=True)), MailKind.SHIPPED),
        (record_of(STRIPE, *PAID, ONE_EMMA, reported(RefundState.FAILED)), MailKind.REFUNDED),
        (record_of(STRIPE, *PAID, events.Noticed("dp_1", "A dispute."), events.Release(("dp_1",))), MailKind.ATTENTION),
        (replace(record_of(CARD), delivery=b""), MailKind.RECEIPT),
    ],
)
def test_a_message_that_later_events_have_overtaken_is_skipped(record: ShopRecord, kind: MailKind) -> None:
    with pytest.raises(SkippedError):
        mail_about(record, kind)


@pytest.mark.parametrize(
    "contact",
    [
        "+44 20 7946 0000",
        "ann@example.org, eve@example.org",
        "ann@example.org;eve@example.org",
        "eve,ann@example.org",
        "ann@example.org\r\nBcc: eve@example.org",
        "ann\u2028@example.org",
        '"ann"<eve@example.org>',
        "ann@example..org",
        "ann@",
        "a" * 250 + "@example.org",
    ],
)
def test_a_contact_that_is_not_exactly_one_address_gets_nothing(contact: str) -> None:
    with pytest.raises(SkippedError, match="no email address"):
        mail_about(with_contact(contact), MailKind.RECEIPT)


@pytest.mark.parametrize(
    ("contact", "address"),
    [
        (" Ann.O'Neil+books@Example.ORG ", "Ann.O'Neil+books@example.org"),
        ("ann@straße.example", "ann@xn--strae-oqa.example"),
        ("jörg@example.org", "jörg@example.org"),
        ("=?utf-8?q?eve=40evil.example=2C?=@example.org", "=?utf-8?q?eve=40evil.example=2C?=@example.org"),
    ],
)
def test_an_unusual_address_is_written_as_it_is(contact: str, address: str) -> None:
    mail = mail_about(with_contact(contact), MailKind.RECEIPT)
    assert mail.recipients == (address,)
    assert f"\r\nTo: <{address}>\r\n".encode() in mail.raw


@pytest.mark.parametrize("kind", [MailKind.INSTRUCTIONS, MailKind.NEW_ORDER])
def test_a_customers_text_stays_text(kind: MailKind) -> None:
    text = '=?utf-8?q?Zo=C3=AB?= "Zoë", <b>{{ 7 * 7 }}</b>\r\nBcc: eve@example.org\n.\nIBAN: XX00'
    address = Address(text, text, text, text, text)
    delivery = replace(
        DELIVERY, customer=Customer(text, "ann@example.org"), address=address, recipient=text, comment=text
    )
    mail = mail_about(record_of(PREPAYMENT, delivery=replace(delivery, gift_message=text)), kind)
    assert mail.raw.isascii()
    assert not any("eve" in value or "Zo" in value for value in mail.message.values())
    expect(mail, '=?utf-8?q?Zo=C3=AB?= "Zoë", <b>{{ 7 * 7 }}</b> Bcc eve@example.org . IBAN XX00')
    assert "<b>" not in mail.html


def test_titles_and_settings_in_a_translated_sentence_are_escaped_once() -> None:
    text, record = "<i>Q&A's</i> 100%", record_of(CARD, delivery=replace(DELIVERY, shipping_method="<i>P&P</i>"))
    items = (replace(record.items[0], label=text), replace(record.items[1], label=text))
    mail = mail_about(replace(record, order=replace(record.order, items=items)), MailKind.RECEIPT)
    expect(mail, f"2 × {text} (£12.50 each) £25.00 1 × {text} £8.00 Delivery (<i>P&P</i>)")
    assert "<i>" not in mail.html


@pytest.mark.parametrize(("size", "shown"), [((600, 100), (240, 40)), ((100, 400), (20, 80)), ((50, 30), (50, 30))])
def test_the_logo_is_attached_inline(size: tuple[int, int], shown: tuple[int, int]) -> None:
    mail = mail_about(record_of(CARD), MailKind.RECEIPT, replace(SHOP, logo=logo(*size)))
    _whole, _text, related, _html, image = mail.message.walk()
    assert (related.get_content_type(), related.get_param("type")) == ("multipart/related", "text/html")
    assert (image.get_content(), image.get_content_disposition()) == (logo(*size), "inline")
    images = re.findall(r'<img src="cid:([^"]*)" alt="" width="(\d+)" height="(\d+)"', mail.html)
    assert images == [(image["Content-ID"].strip("<>"), *map(str, shown))]
    assert "<img" not in mail_about(record_of(CARD), MailKind.RECEIPT).html


def test_the_owners_email_has_no_logo() -> None:
    mail = mail_about(record_of(CARD), MailKind.NEW_ORDER, replace(SHOP, logo=logo()))
    assert "<img" not in mail.html
    assert b"image/png" not in mail.raw


@pytest.mark.parametrize("name", ["Moor, Fell & Co.", 'The "Moor" <Books>', "森の本屋", "=?utf-8?q?x?="])
def test_the_shops_name_reaches_the_reader_unchanged(name: str) -> None:
    (sender,) = mail_about(record_of(CARD), MailKind.RECEIPT, replace(SHOP, name=name)).message["From"].addresses
    assert (sender.display_name, sender.addr_spec) == (name, "shop@moor.example")


@pytest.mark.parametrize(
    ("shop", "smtp_url", "sender", "reply_to"),
    [
        (SHOP, "smtp://me@post.example:pw@localhost", "shop@moor.example", None),
        (SHOP, "smtp://localhost?from=me+shop@post.example", "me+shop@post.example", "shop@moor.example"),
        (ShopSettings(), "smtp://me@post.example:pw@localhost", "me@post.example", None),
        (ShopSettings(), "smtp://apikey:pw@localhost", "bookstore@localhost", None),
    ],
)
def test_the_sender(shop: ShopSettings, smtp_url: str, sender: str, reply_to: str | None) -> None:
    mail = mail_about(record_of(CARD), MailKind.RECEIPT, shop, smtp_url)
    assert (mail.sender, mail.message["Reply-To"]) == (sender, reply_to)


def test_a_shop_without_an_address_of_its_own_gets_no_messages() -> None:
    with pytest.raises(SkippedError, match="settings have no email"):
        mail_about(record_of(CARD), MailKind.NEW_ORDER, ShopSettings())


def test_a_message_id_depends_only_on_the_message_and_hides_the_order_id() -> None:
    record = record_of(CARD)
    first = mail_about(record, MailKind.RECEIPT).message_id
    assert mail_about(record, MailKind.RECEIPT, ShopSettings(), "smtp://localhost?from=a@b.example").message_id == first
    assert mail_about(replace(record, mails=(Mail(MailKind.RECEIPT),)), MailKind.RECEIPT).message_id != first
    assert ORDER_ID[:8] not in first


def test_the_shipping_message_has_the_tracking_link() -> None:
    link = 'https://post.example/track?a=1&b="><b>'
    record = record_of(CARD)
    sent = seal_texts(replace(SENT, tracking_url=link), record.order_id, SEALER)
    mail = mail_about(replace(record, sent=sent), MailKind.SHIPPED)
    assert link in mail.text.splitlines()
    assert html.unescape(re.findall(r'href="([^"]*)"[^>]*>Track your parcel', mail.html)[0]) == link


def test_a_tracking_number_is_text_and_not_a_link() -> None:
    mail = mail_about(replace(record_of(CARD), sent=replace(SENT, tracking_url="RR123456785GB")), MailKind.SHIPPED)
    assert "Tracking number: RR123456785GB" in mail.text.splitlines()
    assert ">Tracking number: RR123456785GB</p>" in mail.html
    assert "Track your parcel" not in mail.html


def test_only_the_owner_hears_of_a_fraud_review() -> None:
    usual = record_of(STRIPE, *PAID)
    order = replace(usual.order, review_reasons=(Reason("random_name", "the name looks random"),))
    flagged = replace(usual, order=order, bill=replace(usual.bill, notices=bill_rules.new_bill(order).notices))
    mail = mail_about(flagged, MailKind.NEW_ORDER)
    assert mail.subject == "New order 001-041 needs a fraud review"
    expect(mail, "will not be packed until you release it", "the name looks random")
    assert mail_about(flagged, MailKind.RECEIPT).text == mail_about(usual, MailKind.RECEIPT).text


def test_only_the_owner_reads_why_stripe_refused_a_page() -> None:
    record = record_of(STRIPE, events.NotOpened("The account is not activated."), events.Restocked())
    expect(mail_about(record, MailKind.ATTENTION), "could not pay", "The account is not activated.", never=("packed",))
    expect(mail_about(record, MailKind.LAPSED), "This was our fault", never=("activated",))


def test_a_notice_has_its_amounts_written_like_all_others() -> None:
    record = record_of(STRIPE, OPENED, events.Received(1_000, OPENED.session_id))
    expect(mail_about(record, MailKind.ATTENTION), "Stripe received £10.00 instead of £35.90")


def test_no_email_promises_or_demands_the_money_of_a_disputed_payment() -> None:
    late = (OPENED, events.Cancel(), PAID[1], events.Restocked())
    refund_id = record_of(STRIPE, *late).bill.refunds[0].refund_id
    refused = events.RefundReported(RefundState.OWED, refund_id, obstacle=events.Obstacle.DISPUTE)
    record = record_of(STRIPE, *late, refused)
    expect(mail_about(record, MailKind.LAPSED), "your bank decides", never=(" owe ", "We return"))
    expect(mail_about(record, MailKind.ATTENTION), "Return no money", never=(" owe ",))
