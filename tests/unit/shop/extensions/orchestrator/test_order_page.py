"""An order's own page, and the customer's cancellation."""

import re
from contextlib import nullcontext
from unittest import mock
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.order_summary import summary_of
from bookstore.shop.extensions.order_queue.commands import ChangeOrder
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bookings import Payment
from bookstore.shop.rules.changes.fulfilment import Pack
from bookstore.shop.rules.changes.money import RecordBooking, RefundAll
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.record.bill import Closing, RefundState
from bookstore.shop.rules.record.disputes import Case, DisputeState
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord
from tests.support.orchestrator.customer_area import JULY_MS, LINKS, Customer, main_of, text_of
from tests.support.orchestrator.fakes import body, fail_first
from tests.support.orchestrator.shop import FRAUD, ORDER, PAY_URL, SETTINGS
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import NO_BOUNDS
from tests.support.pseudo_locale import pseudo_locale, untranslated
from tests.support.wording import Containing
from utils.domain.order import BillTerms, Reason
from utils.observe import metrics, tracing
from utils.rpc.errors import Unavailable
from utils.settings.schema import Prepayment, Tax
from utils.storage.sealing import Sealer
from utils.text.display import display_date

MARKUP = "<i>x</i>"


def missing(text: str, *expected: str) -> list[str]:
    return [part for part in expected if part not in text]


def withdraws(customer: Customer) -> str:
    return text_of(customer.client.post(f"{customer.path}/withdraw", data={"name": "Ada", "step": "confirm"}))


def test_an_unpaid_order_shows_its_books_amounts_address_and_how_to_pay() -> None:
    customer = Customer(replace(SETTINGS, tax=Tax("5.5"))).orders()
    assert not missing(
        customer.reads(),
        f"Order {customer.number}",
        "Your order is awaiting payment Please transfer £18.90 by",
        f"IBAN GB82 WEST 1234 5698 7654 32 Amount £18.90 Reference {customer.number}",
        "1 × Book A £10.00 2 × Book B £2.50 each £5.00 Delivery £3.90 Total £18.90 Included tax (5.5%) £0.99",
        "Delivery option Standard Delivery address Ada Lovelace 12 St",
        "Still to pay £18.90",
    )
    customer.has(events.Received(1000))
    assert not missing(customer.reads(), "Please transfer £8.90", "£10.00 Still to pay £8.90")
    customer.has(events.Received(2000))
    assert not missing(text := customer.reads(), "We have received £20.00, but the total is £18.90", "too much £1.10")
    assert "IBAN" not in text


@pytest.mark.parametrize(
    ("sends_email", "contact", "sentence"),
    [
        (True, "ada@example.com", "We also send these details by email to ada@example.com."),
        (True, "+44 20 7946 0958", "Please bookmark or print this page"),
        (False, "ada@example.com", "Please bookmark or print this page"),
    ],
)
def test_a_transfer_is_confirmed_with_thanks_and_promises_only_an_email_that_is_sent(
    sends_email: bool, contact: str, sentence: str
) -> None:
    customer = Customer(sends_email=sends_email).orders(user={"name": "Ada", "contact": contact})
    assert not missing(customer.reads(), "Thank you for your order", sentence)
    assert not re.search(r"<a [^>]*button", main_of(customer.client.get(customer.path)))
    customer.client.post(f"{customer.path}/cancel")
    assert missing(customer.reads(), "Thank you", sentence) == ["Thank you", sentence]


@pytest.mark.parametrize(
    ("locale", "zone", "deadline"),
    [
        ("en", "", "July 1, 2026, 10:00 AM UTC"),
        ("en-GB", "Europe/London", "1 July 2026, 11:00 BST"),
        ("de", "Europe/Berlin", "1. Juli 2026, 12:00 MESZ"),
        ("en-GB", "Asia/Tokyo", "1 July 2026, 19:00 JST"),
        ("en-GB", "America/Sao_Paulo", "1 July 2026, 07:00 UTC-03"),
    ],
)
def test_a_deadline_has_minutes_and_the_name_of_its_time_zone(locale: str, zone: str, deadline: str) -> None:
    record = Customer().orders("stripe").record
    record = replace(record, bill=replace(record.bill, due_at_ms=JULY_MS + 58_000))
    [sentence] = summary_of(record, replace(SETTINGS, locale=locale, time_zone=zone)).paragraphs
    assert deadline in " ".join(sentence.split())


