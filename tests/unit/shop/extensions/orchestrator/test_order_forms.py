"""The forms for finding an order and for withdrawing from it."""

import html
import re
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs
from werkzeug.test import TestResponse

from bookstore.shop.extensions.orchestrator.customers.anonymous_requests import STEP_S, AcknowledgementLimit
from bookstore.shop.extensions.orchestrator.pages.order_forms import BURST
from bookstore.shop.extensions.orchestrator.pages.typed_form import TypedForm
from bookstore.shop.extensions.order_queue.fulfilment.customer_servicer import CustomerServicer
from bookstore.shop.rules.changes.customer import OPEN_UNVERIFIED_MAX, WITHDRAWALS_MAX
from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.record.mail import MailKind, MailState
from bookstore.shop.rules.record.withdrawal import Statement, statement_owner
from tests.support.orchestrator.customer_area import JULY_MS, Customer, main_of, text_of
from tests.support.orchestrator.fakes import SEALER, fail_first
from tests.support.orchestrator.shop import SETTINGS
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import NO_BOUNDS
from tests.support.pseudo_locale import pseudo_locale, untranslated
from utils.domain.order_number import order_number
from utils.rpc.errors import DeadlineExceeded, Unavailable

ADA, EVE, UNKNOWN = "ada@example.com", "eve@example.com", order_number(777)
PHONE = "+44 20 7946 0123"
FORMS = ["/order", "/withdraw"]
DOWN = Unavailable("no leader")


@pytest.fixture
def customer() -> Customer:
    return Customer().orders().pays()


def send(customer: Customer, path: str, *, request: dict[str, Any] | None = None, **changes: str) -> TestResponse:
    fields = {"name": "Ada L.", "number": customer.number, "email": ADA, "step": "confirm", **changes}
    return customer.client.post(path, data=fields, **request or {})


def links_sent(customer: Customer) -> int:
    return [mail.kind for mail in customer.record.mails].count(MailKind.LINK)


def hidden_fields(response: TestResponse) -> dict[str, str]:
    fields = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', main_of(response))
    return {name: html.unescape(value) for name, value in fields}


def responses_to_guesses(customer: Customer, path: str) -> set[tuple[int, str, str]]:
    """Returns the different responses to a match, a wrong address and an unknown number, without what was typed."""
    with mock.patch("time.time_ns", return_value=JULY_MS * 10**6):
        guesses = [(customer.number, ADA), (customer.number, EVE), (UNKNOWN, ADA)]
        responses = [send(customer, path, number=number, email=email) for number, email in guesses]
    typed = f"{customer.number}|{UNKNOWN}|{ADA}|{EVE}"
    return {(it.status_code, re.sub(typed, "", it.text), str(it.headers)) for it in responses}


@pytest.mark.parametrize(
    "typed", ["001-041", " #1041 ", "001 041.", "Order no. 001–041", "Nº 001.041", "００１-０４１"]
)
def test_a_number_is_read_as_people_type_it(typed: str) -> None:
    assert TypedForm.read({"number": typed}).number == "001-041"


@pytest.mark.parametrize("typed", ["001-014", "INV-001041", "0", "1" * 30, "x", "a" * 9_000])
def test_anything_else_is_not_a_number(typed: str) -> None:
    assert "number" in TypedForm.read({"number": typed}).lookup_errors()


@pytest.mark.parametrize(
    "typed",
    [" ADA@Bücher.Example ", "Ada <ada@bücher.example>", "mailto:ada@xn--bcher-kva.example", "ada＠bücher.example."],
)
def test_the_link_is_sent_for_an_address_as_people_type_it(typed: str) -> None:
    customer = Customer().orders(user={"name": "Ada", "contact": "Ada@bücher.example"})
    assert "Check your email" in send(customer, "/order", email=typed).text
    assert links_sent(customer) == 1


def test_no_link_is_sent_for_another_address(customer: Customer) -> None:
    send(customer, "/order", email=EVE)
    assert links_sent(customer) == 0


@pytest.mark.parametrize("path", FORMS)
def test_a_response_does_not_reveal_the_order(customer: Customer, path: str) -> None:
    for _repeat in range(2):
        ((status, text, _),) = responses_to_guesses(customer, path)
        assert (status, customer.order_id in text) == (200, False)


