"""Payments, reversals and differences, on an order's page and with `bookstore orders`."""

import re

import pytest

from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bookings import Payment
from bookstore.shop.rules.record.mail import MailKind
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.bookstore.local_queue import NOW_MS
from tests.support.order_queue import words
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import STALE, opened, press
from utils.domain.order import BillTerms, Seller, Tender

INVOICED = BillTerms(due_at_ms=10**14, seller=Seller("1 High St"))


def reversible(page: Page) -> list[int]:
    return [int(number) for number in re.findall(r"Reverse entry ([0-9]+)", page.text)]


def test_a_mistyped_late_transfer_is_corrected_without_an_email_about_it(office: LocalOffice) -> None:
    number = office.queue.order(notify=True)
    page = office.submit(press(office, number, "Cancel order"), "Record payment", amount="1300")
    page = office.submit(page, "Reverse entry 1")
    assert ("You owe" in page.text, reversible(page)) == (False, [])
    page = office.submit(office.submit(page, "Record payment", amount="13.00"), "I have returned the money")
    assert re.search(r"£1,300.00 was received.*£1,300.00 was reversed.*£13.00 was refunded", page.text)
    amounts = {refund.refund_id: refund.amount_cents for refund in office.queue.bill(number).refunds}
    mails = office.queue.record(number).mails
    assert [amounts[mail.refund_id] for mail in mails if mail.kind is MailKind.REFUNDED] == [1_300]


def test_a_short_transfer_is_written_off_and_its_documents_are_linked(office: LocalOffice) -> None:
    number = office.queue.order(terms=INVOICED)
    assert "Write off" not in opened(office, number).text
    page = office.submit(press(office, number, "Record payment", amount="27.75"), "Write off £0.15")
    assert "Paid To pack" in page.text
    assert "Received £27.75 Written off £0.15" in page.text
    assert reversible(page) == [1, 3]
    link, name = re.findall(r'href="([^"]+)">Invoice ([^<]+)<', page.html)[0]
    assert name in office.get(link).text
    assert f"sale, £27.90, by Owner (back office), Invoice {name}\n" in office.queue.output("show", number)


@pytest.mark.parametrize(
    ("button", "result"), [("Repay £27.90", "You owe the customer £27.90"), ("Keep £27.90", "Overpayment kept £27.90")]
)
def test_a_second_equal_payment_is_repaid_or_kept(office: LocalOffice, button: str, result: str) -> None:
    page = office.submit(press(office, office.queue.order(), "Record payment"), "Record payment", amount="27.90")
    assert "Overpaid To pack" in office.get("/office/orders", view="attention").text
    assert office.get(f"{page.path}/refund").text == Containing("only the £27.90", "too much")
    assert result in office.submit(page, button).text


def test_only_the_difference_that_the_owner_saw_is_written_off(office: LocalOffice) -> None:
    seen = press(office, number := office.queue.order(), "Record payment", amount="27.75")
    press(office, number, "Reverse entry 1")
    assert STALE in office.submit(seen, "Write off £0.15").text
    assert "nothing was changed" in office.queue.run("settle", number, "--write-off", "0.15")[1]
    assert not office.queue.bill(number).is_paid


@pytest.mark.parametrize("amount", ["10.00", "27.90"])
def test_a_payment_whose_response_was_lost_is_recorded_once(office: LocalOffice, amount: str) -> None:
    number, office.queue.lose = office.queue.order(), "RecordBooking"
    page = office.submit(press(office, number, "Record payment", amount=amount), "Record payment")
    assert "not recorded twice" in page.text
    assert f"Received £{amount}" in page.text


def test_stripes_entries_cannot_be_changed(office: LocalOffice) -> None:
    page = opened(office, office.queue.paid_order())
    assert ("1 Payment" in page.text, reversible(page), "Record payment" in page.text) == (True, [], False)


def test_a_shipped_order_whose_payment_is_reversed_asks_for_the_money(office: LocalOffice) -> None:
    page = office.submit(press(office, office.queue.paid_order("prepayment"), "Mark as shipped"), "Reverse entry 1")
    assert page.text == Containing("£27.90 is missing", "left the shop")
    assert ("Cancel order" in page.text, "Edit address" in page.text) == (False, False)
    assert "Paid Shipped" in office.submit(page, "Record payment").text


def test_each_event_keeps_its_own_amount_time_and_author(office: LocalOffice) -> None:
    number = office.queue.order(terms=INVOICED)
    order_id = office.queue.record(number).order_id
    april, may, june = (NOW_MS + days * 86_400_000 for days in (30, 60, 90))
    for command in (
        words.on_bill(order_id, Payment("a", 2_000, Tender.CASH), NOW_MS, "Ann"),
        words.on_bill(order_id, Payment("b", 790), april, "Bob"),
        words.on_bill(order_id, events.Refund("k", "Cy", "Torn.", amount_cents=300), may),
    ):
        office.queue.harness.commit(command)
    office.queue.work()
    repaid = events.Repaid((office.queue.bill(number).refunds[0].refund_id,))
    office.queue.harness.commit(words.on_bill(order_id, repaid, june, "Di"))
    assert (
        "A payment of £20.00 was received. Mar Cash By Ann A payment of £7.90 was received. Apr Bank transfer By Bob "
        "A refund of £3.00 was requested. May Torn. By Cy £3.00 was refunded. Jun Cash By Di"
    ) in re.sub(r"[0-9]+ (...) 2030, [0-9:]+", r"\1", opened(office, number).text)


def test_the_command_adds_an_equal_payment_only_with_a_key_or_after_a_reversal(office: LocalOffice) -> None:
    queue = office.queue
    number, queue.lose = queue.order(), "RecordBooking"
    pay = ("payment", number, "--method", "cash", "--operator", "Ann", "--amount")
    assert "safe to repeat" in queue.run(*pay, "10")[1]
    assert "not recorded twice" in queue.output(*pay, "10.00")
    assert "£7.90 is missing" in queue.output(*pay, "10", "--key", "second")
    for _ in range(2):
        assert "£17.90 is missing" in queue.output("reverse", number, 1, "--operator", "Bob")
    assert "£7.90 is missing" in queue.output(*pay, "10")
    shown = queue.output("show", number)
    assert "£20.00 received in total; £7.90 missing" in shown
    assert re.search(r"entry 3: [-0-9: ]+, reversal of entry 1, -£10.00, Cash, by Bob\n", shown)
    assert queue.run("reverse", number, 9)[1] == Containing("no entry 9", "`orders show`")


@pytest.mark.parametrize(
    ("amount", "option", "end"),
    [("27.75", "--write-off", "received."), ("28.05", "--keep", "received."), ("28.05", "--repay", "000-013`.")],
)
def test_the_command_settles_a_difference_once(office: LocalOffice, amount: str, option: str, end: str) -> None:
    queue, number = office.queue, office.queue.order()
    assert f"{option} 0.15`" in queue.output("payment", number, "--amount", amount)
    settled = queue.output("settle", number, option, "0.15")
    assert settled.startswith(f"Order {number} is paid: £{amount} received.")
    assert settled.endswith(f"{end}\n")
    assert queue.output("settle", number, option, "0.15") == Containing("No difference", settled)
    assert f"`orders payment {number} --amount AMOUNT`" in queue.run("paid", number, "--amount", "50")[1]