def test_the_bank_account_stays_after_transfers_are_switched_off() -> None:
    customer = Customer().orders()
    customer.shop.import_settings(replace(SETTINGS, prepayment=None))
    assert "GB82 WEST 1234 5698 7654 32" in customer.reads()


def test_a_deadline_that_has_passed_is_not_named() -> None:
    customer = Customer().orders()
    with mock.patch("time.time", return_value=customer.record.bill.due_at_ms / 1_000 + 1):
        assert "Please transfer £18.90 as soon as you can" in customer.reads()


def test_the_payment_page_is_linked_only_while_it_is_open() -> None:
    customer = Customer().orders("stripe")
    assert f'href="{PAY_URL}"' in customer.client.get(customer.path).text
    customer.has(events.Expired("cs_1"), events.Restocked())
    response = customer.client.get(customer.path)
    assert not missing(text_of(response), "Order cancelled The time to pay", "You have not been charged")
    assert [part for part in (PAY_URL, "Still to pay", "/cancel", "/withdraw") if part in main_of(response)] == []


def test_a_collection_goes_from_reserved_to_collected() -> None:
    customer = Customer().orders("onCollection", shippingMethod="Collection")
    where = "Collect your books at Quay Books 2 Pier Road"
    assert not missing(customer.reads(), "Your books are reserved", "pay £15.00 in the shop", where)
    customer.queue.commit(words.change(customer.order_id, Pack("list"), JULY_MS, "owner", bounds=NO_BOUNDS))
    assert not missing(customer.reads(), "Your books are ready for collection", "since July 1, 2026", "pay £15.00")
    text = customer.pays().is_sent(is_collected=True).reads()
    assert ("Collected on July 1, 2026" in text, where in text, "Still to pay" in text) == (True, False, False)


@pytest.mark.parametrize(
    ("tracking", "shown"), [("https://post.example/1?a=b", 'href="https://post.example/1?a=b"'), ("DHL 12", ">DHL 12<")]
)
def test_a_shipped_order_has_its_tracking(tracking: str, shown: str) -> None:
    customer = Customer().orders().pays().is_sent(tracking_url=tracking)
    assert not missing(customer.client.get(customer.path).text, "has been shipped", "Shipped on July 1, 2026", shown)


def test_a_tracking_link_that_no_key_decrypts_is_shown_as_unavailable() -> None:
    customer = Customer().orders().pays().is_sent(tracking_url="(encrypted with a missing key)")
    assert "Tracking number not available; please ask us" in customer.reads()


def summary(customer: Customer) -> str:
    """Returns what the basket shows about the order, which the order's page must show too."""
    said = customer.shop.get(f"/v2/orders/{customer.order_id}", ORDER, Prefer="summary, wait=0").get_json()["summary"]
    text = " ".join(" ".join([said["heading"], *said["paragraphs"], *map(" ".join, said["details"])]).split())
    assert text in customer.reads()
    return text


def test_the_basket_and_the_page_follow_an_order_in_the_same_words() -> None:
    customer = Customer(replace(SETTINGS, tax=Tax("5.5"))).orders()
    assert "summary" not in customer.shop.state(customer.order_id)
    assert summary(customer).endswith(f"Amount £18.90 Reference {customer.number}")
    paid = "£18.90 paid, including £0.99 tax."
    assert summary(customer.pays()) == Containing("is paid", paid, "preparing")
    shipped = ("has been shipped", paid, "July 1, 2026")
    assert summary(customer.is_sent()) == Containing(*shipped)
    customer.has(events.Refund("one", amount_cents=500)).has_refund(RefundState.OWED)
    assert summary(customer) == Containing(*shipped, "still have to return £5.00")
    customer.has(events.Repaid((customer.record.bill.refunds[0].refund_id,)))
    assert summary(customer) == Containing(*shipped, "have refunded £5.00")
    assert "still have to return" not in summary(customer)


@pytest.mark.parametrize(
    ("happened", "start"),
    [
        ([], "Your order is awaiting payment Your books are reserved. Please pay £18.90 by"),
        ([events.Received(1000, "cs_1")], "Your order is awaiting payment We have received £10.00, but the total is"),
        ([events.Expired("cs_1"), events.Restocked()], "Order cancelled The time to pay"),
    ],
)
def test_the_summary_of_an_unpaid_card_order(happened: list[events.BillEvent], start: str) -> None:
    assert summary(Customer().orders("stripe").has(*happened)).startswith(start)


