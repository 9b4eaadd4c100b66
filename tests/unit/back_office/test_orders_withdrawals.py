"""A customer's withdrawal, as the owner sees it in the back office and in the terminal."""

from datetime import datetime

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing.bill_events import Refund
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import opened, press, withdraw
from tests.unit.shop.example_settings import store
from utils.settings.schema import ShopSettings


def test_a_withdrawal_leads_today_and_holds_the_order_until_it_is_dealt_with(office: LocalOffice) -> None:
    queue, number = office.queue, withdraw(office, office.queue.paid_order())
    for _ in range(6):
        withdraw(office, queue.order(), is_verified=False)
    today = office.get("/office/").text
    assert "To pack 0" in today
    assert today == Containing(f"Withdrawal {number}", "Refund", "31 Mar 2030")
    assert "1 order is held by a withdrawal." in queue.output("pack")
    assert queue.run("ship", number)[1] == Containing(number, "cannot be shipped", "withdrawal")
    page = opened(office, number)
    assert "<i>Ada</i> other@example.com Only <b>Emma</b>." in page.text
    assert "The customer withdrew from the order. 17 Mar 2030" in page.text
    assert "Mark as shipped" not in page.text
    page = office.submit(page, "Mark as dealt with")
    assert ("Only <b>Emma</b>." in page.text, "Mark as shipped" in page.text) == (True, True)


def test_a_withdrawal_from_an_unpaid_order_is_on_today_until_it_is_dismissed(office: LocalOffice) -> None:
    number = withdraw(office, office.queue.order(notify=False))
    assert office.get("/office/").text == Containing(f"Withdrawal {number}", "unpaid order")
    page = opened(office, number)
    assert "Only <b>Emma</b>." in page.text
    assert "acknowledge it yourself" in page.text
    office.submit(page, "Dismiss")
    assert "has withdrawn" not in office.get("/office/").text


def test_the_owner_need_not_acknowledge_what_the_shop_does(office: LocalOffice) -> None:
    assert "acknowledge it yourself" not in opened(office, withdraw(office, office.queue.paid_order(notify=True))).text


def test_a_stale_page_does_not_close_a_later_withdrawal(office: LocalOffice) -> None:
    page = opened(office, number := withdraw(office, office.queue.paid_order(), is_verified=False))
    withdraw(office, number)
    assert office.submit(page, "Mark as dealt with").status == 409
    assert office.queue.record(number).is_withdrawn


def test_the_packer_is_warned_of_an_unverified_withdrawal(office: LocalOffice) -> None:
    number = withdraw(office, office.queue.paid_order(), is_verified=False)
    assert "An unverified withdrawal names this order" in office.get("/office/").text
    assert f"Order {number} has an unverified withdrawal" in office.get("/office/orders/slips").text
    assert f"Order {number} has an unverified withdrawal" in office.queue.output("pack")


def test_a_withdrawn_order_cannot_be_collected(office: LocalOffice) -> None:
    number = office.queue.paid_order("onCollection", delivery=replace(ADA, collect=True))
    office.queue.output("ready", number)
    assert "it is held by a withdrawal" in office.queue.run("collected", withdraw(office, number))[1]


def test_the_terminal_shows_closes_and_erases_a_withdrawal(office: LocalOffice) -> None:
    queue, number, other = office.queue, office.queue.paid_order(), office.queue.paid_order()
    queue.output("ship", number)
    shown = queue.output("show", withdraw(office, number))
    assert "from <i>Ada</i>, other@example.com\n    comment: Only <b>Emma</b>.\ufffd[2J" in shown
    assert "the 14 days for a refund end on 2030-0" in shown
    assert [it in queue.output("list", "--withdrawn") for it in (number, other)] == [True, False]
    assert f"order {number} has an open withdrawal: nothing was erased" in queue.run("erase", "--order", number)[1]
    assert queue.output("close-withdrawal", number).endswith(f"The withdrawal from order {number} is dealt with.\n")
    assert "has no open withdrawal" in queue.output("close-withdrawal", number)
    press(office, number, "Erase customer")
    assert "the statement is erased" in queue.output("show", number)


def test_an_erased_customer_who_withdraws_is_erased_again_by_their_address(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.output("ship", number)
    queue.output("erase", "--order", number)
    queue.output("close-withdrawal", withdraw(office, number))
    assert "No order" in queue.run("erase", "somebody@example.com")[1]
    assert "<i>Ada</i> other@example.com" in opened(office, number).text
    queue.output("erase", "Other@example.com")
    assert not any(text in opened(office, number).text for text in ("Ada", "other@example.com"))


def test_the_reason_for_a_refund_after_an_erasure_can_be_erased_too(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.output("ship", number)
    assert "Erase customer" not in press(office, number, "Erase customer").text
    queue.output("refund", number, "--reason", "Ada has moved.")
    assert "Ada has moved." in opened(office, number).text
    assert "Ada has moved." not in press(office, number, "Erase customer").text


@pytest.mark.parametrize("is_refunded", [True, False])
def test_a_withdrawn_order_stays_listed_while_the_shop_keeps_its_delivery(
    office: LocalOffice, is_refunded: bool
) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.output("ship", number)
    withdraw(office, number)
    copies = {item.book_key: item.quantity for item in queue.record(number).items}
    queue.happens(number, Refund("books", "olga", copies=copies))
    queue.work()
    assert "the customer has withdrawn, but £2.90 is not refunded" in queue.output("list", "--attention")
    assert "Refund it by 31 Mar 2030." in office.get("/office/").text
    page = opened(office, number)
    assert "The customer has withdrawn, but £2.90 is not refunded" in page.text
    if is_refunded:
        queue.run("refund", number, "--reason", "Withdrawn")
        queue.work()
        assert queue.bill(number).refunded_cents == 2_790
    else:
        office.submit(page, "Mark as dealt with")
    assert number not in queue.output("list", "--attention")


@pytest.mark.parametrize(
    ("withdrawn", "last_day"), [("2030-03-21 23:30+01:00", "2030-04-04"), ("2030-10-21 00:30+02:00", "2030-11-04")]
)
def test_the_14_days_are_calendar_days_when_the_clocks_change(
    office: LocalOffice, withdrawn: str, last_day: str
) -> None:
    office.queue.settings = ShopSettings(time_zone="Europe/Berlin")
    store(office.shop, office.queue.settings)
    at_ms = int(datetime.fromisoformat(withdrawn).timestamp()) * 1_000
    number = withdraw(office, office.queue.paid_order(), at_ms=at_ms)
    assert f"end on {last_day}" in office.queue.output("show", number)
    shown = f"4 {datetime.fromisoformat(last_day):%b %Y}"
    assert f"Refund it by {shown}." in office.get("/office/").text
    assert f"until {shown}" in opened(office, number).text