@pytest.mark.parametrize("path", FORMS)
def test_an_outage_of_postgresql_does_not_reveal_the_order(customer: Customer, path: str) -> None:
    with mock.patch.object(CustomerServicer, "_archived_at", side_effect=Unavailable("PostgreSQL is down")):
        assert [status for status, *_ in responses_to_guesses(customer, path)] == [503]


def test_a_failure_to_queue_the_email_does_not_reveal_the_order(customer: Customer) -> None:
    with mock.patch.object(customer.queue, "change", side_effect=DOWN):
        assert len(responses_to_guesses(customer, "/order")) == 1


@pytest.mark.parametrize("path", FORMS)
def test_the_duration_does_not_reveal_the_order(customer: Customer, path: str) -> None:
    durations = []
    with mock.patch("bookstore.shop.extensions.orchestrator.customers.anonymous_requests.time") as clock:
        clock.monotonic = lambda: len(customer.queue.calls) * 0.05
        for number in (customer.number, UNKNOWN):
            customer.queue.calls.clear()
            send(customer, path, number=number)
            durations.append(clock.monotonic() + customer.sleeps.pop())
    assert durations == pytest.approx([STEP_S, STEP_S])


@pytest.mark.parametrize("path", FORMS)
def test_each_visitor_has_a_limit(customer: Customer, path: str) -> None:
    def status(address: str, to: str = path) -> int:
        return send(customer, to, request={"environ_base": {"REMOTE_ADDR": address}}, number=UNKNOWN).status_code

    # An IPv6 network counts as one visitor.
    limited = [200] * BURST + [429]
    assert [status(f"2001:db8::{number}") for number in range(BURST + 1)] == limited
    assert [status("192.0.2.1") for _ in range(BURST + 1)] == limited
    assert status("198.51.100.1") == 200
    assert sorted(status("192.0.2.1", to) for to in FORMS) == [200, 429]


def test_a_shop_without_email_promises_none() -> None:
    customer = Customer(sends_email=False).orders()
    for response in (customer.client.get("/order"), send(customer, "/order")):
        assert ("does not send email" in response.text, "<form" in main_of(response)) == (True, False)
    for path in ("/withdraw", f"{customer.path}/withdraw"):
        assert "We cannot send an automatic confirmation" in send(customer, path).text


def test_all_mistakes_are_marked_together_and_nothing_typed_is_lost(customer: Customer) -> None:
    response = send(
        customer, "/withdraw", name=" ", number='1"2', email="ada@example", phone="12", comment="</textarea>" * 50
    )
    main = main_of(response)
    marked = re.findall(r'name="(\w+)"[^>]*order-\1-error" aria-invalid="true"', main)
    assert (response.status_code, marked) == (400, ["name", "number", "email", "phone", "comment"])
    assert ('value="1&#34;2"' in main, main.count("&lt;/textarea&gt;"), customer.record.withdrawals) == (True, 50, ())
    assert main_of(send(customer, "/order", number="", email="")).count('aria-invalid="true"') == 2


def test_a_withdrawal_is_recorded_once_and_only_when_it_is_confirmed() -> None:
    customer = Customer(replace(SETTINGS, locale="en-GB", time_zone="Europe/Berlin")).orders().pays()
    review = send(customer, "/withdraw", step="review", comment='Only <i>"Emma"</i>\r\nThanks')
    assert (">Confirm withdrawal</button>" in review.text, customer.record.withdrawals) == (True, ())
    again = customer.client.post("/withdraw", data={**hidden_fields(review), "step": "edit"})
    assert ('value="Ada L."' in again.text, "Thanks</textarea>" in again.text) == (True, True)
    with capture_logs() as logs, mock.patch("time.time_ns", return_value=JULY_MS * 10**6):
        for _ in range(2):
            result = customer.client.post("/withdraw", data={**hidden_fields(review), "step": "confirm"})
    said = f'Name Ada L. Email address {ADA} Your comment Only <i>"Emma"</i> Thanks'
    assert f"order {customer.number}. Date and time 1 July 2026, 12:00:00 (UTC+02:00) {said}" in text_of(result)
    assert [one.is_verified for one in customer.record.withdrawals] == [True]
    assert ("We have put your order on hold" in customer.reads(), said in customer.reads()) == (True, True)
    assert not re.search("Ada|ada@|Emma", str(logs))


def test_a_withdrawal_with_another_address_is_unverified_and_not_on_the_orders_page(customer: Customer) -> None:
    before = customer.reads()
    send(customer, "/withdraw", email=EVE)
    assert ([one.is_verified for one in customer.record.withdrawals], customer.reads()) == ([False], before)