@pytest.mark.parametrize(
    ("method", "facts", "expected"),
    [
        ("stripe", {"closing": Closing.NOT_OPENED, "restocked": True, "collecting": False}, "This was our fault"),
        ("stripe", {"closing": Closing.CANCELLED}, "Please do not pay for it."),
        ("stripe", {"collecting": False, "url": ""}, "We are opening the payment page."),
        ("prepayment", {}, "Please ask us for our bank details."),
        ("onCollection", {}, "Please pay £15.00 in the shop by"),
    ],
)
def test_the_summary_when_something_has_gone_wrong(method: str, facts: dict[str, object], expected: str) -> None:
    record = Customer().orders(method, shippingMethod="Collection").record
    record = replace(record, order=replace(record.order, terms=BillTerms()), bill=replace(record.bill, **facts))
    if method == "onCollection":
        record = replace(record, sent=SentMark("owner", "list", JULY_MS, is_collected=True))
    assert expected in " ".join(summary_of(record, replace(SETTINGS, prepayment=None)).paragraphs)


def test_refunds_have_their_amounts_and_documents_but_not_their_reasons() -> None:
    customer = Customer().orders().pays().has(events.Refund("one", "olga", "a grumbler", copies={"Book B": 1}))
    text = customer.has_refund(RefundState.OWED).reads()
    assert not missing(text, "Your order is paid", "1 copy removed", "Refund that we owe you £2.50", "return £2.50")
    assert ("grumbler" in text, "olga" in text) == (False, False)
    customer.has(events.Repaid((customer.record.bill.refunds[0].refund_id,)), events.Refund())
    customer.has_refund(RefundState.OWED)
    assert re.search(r"We owe you a refund .* Refunded on [^£]* £2.50 Refund that we owe you £16.40", customer.reads())
    documents = re.findall(r'href="(/invoices/[^"]*)">([^<]*)', customer.client.get(customer.path).text)
    assert [title.split()[0] for _, title in documents] == ["Invoice", "Credit", "Credit"]
    assert all(title in customer.client.get(path).text for path, title in documents)


def test_a_card_refund_is_in_progress_until_stripe_has_made_it() -> None:
    customer = Customer().orders("stripe").pays().has(events.Refund())
    assert "Your refund is in progress We are refunding £18.90" in customer.reads()
    customer.has_refund(RefundState.SUCCEEDED, "re_1")
    assert re.search("Order refunded .* Refunded on [^£]* £18.90", customer.reads())


def test_nothing_is_promised_during_a_dispute() -> None:
    customer = Customer().orders("stripe").pays().has(events.Refund(), events.Disputed("dp_1", DisputeState.OPEN, 1890))
    text = customer.has_refund(RefundState.OWED).reads()
    assert ("Your payment is disputed" in text, "owe" in text, "dashboard" in text) == (True, False, False)


def test_a_customer_whose_bank_took_the_payment_back_is_not_told_that_the_books_are_coming() -> None:
    customer = Customer().orders("stripe").pays()
    text = customer.has(events.Disputed("dp_1", DisputeState.LOST, 1890, Case.CHARGEBACK)).reads()
    assert not missing(text, "Your order is on hold", "your bank has returned £18.90 to you")
    assert re.search("Returned by your bank on [^£]* £18.90", text)
    assert not re.search("is paid|preparing|Waived", text)
    assert (
        "Order cancelled"
        in customer.has(
            events.Refund(copies={it.book_key: it.quantity for it in customer.record.items}, amount_cents=0)
        ).reads()
    )


def test_a_transfer_is_dated_by_its_arrival_and_not_by_its_booking() -> None:
    customer = Customer().orders()
    arrived_at_ms = customer.record.accepted_at_ms + 2 * 86_400_000
    payment = Payment("all", customer.record.order.amount_cents, arrived_at_ms=arrived_at_ms)
    customer.queue.commit(
        ChangeOrder(customer.order_id, RecordBooking(payment), arrived_at_ms + 3 * 86_400_000, "Olga")
    )
    day = display_date(arrived_at_ms, ZoneInfo(SETTINGS.time_zone or "UTC"), SETTINGS.locale)
    assert f"Paid on {day}" in customer.reads()


