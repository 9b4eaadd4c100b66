"""Tests the counter's basket, payment, returns and takings."""

import contextlib
import re
import secrets
from collections.abc import Iterator
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.back_office.till import current_till
from bookstore.shop.books import catalogue
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.sales import bills, counter, refunds
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import LIVE, copies, scan, sell, website_sells_first
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_database import lose_response
from tests.support.bookstore.local_executors import LocalExecutors
from tests.support.wording import Containing
from tests.unit.shop.example_settings import store
from utils.catalogue.details import own_book_id
from utils.domain.order import ITEMS_MAX, PricedItem, Tender
from utils.domain.order_number import order_number
from utils.rpc.errors import Unavailable
from utils.settings.schema import ShopSettings

COUNTER = "/office/counter"


@pytest.fixture(autouse=True)
def kelp(office: LocalOffice, executors: LocalExecutors) -> str:
    store(office.shop, LIVE)
    return add(office.shop, isbn=HOBBIT)


@contextlib.contextmanager
def losing_the_cookie(office: LocalOffice) -> Iterator[None]:
    cookie = office.client.get_cookie(f"{office.app.config['SESSION_COOKIE_NAME']}_till", path=COUNTER)
    assert cookie
    yield
    office.client.set_cookie(cookie.key, cookie.value, path=COUNTER)


def test_a_basket_is_edited_and_belongs_to_one_browser(office: LocalOffice) -> None:
    add(office.shop, "Emma", sku="E-1", price="4")
    scan(office, copies="2")
    page = scan(office, "E-1")
    for button, total in (("+1 Emma", "33.00"), ("−1 Kelp", "20.50"), ("Remove Emma", "12.50")):
        assert f"Total €{total}" in (page := office.submit(page, button)).text
    with mock.patch.object(office, "client", office.app.test_client()):
        office.log_in()
        assert "The basket is empty" in office.get(COUNTER).text
    assert "The basket is empty" in office.submit(office.get(COUNTER), "Empty the basket").text
    assert copies(office) == 5


def test_the_largest_till_fits_into_a_cookie(office: LocalOffice) -> None:
    with office.app.test_request_context(COUNTER, method="POST"):
        till = current_till()
        for factor in (47, 31):
            till.start_payment(Tender.CASH, 10**9, 10**9, "EUR")
            for number in sorted(range(1, ITEMS_MAX + 1), key=lambda number: number * factor % 101):
                till.add(own_book_id(str(number)), number * factor, secrets.token_hex(16))
        with pytest.raises(InvalidInputError, match="at most 100 different books"):
            till.add("one more", 1, "")
        assert len(office.app.process_response(office.app.response_class()).headers["Set-Cookie"]) < 4_093


def test_a_scan_whose_cookie_is_lost_counts_once_when_it_is_repeated(office: LocalOffice) -> None:
    page = scan(office)
    with losing_the_cookie(office):
        office.submit(page, "Enter", code=HOBBIT)
    assert "Basket: 2 copies" in office.submit(page, "Enter", code=HOBBIT).text


def test_a_cash_sale_shows_the_change_and_links_its_receipt(office: LocalOffice) -> None:
    basket = scan(office, copies="2")
    for received in ("24.99", "lots", HOBBIT):
        assert office.submit(basket, "Cash", received=received).status == 422
    page = office.submit(basket, "Cash", received="30")
    assert page.text == Containing("change due €5.00", "Sold 2", "€25.00", "cash")
    assert "€25.00" in office.get(re.findall(r'href="([^"]+)">Receipt', page.html)[0]).text
    scan(office, copies="2")
    assert "The basket had changed" in office.submit(basket, "Cash").text
    assert copies(office) == 3


def test_a_copy_that_the_website_took_keeps_the_basket(office: LocalOffice) -> None:
    basket = scan(office, copies="5")
    with website_sells_first(office):
        page = office.submit(basket, "Cash")
    assert page.text == Containing("Nothing was sold", "4 of 5", "“Kelp”")
    assert "Sold 4 copies" in office.submit(office.submit(page, "−1 Kelp"), "Cash").text