@pytest.mark.parametrize(
    ("stored", "typed"),
    [(PHONE, PHONE), (PHONE, "(020) 7946–0123"), (PHONE, "0044 2079460123"), ("020 7946 0123", "+44 (0)20 7946 0123")],
)
def test_the_orders_phone_number_verifies_a_withdrawal_despite_strangers(stored: str, typed: str) -> None:
    customer = Customer().orders(user={"name": "Ada", "contact": stored}).pays()
    for turn in range(OPEN_UNVERIFIED_MAX):
        send(customer, "/withdraw", comment=str(turn))
    review = send(customer, "/withdraw", step="review", phone=typed)
    customer.client.post("/withdraw", data={**hidden_fields(review), "step": "confirm"})
    assert (customer.record.is_withdrawn, f"Email address {ADA}" in customer.reads()) == (True, True)
    assert MailKind.WITHDRAWAL in [mail.kind for mail in customer.record.mails]


def test_another_phone_number_verifies_nothing_and_gets_the_same_response() -> None:
    customer = Customer().orders(user={"name": "Ada", "contact": PHONE}).pays()
    guesses = [(customer.number, "+44 20 7947 0123"), (customer.number, "7946 0123"), (UNKNOWN, PHONE)]
    responses = set()
    with mock.patch("time.time_ns", return_value=JULY_MS * 10**6):
        for number, phone in (*guesses, (customer.number, PHONE)):
            assert not customer.record.is_withdrawn
            response = send(customer, "/withdraw", number=number, phone=phone)
            responses.add((response.status_code, response.text.replace(number, "").replace(phone, "")))
    assert [status for status, _ in responses] == [200]


def test_a_shop_without_a_url_promises_no_link() -> None:
    customer = Customer(replace(SETTINGS, url="")).orders()
    for response in (customer.client.get("/order"), send(customer, "/order")):
        assert ("We cannot send you the link" in response.text, "<form" in main_of(response)) == (True, False)
    assert links_sent(customer) == 0


@pytest.mark.parametrize("sends_email", [False, True])
def test_an_order_from_a_time_without_email_gets_what_it_asks_for_once_email_is_on(sends_email: bool) -> None:
    customer = Customer(sends_email=sends_email)
    with mock.patch.object(customer.shop.checkout.sales, "sends_email", False):
        customer.orders().pays()
    for path in FORMS:
        send(customer, path)
    assert [mail.kind for mail in customer.record.mails] == ["link", "withdrawal", "newWithdrawal"] * sends_email


def test_a_repeat_is_promised_no_second_confirmation(customer: Customer) -> None:
    path = f"{customer.path}/withdraw"
    assert "We are sending a confirmation" in send(customer, path).text
    customer.queue.commit(words.change(customer.order_id, FinishMail(len(customer.record.mails) - 2, MailState.SENT)))
    text = send(customer, path).text
    assert ("You get no second confirmation" in text, "We are sending" in text) == (True, False)
    assert "you may get no second confirmation" in send(customer, "/withdraw").text


def test_the_orders_link_fills_in_the_form_and_verifies_it() -> None:
    customer = Customer().orders()
    path = f"{customer.path}/withdraw"
    values = re.findall('<input value="([^"]*)"', main_of(customer.client.get(path)))
    assert values == ["Ada Lovelace", customer.number, ADA]
    text = text_of(send(customer, path, number=UNKNOWN, email=EVE))
    assert re.match(f"We have received your withdrawal .* {customer.number}.* order is cancelled.* to {EVE}", text)
    assert [one.is_verified for one in customer.record.withdrawals] == [True]


@pytest.mark.parametrize(("typed", "is_other"), [(ADA.upper(), False), (EVE, True)])
def test_the_orders_link_lets_the_customer_choose_the_address(customer: Customer, typed: str, is_other: bool) -> None:
    assert (
        "readonly"
        not in re.findall('<input[^>]*name="email"[^>]*>', customer.client.get(f"{customer.path}/withdraw").text)[0]
    )
    send(customer, f"{customer.path}/withdraw", email=typed)
    opened = SEALER.open(customer.record.withdrawals[0].statement, statement_owner(customer.order_id))
    assert Statement.decoded(opened) == Statement("Ada L.", "", typed, is_other)