def test_a_notice_changes_nothing_for_the_customer() -> None:
    customer = Customer().orders().pays()
    assert customer.reads() == customer.has(events.Noticed("review", "A high risk of fraud.")).reads()


def test_a_pending_order_can_be_checked_again_and_may_be_rejected() -> None:
    customer = Customer().orders(path="/v2/checkout")
    assert not missing(customer.reads(), "We are processing your order", "Check again", "Total £18.90")
    assert customer.client.post(f"{customer.path}/cancel").location == customer.path
    customer.queue.execute(customer.order_id, Reason("out_of_stock", "“Book A” is sold out."))
    assert not missing(customer.reads(), "could not accept", "“Book A” is sold out", "You have not been charged")
    assert customer.client.get(f"{customer.path}/withdraw").location == customer.path


def test_an_order_that_failed_verification_has_only_its_reason() -> None:
    customer = Customer()
    customer.shop.verifier.verdict = FRAUD
    assert "Your order We could not accept your order We cannot accept this order" in customer.orders().reads()


def test_a_demonstration_order_says_that_its_money_is_simulated() -> None:
    customer = Customer(None).orders("card")
    assert not missing(customer.reads(), "Thank you for your order", "was simulated, so no money was taken")
    assert customer.client.get(f"{customer.path}/cancel").status_code == 409
    customer.queue.commit(words.change(customer.order_id, RefundAll("lost", True), JULY_MS, "owner", bounds=NO_BOUNDS))
    assert not missing(customer.reads(), "Your refund is in progress", "the refund is simulated too")


def test_an_order_from_before_the_shop_opened_is_not_valid() -> None:
    customer = Customer(None).orders("card")
    with mock.patch.object(customer.queue, "get_order", return_value=replace(customer.record, is_test=True)):
        text = customer.reads()
    assert ("This order is not valid" in text, "Withdraw" in text) == (True, False)


def test_an_order_is_shown_without_an_address_that_is_erased_or_unreadable() -> None:
    customer = Customer().orders().pays().is_sent()
    customer.queue.commit(words.change(customer.order_id, Erase(), bounds=NO_BOUNDS))
    assert not missing(text := customer.reads(), "We have erased the name and address", "Total £18.90")
    assert "Ada" not in text
    assert "We cannot show your address" in Customer(sealer=Sealer(["another key"])).orders().reads()


def test_markup_stays_text() -> None:
    customer = Customer(replace(SETTINGS, prepayment=Prepayment(MARKUP, account=MARKUP)))
    customer.orders(user={**body()["user"], "name": MARKUP}, userComment=MARKUP, giftMessage=MARKUP)
    response = customer.client.get(customer.path)
    assert (MARKUP in response.text, text_of(response).count(MARKUP)) == (False, 5)


def test_everything_is_translated() -> None:
    with pseudo_locale() as locale:
        customer = Customer(replace(SETTINGS, locale=locale)).orders()
        texts = [customer.reads(), text_of(customer.client.get(f"{customer.path}/cancel"))]
        texts += [customer.pays().is_sent().has(events.Refund()).reads(), customer.orders("stripe").reads()]
        texts += [text_of(customer.client.get(path)) for path in ("/order/cut", "/invoices/cut")]
    data = "Ada Lovelace St London Vereinigtes Königreich Book Quay Books Standard WEST INV CN UTC"
    assert untranslated(re.sub(r"\d+\. \w+ \d{4}", "", " ".join(texts)), data) == []


def test_every_wrong_link_gets_the_same_page() -> None:
    customer = Customer().orders()
    unknown = customer.client.get(LINKS.page_path("0" * 32))
    assert not missing(main_of(unknown), "the whole link from our email", 'href="/order"')
    for path in (
        customer.path[:-1],
        f"{customer.path[:-1]}/cancel",
        f"{customer.path[:-1]}/withdraw",
        f"{customer.path}/other",
        f"/order/{customer.order_id}",
        f"/order/{customer.order_id}/é",
        f"/order/{customer.order_id}/{LINKS.secret(customer.order_id)}",
        OrderLinks("another shop's key").page_path(customer.order_id),
        "/withdraw/more",
    ):
        for response in (customer.client.get(path), customer.client.post(path)):
            assert (response.status_code, response.text, response.headers) == (404, unknown.text, unknown.headers)
    assert customer.record.can_be_cancelled