def test_a_copy_that_the_stock_does_not_know_is_counted_in_once_and_sold(
    office: LocalOffice, executors: LocalExecutors, kelp: str
) -> None:
    catalogue.change_stock(office.shop, "Kelp", -5)
    page = sell(office)
    assert page.text == Containing("Nothing was sold", "“Kelp”", "sold out")
    office.database.faults = [lose_response]
    failed = office.submit(page, "Count in 1 copy of Kelp")
    assert "Sold 1 copy" in office.submit(office.submit(failed, "Try again"), "Cash").text
    assert (copies(office), len(executors.records)) == (0, 1)
    assert "Count +1" in office.get(f"/office/books/{kelp}").text


def test_a_copy_is_counted_in_only_after_the_orders_that_hold_one_were_named(office: LocalOffice, kelp: str) -> None:
    page = scan(office, copies="6")
    office.database.sell("Kelp")
    number = office.queue.order(items=(PricedItem("Kelp", 1, 2_500),))
    catalogue.change_stock(office.shop, "Kelp", 1)
    page = office.submit(page, "Count in 1 copy of Kelp")
    assert "this button did nothing" in page.text
    assert page.text == Containing("committed", number, "not sell")
    assert "7 on hand = 6 available + 1 committed" in office.submit(page, "Count in 1 copy of Kelp").text
    office.submit(office.get(f"/office/books/{kelp}"), "Save", copies="0")
    text = office.get(COUNTER).text
    assert f"order {number} cannot be filled" in text
    assert "Count in" not in text


@pytest.mark.parametrize("price", ["9.00", "15.00"])
def test_only_the_total_that_was_shown_is_taken(office: LocalOffice, price: str) -> None:
    basket = scan(office)
    catalogue.edit_book(office.shop, "Kelp", price=price)
    page = office.submit(basket, "Cash")
    assert f"The total has changed to €{price}." in page.text
    assert f"Sold 1 copy for €{price}" in office.submit(page, "Cash").text


@pytest.mark.parametrize("fault", ["queue", "executors", "response"])
def test_a_sale_with_an_unknown_outcome_is_kept_and_made_once(office: LocalOffice, fault: str) -> None:
    with {
        "queue": mock.patch.object(office.queue.harness, "call", side_effect=Unavailable("no node leads")),
        "executors": mock.patch.object(office.queue, "executors_run", new=False),
        "response": mock.patch.object(office.queue, "lose", "EnterOrder"),
    }[fault]:
        assert sell(office, copies="2").status == 503
        page = scan(office)
    assert "The sale of €25.00 is not confirmed yet 2 × Kelp" in page.text
    with losing_the_cookie(office):
        office.submit(page, "Try again")
    assert re.search("Sold 2 copies.*Basket: 1 copy", office.submit(page, "Try again").text)
    assert (copies(office), len(office.activity())) == (3, 1)


def test_nothing_is_ordered_before_the_browser_has_the_payment(office: LocalOffice, executors: LocalExecutors) -> None:
    form = scan(office).form("Cash")
    office.client.post(form.action, data={**form.fields, "tender": "cash"})
    assert "is not confirmed yet" in office.get(COUNTER).text
    assert executors.records == []


def test_a_sold_basket_that_another_tab_brings_back_is_not_sold_again(office: LocalOffice) -> None:
    basket = scan(office, copies="2")
    with losing_the_cookie(office):
        office.submit(basket, "Cash")
    assert re.search("An earlier attempt went through.*Sold 2 copies.*Basket: 1 copy", sell(office).text)
    assert copies(office) == 3