def test_a_withdrawal_that_is_not_verified_is_acknowledged_whether_or_not_the_order_exists(customer: Customer) -> None:
    for number, email in ((customer.number, ADA), (customer.number, EVE), (UNKNOWN, EVE)):
        send(customer, "/withdraw", number=number, email=email)
    assert customer.acknowledged == [(number, Statement("Ada L.", "", EVE)) for number in (customer.number, UNKNOWN)]
    with mock.patch.object(customer.queue, "change", side_effect=DOWN):
        send(customer, "/withdraw", email=EVE)
    assert len(customer.acknowledged) == 2


def test_the_owner_gets_an_unverified_withdrawal_that_the_order_has_no_room_for(customer: Customer) -> None:
    emails = [f"{turn}@example.com" for turn in range(OPEN_UNVERIFIED_MAX + 1)]
    assert {send(customer, "/withdraw", email=email).status_code for email in emails} == {200}
    assert [said.email for _, said in customer.acknowledged] == emails
    assert customer.sent_to_owner == [(customer.number, Statement("Ada L.", "", emails[-1]))]


def test_a_mailbox_gets_few_acknowledgements_and_a_verified_withdrawal_counts_too(customer: Customer) -> None:
    send(customer, "/withdraw")
    spellings = ("ADA@example.com", "a.da+1@example.com", "ada+2@EXAMPLE.com", EVE)
    statuses = {send(customer, "/withdraw", number=UNKNOWN, email=email).status_code for email in spellings}
    assert (statuses, [said.email for _, said in customer.acknowledged]) == ({200}, [*spellings[:2], EVE])


def test_the_whole_shop_sends_few_such_acknowledgements_and_one_mailbox_cannot_use_them_up() -> None:
    limit = AcknowledgementLimit(lambda: now_s)
    now_s = 0
    assert sum(limit.allows(EVE) for _ in range(30)) == 3
    assert sum(limit.allows(f"{number}@example.com") for number in range(30)) == 17
    now_s = 600
    assert [limit.allows(email) for email in (EVE, ADA, "bob@example.com")] == [False, True, False]


def test_an_order_without_an_address_asks_for_one(customer: Customer) -> None:
    customer.is_sent().queue.commit(words.change(customer.order_id, Erase(), bounds=NO_BOUNDS))
    path = f"{customer.path}/withdraw"
    assert "Enter your email address." in send(customer, path, email="").text
    assert re.search(f"Please return the books.* confirmation to {EVE}", text_of(send(customer, path, email=EVE)))


def test_a_withdrawal_beyond_the_orders_limit_is_not_acknowledged(customer: Customer) -> None:
    responses = [send(customer, f"{customer.path}/withdraw", comment=str(n)) for n in range(WITHDRAWALS_MAX + 1)]
    assert [response.status_code for response in responses[-2:]] == [200, 409]
    assert "We have not received your withdrawal" in responses[-1].text


@pytest.mark.parametrize(("has_link", "call"), [(False, "customer"), (True, "customer"), (True, "get_order")])
def test_an_outage_loses_no_text(customer: Customer, has_link: bool, call: str) -> None:
    path = f"{customer.path}/withdraw" if has_link else "/withdraw"
    customer.queue.calls.clear()
    customer.queue.before = fail_first(1, call, DOWN)
    response = send(customer, path, comment="Only Emma")
    assert (response.status_code, "We could not confirm your withdrawal" in response.text) == (503, True)
    assert [part in response.text for part in ("Only Emma", "Ada L.", "unavailable.js")] == [True, True, False]
    assert send(customer, path, comment="Only Emma").status_code == 200


def test_a_withdrawal_that_times_out_is_neither_acknowledged_nor_denied(customer: Customer) -> None:
    with mock.patch.object(customer.queue, "change", side_effect=DeadlineExceeded("slow")):
        text = text_of(send(customer, "/withdraw"))
    assert re.search("We could not confirm your withdrawal .* send them again", text)
    assert "received" not in text


def test_everything_is_translated() -> None:
    with pseudo_locale() as locale:
        customer = Customer(replace(SETTINGS, locale=locale)).orders().pays()
        responses = [
            send(customer, path, **changes)
            for path in (*FORMS, f"{customer.path}/withdraw")
            for changes in (
                {"name": "", "number": "1", "email": "@", "phone": "1"},
                {"step": "review", "phone": PHONE},
                {},
            )
        ]
        text = " ".join((*map(text_of, responses), customer.reads()))
    data = "Ada Lovelace St London Vereinigtes Königreich Book Standard INV UTC"
    assert untranslated(re.sub(r"\d+\. \w+ \d{4}", "", text), data) == []