@pytest.mark.parametrize("ending", ["", "/cancel", "/withdraw", "/other"])
@pytest.mark.parametrize("method", ["GET", "POST"])
@pytest.mark.parametrize("failures", [0, 9])
def test_the_secret_goes_nowhere(ending: str, method: str, failures: int) -> None:
    customer = Customer().orders()
    customer.queue.calls.clear()
    customer.queue.before = fail_first(failures, "get_order", Unavailable("no leader"))
    with (
        capture_logs() as logs,
        mock.patch.object(tracing, "request", return_value=nullcontext()) as span,
        mock.patch.object(tracing, "is_on", return_value=True),
        mock.patch.object(tracing, "here", return_value=True),
        mock.patch.object(metrics, "record") as metric,
    ):
        response = customer.client.open(customer.path + ending, method=method)
    assert (response.headers["Cache-Control"], response.headers["X-Robots-Tag"]) == ("no-store", "noindex")
    assert (response.status_code != 500, bool(logs), span.called, metric.called) == (True, True, True, True)
    assert customer.path[-32:] not in f"{logs} {span.call_args_list} {metric.call_args_list}"


@pytest.mark.parametrize("method", ["stripe", "prepayment", "onCollection"])
def test_an_unpaid_order_is_cancelled_after_a_confirmation(method: str) -> None:
    customer = Customer().orders(method, shippingMethod="Collection")
    path = f"{customer.path}/cancel"
    assert f'href="{path}"' in customer.client.get(customer.path).text
    assert "Yes, cancel the order" in customer.client.get(path).text
    assert customer.record.bill.state == "due"
    for _ in range(2):
        response = customer.client.post(path, follow_redirects=True)
        assert "Order cancelled You cancelled this order." in text_of(response)


def test_a_part_payment_is_owed_after_a_cancellation() -> None:
    customer = Customer().orders().has(events.Received(500))
    customer.client.post(f"{customer.path}/cancel")
    assert not missing(customer.has_refund(RefundState.OWED).reads(), "Order cancelled", "Refund that we owe you £5.00")


def test_a_payment_that_wins_the_race_is_not_cancelled() -> None:
    customer = Customer().orders("stripe")
    customer.queue.on_wait = lambda _record: customer.pays()
    response = customer.client.post(f"{customer.path}/cancel")
    assert (response.status_code, "can no longer be cancelled" in response.text) == (409, True)
    assert "Your order is paid" in customer.reads()


def test_a_cancellation_waits_for_both_requests_to_a_slow_stripe() -> None:
    customer = Customer().orders("stripe")

    def after_waiting(record: ShopRecord, wait_s: float) -> ShopRecord:
        # Stripe refuses to expire the page, and then reports its payment.
        return customer.pays().record if wait_s > 2 * 1.5 else record

    with mock.patch.object(customer.queue, "_after_waiting", after_waiting):
        assert "can no longer be cancelled" in customer.client.post(f"{customer.path}/cancel").text


def test_a_cancellation_can_be_repeated_after_an_outage() -> None:
    customer = Customer().orders()
    customer.queue.before = fail_first(1, "customer", Unavailable("no leader"))
    response = customer.client.post(f"{customer.path}/cancel")
    assert (response.status_code, missing(response.text, "do not know yet", "Yes, cancel the order")) == (503, [])
    assert customer.client.post(f"{customer.path}/cancel").status_code == 303


# The fake closes its payment page as soon as a request waits.
@mock.patch("orchestrator.status.order_lookup._BILL_WAIT_S", 0)
def test_no_refund_is_promised_while_a_card_payment_can_win_the_race() -> None:
    customer = Customer().orders("stripe")
    question = text_of(customer.client.get(f"{customer.path}/cancel"))
    for text in (question, customer.has(events.CustomerCancel()).reads()):
        assert ("The order then stands" in text, "we will return it" in text) == (True, False)
    for text in (withdraws(customer), customer.reads()):
        assert ("we put the order on hold instead" in text, "we will return it" in text) == (True, False)


def test_a_withdrawn_order_is_not_offered_for_collection() -> None:
    customer = Customer().orders(shippingMethod="Collection").pays()
    customer.queue.commit(words.change(customer.order_id, Pack("list"), JULY_MS, "owner", bounds=NO_BOUNDS))
    withdraws(customer)
    assert not re.search("eady for collection|Collect your books", customer.reads())
    state = customer.shop.state(customer.order_id)
    assert (state["withdrawn"], "readyAt" in state) == (True, False)