@pytest.mark.parametrize("fault", [("executors_run", False), ("lose", "EditBill")])
def test_a_return_refunds_and_restocks_once(office: LocalOffice, kelp: str, fault: tuple[str, object]) -> None:
    sell(office, "Card terminal", copies="3")
    catalogue.edit_book(office.shop, kelp, price="99")
    with mock.patch.object(office.queue, *fault):
        failed = office.submit(scan(office, mode="return"), "Return 1 of Kelp")
    page = office.submit(failed, "Try again")
    assert re.search("Pay back €12.50 by card terminal.*€12.50 refunded .* Kelp 3 sold, 1 returned", page.text)
    assert "only 2 × Kelp left" in office.submit(page, "Return 1 of Kelp", copies="3").text
    assert copies(office) == 3
    by = r"\d+ \w+ \d+, \d\d:\d\d Owner \(back office\)"
    assert re.search(rf"Return, Order \S+ \+1 {by} Sale, Order \S+ −3 {by}", office.get(f"/office/books/{kelp}").text)


def test_a_sale_is_found_by_its_number_or_its_book(office: LocalOffice, executors: LocalExecutors) -> None:
    sell(office)
    number, online = order_number(executors.records[0].position), office.queue.paid_order()
    for code in (number, "kel"):
        assert f"Order {number}" in scan(office, code, mode="return").text
    catalogue.remove_book(office.shop, "Kelp")
    add(office.shop, isbn=HOBBIT, condition="Good")
    office.submit(scan(office, mode="return"), "Return 1 of Kelp")
    assert "No sale found" in scan(office, mode="return").text
    assert "not marked as shipped or collected" in scan(office, online, mode="return").text
    assert office.post(f"{COUNTER}/returns/{office.queue.record(online).order_id}", line=1, copies=1).status == 409


def test_the_takings_keep_cash_terminal_and_practice_apart(office: LocalOffice) -> None:
    sell(office, "Card terminal")
    sell(office, copies="3")
    office.submit(scan(office, mode="return"), "Return 1 of Kelp")
    with mock.patch.object(ShopSettings, "is_live", new=False):
        assert re.search(r"in cash \(simulated\).*a sale is for practice", sell(office).text)
    assert (
        "Takings €37.50 Method Received Paid back Net Cash €37.50 €12.50 €25.00 Card terminal €12.50 €0.00 €12.50 "
        "Simulated takings €12.50"
    ) in office.get(f"{COUNTER}/takings").text
    assert "No takings" in office.get(f"{COUNTER}/takings", day="2020-01-01").text
    assert office.get(f"{COUNTER}/takings", day="soon").status == 422


def test_two_lines_of_one_page_are_each_returned_once(office: LocalOffice, executors: LocalExecutors) -> None:
    add(office.shop, "Emma", sku="E-1", price="4")
    scan(office, "E-1", copies="2")
    sell(office, copies="2")
    page = scan(office, order_number(executors.records[0].position), mode="return")
    *_, page = [office.submit(page, f"Return 1 of {title}") for title in ("Emma", "Kelp") * 2]
    assert re.search("already been sent.*Emma 2 sold, 1 returned.*Kelp 2 sold, 1 returned", page.text)


def test_a_return_follows_a_corrected_payment_unless_the_owner_chooses_otherwise(
    office: LocalOffice, executors: LocalExecutors
) -> None:
    sell(office, copies="3")
    order_id = executors.records[0].order_id
    bills.reverse_entry(office.shop, order_id, 1, operator="Ada")
    assert "it is not paid" in scan(office, mode="return").text
    bills.add_payment(office.shop, order_id, "37.50", key="again", operator="Ada", tender=Tender.TERMINAL)
    page = office.submit(scan(office, mode="return"), "Return 1 of Kelp")
    assert re.search("Pay back €12.50 by card terminal.*Counter sale · Card terminal", page.text)
    page = office.submit(page, "Return 1 of Kelp", tender="cash")
    assert ("Pay back €12.50 in cash." in page.text, page.value("tender")) == (True, "cash")
    assert (
        "Transfer €12.50 to the customer" in office.submit(page, "Return 1 of Kelp", tender=Tender.TRANSFER.value).text
    )
    assert "You owe the customer €12.50" in office.get(f"/office/orders/{order_id}").text
    assert re.search(r"Cash \S+ \S+ -€12.50 Card terminal €37.50 €12.50 €25.00", office.get(f"{COUNTER}/takings").text)


def shipped(office: LocalOffice) -> str:
    number = office.queue.paid_order(items=(PricedItem("Kelp", 1, 2_500),))
    office.queue.output("ship", number)
    return number


@pytest.mark.parametrize(
    ("state", "words"),
    [(RefundState.SUCCEEDED, "Stripe refunds £25.00 to"), (RefundState.OWED, "Stripe has not refunded £25.00")],
)
def test_a_payment_by_stripe_is_never_paid_back_at_the_counter(
    office: LocalOffice, state: RefundState, words: str
) -> None:
    number, office.queue.stripe_refunds = shipped(office), state
    page = scan(office, mode="return")
    assert re.search(f"Order {number} .* Ada · Stripe · £27.90 Stripe refunds", page.text)
    page = office.submit(page, "Return 1 of Kelp", tender="cash")
    assert re.search(f"{words}.*The other £2.90 can be refunded on the order’s page.", page.text)
    assert [(it.state, it.restocked) for it in office.queue.bill(number).refunds] == [(state, True)]


def test_the_last_copy_is_returned_for_what_goodwill_has_left(office: LocalOffice, executors: LocalExecutors) -> None:
    sell(office)
    order_id = executors.records[0].order_id
    refunds.refund_part(office.shop, order_id, operator="Ann", reason="Scuffed.", amount="2")
    for _ in range(2):
        _, refund = counter.return_copies(office.shop, order_id, 1, 1, key="1", operator="Ann", wait_s=0)
        assert (refund.amount_cents, refund.state, copies(office)) == (1_050, RefundState.REPAID, 5)


def test_the_counter_offers_what_is_left_to_refund_and_pays_only_that(
    office: LocalOffice, executors: LocalExecutors
) -> None:
    catalogue.edit_book(office.shop, "Kelp", price="20")
    add(office.shop, "Map", sku="M-1", price="2.80")
    scan(office, "M-1")
    sell(office)
    stale = scan(office, mode="return")
    refunds.refund_part(office.shop, executors.records[0].order_id, operator="Ann", reason="Scuffed.", amount="5")
    assert office.submit(stale, "Return 1 of Kelp").text == Containing("now €17.80", "nothing was done")
    assert "Refund €17.80, which is all that is left" in (page := scan(office, mode="return")).text
    assert "Pay back €17.80 in cash." in office.submit(page, "Return 1 of Kelp").text


def test_a_basket_is_sold_only_in_the_currency_that_it_showed(office: LocalOffice, executors: LocalExecutors) -> None:
    basket = scan(office)
    with mock.patch.object(office.queue.harness, "call", side_effect=Unavailable("no node leads")):
        office.submit(basket, "Cash")
    store(office.shop, replace(LIVE, currency="JPY"))
    assert "The sale of €12.50 is not confirmed yet" in (page := office.get(COUNTER)).text
    assert "The total has changed to ¥1,250." in office.submit(page, "Try again").text
    assert "currency is now JPY, so nothing was sold" in office.submit(basket, "Cash", received="12.50").text
    assert not executors.records


def test_a_disputed_payment_is_not_refunded_at_the_counter(office: LocalOffice) -> None:
    number, page = shipped(office), scan(office, mode="return")
    office.queue.happens(number, events.Disputed("du_1", DisputeState.OPEN, 2_790))
    assert "its payment is disputed" in office.submit(page, "Return 1 of Kelp").text
    assert office.queue.bill(number).refunds == ()
