"""The forms that change an order: each acts once, refuses to act on a stale order, and keeps what was typed."""

import pytest

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.record.bill import BillState, RefundState
from bookstore.shop.rules.record.disputes import DisputeState
from tests.support.back_office.local_office import LocalOffice
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import STALE, confirm, opened, press
from utils.domain.order import PricedItem, Reason

LINK = "https://carrier.example/track?id=1&lang=en"


def test_a_transfer_pays_the_order_once_it_is_complete(office: LocalOffice) -> None:
    number = office.queue.order()
    page = press(office, number, "Record payment", amount="twenty")
    assert (page.status, page.value("amount")) == (422, "twenty")
    page = office.submit(page, "Record payment", amount="20")
    assert "£7.90 is missing" in page.text
    assert "Paid To pack" in office.submit(page, "Record payment").text
    assert office.activity() == [Containing("£20.00", number, "unpaid"), Containing("£7.90", number, "is paid")]


def test_a_stale_form_does_not_add_to_a_newer_payment(office: LocalOffice) -> None:
    stale = opened(office, number := office.queue.order())
    press(office, number, "Record payment", amount="20")
    page = office.submit(stale, "Record payment", amount="5")
    assert (page.status, STALE in page.text, page.value("amount")) == (409, True, "5")
    assert STALE in office.submit(stale, "Cancel order").text
    assert office.queue.bill(number).received_cents == 2_000


def test_money_for_a_cancelled_order_is_owed_until_its_return_is_confirmed(office: LocalOffice) -> None:
    number = office.queue.order()
    page = office.submit(press(office, number, "Cancel order"), "Record payment", amount="27.90")
    assert "You owe the customer £27.90" in page.text
    assert "£27.90 was refunded by hand" in office.submit(page, "I have returned the money").text
    assert office.queue.bill(number).state is BillState.REFUNDED


def test_a_flagged_order_shows_its_reasons_and_waits_for_approval(office: LocalOffice) -> None:
    number = office.queue.paid_order(review_reasons=(Reason("fraud_high_amount", "The amount is high."),))
    page = opened(office, number)
    assert page.text == Containing("fraud", "The amount is high.")
    assert "Mark as shipped" not in page.text
    assert "Paid To pack" in office.submit(page, "Approve order").text


def test_a_notice_that_the_owner_has_not_seen_still_holds_the_order(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    office.queue.happens(number, events.Noticed("one", "The first notice."))
    page = opened(office, number)
    office.queue.happens(number, events.Noticed("two", "The second notice."))
    assert office.submit(page, "Release hold").text == Containing("on hold", "The second notice.", "Release hold")


def test_an_order_is_shipped_with_a_link_and_can_be_unmarked(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    page = press(office, number, "Mark as shipped", tracking_url="javascript:alert(1)")
    assert (page.status, page.value("tracking_url")) == (422, "javascript:alert(1)")
    page = office.submit(page, "Mark as shipped", tracking_url=LINK)
    assert "Track the parcel" in page.text
    page = office.submit(page, "Save tracking", tracking_url=LINK + "2")
    assert page.value("tracking_url") == LINK + "2"
    assert "Paid To pack" in office.submit(page, "Mark as not shipped").text


def test_an_order_whose_address_changed_after_printing_is_not_shipped_with_the_others(office: LocalOffice) -> None:
    first, moved = office.queue.paid_order(), office.queue.paid_order()
    printed = office.get("/office/orders/slips")
    office.submit(opened(office, moved, "/address"), "Save address", street="2 Oak St")
    links = {f"tracking_url_{office.queue.record(number).order_id}": LINK for number in (first, moved)}
    page = office.submit(printed, "Mark 2 orders as shipped", **links)
    assert page.text == Containing(moved, "has changed", "not marked")
    assert "2 Oak St" in page.text
    assert [office.queue.record(number).is_sent for number in (first, moved)] == [True, False]
    assert "Nothing to pack" in office.submit(page, "Mark 1 order as shipped").text
    assert opened(office, moved).value("tracking_url") == LINK


def test_each_line_of_a_street_has_a_box_of_one_line(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    form = opened(office, number, "/address")
    assert "<textarea" not in form.html
    office.submit(form, "Save address", street="2 Oak St", street2="Flat 3")
    saved = opened(office, number, "/address")
    assert (saved.value("street"), saved.value("street2")) == ("2 Oak St", "Flat 3")


def test_an_address_is_checked_and_a_stale_one_is_not_saved(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    stale = opened(office, number, "/address")
    page = office.submit(opened(office, number, "/address"), "Save address", recipient="Bob", street="")
    assert (page.status, page.value("recipient")) == (422, "Bob")
    assert "Bob Flat 3 2 Oak St Austin" in office.submit(page, "Save address", street="2 Oak St", street2="Flat 3").text
    page = office.submit(stale, "Save address", street="3 Elm St")
    assert (STALE in page.text, page.value("street")) == (True, "3 Elm St")
    assert "The saved address is: Bob, Flat 3, 2 Oak St" in page.text
    assert office.activity() == [f"Corrected the address of order {number}."]
    assert f"Changes in the back office {office.activity()[0]}" in opened(office, number).text


@pytest.mark.parametrize(
    ("method", "typed", "message"),
    [
        ("stripe", {}, "Refunded £27.90"),
        ("stripe", {"extent": "part", "copies_1": "1", "copies_2": "0"}, "Refunded £10.00"),
        ("stripe", {"extent": "part", "amount": "3,50"}, "Refunded £3.50"),
        ("prepayment", {}, "Requested a refund of £27.90"),
    ],
)
def test_a_refund_form_that_is_sent_twice_refunds_once(
    office: LocalOffice, method: str, typed: dict[str, str], message: str
) -> None:
    page = opened(office, number := office.queue.paid_order(method), "/refund")
    question = office.submit(page, "Refund", reason="Damaged.", **typed)
    for _ in range(2):
        confirm(office, question)
    assert office.activity() == [f"{message} for order {number}."]
    assert len(office.queue.bill(number).refunds) == 1


@pytest.mark.parametrize(("method", "way"), [("stripe", "to the customer's card"), ("prepayment", "by bank transfer")])
def test_a_refund_is_made_only_for_the_sum_that_was_confirmed(office: LocalOffice, method: str, way: str) -> None:
    number = office.queue.paid_order(method, items=(PricedItem("Emma", 4, 899),), amount_cents=3_886)
    page = office.submit(opened(office, number, "/refund"), "Refund", extent="part", copies_1="3", reason="Torn.")
    assert f"Refund £26.97 {way}? It cannot be undone." in page.text
    page = office.submit(page, "Yes, refund £26.97", delivery="yes")
    assert (f"Refund £29.87 {way}?" in page.text, office.queue.bill(number).refunds) == (True, ())
    confirm(office, page)
    assert [refund.amount_cents for refund in office.queue.bill(number).refunds] == [2_987]


def test_other_questions_about_money_name_the_sum_and_the_method(office: LocalOffice) -> None:
    page = press(office, office.queue.order(), "Record payment", amount="30", tender="cash")
    for question in ("Cancel this order, refund £30.00 in cash,", "Repay £2.10 in cash?", "payment of £30.00 (Cash)?"):
        assert question in page.html


def test_a_test_payment_is_refunded_as_a_whole_even_after_going_live(office: LocalOffice) -> None:
    number = office.queue.order("card")
    office.queue.harness.commit(commands.SetLive(live=True))
    page = office.submit(opened(office, number, "/refund"), "Refund", reason="Lost.")
    assert "Refund £27.90 to the test payment?" in page.text
    assert "A refund of £27.90 is in progress." in confirm(office, page).text


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ({"amount": "3"}, "Choose “Part of the order”"),
        ({"extent": "part"}, "A partial refund needs copies, the delivery or an amount."),
        ({"extent": "part", "amount": "30"}, "Order 000-013: only £27.90 of its payment is left"),
        ({"extent": "part", "copies_1": "3"}, "only 2 × Emma left"),
        ({"extent": "part", "copies_1": "-1"}, "Enter a whole number"),
        ({"reason": " "}, "Enter the reason"),
    ],
)
def test_a_wrong_refund_is_explained_and_not_made(office: LocalOffice, typed: dict[str, str], message: str) -> None:
    number = office.queue.paid_order()
    page = office.submit(opened(office, number, "/refund"), "Refund", **{"reason": "Damaged."} | typed)
    assert message in page.text
    assert {name: page.value(name) for name in typed} == typed
    assert office.queue.bill(number).refunds == ()


def test_a_refund_whose_response_is_lost_is_not_made_again(office: LocalOffice) -> None:
    number, office.queue.lose = office.queue.paid_order(), "EditBill"
    page = office.submit(opened(office, number, "/refund"), "Refund", extent="part", amount="3", reason="Torn.")
    assert (page := confirm(office, page)).status == 503
    assert "already made a refund" in office.submit(page, "Refund", amount="4").text
    assert "Refunded £3.00" in office.submit(page, "Refund").text
    assert office.queue.bill(number).refunded_cents == 300


def test_two_open_refund_forms_do_not_both_refund(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    typed = {"extent": "part", "amount": "3", "reason": "Torn."}
    for page in [office.submit(opened(office, number, "/refund"), "Refund", **typed) for _ in range(2)]:
        result = confirm(office, page)
    assert STALE in result.text
    assert "already has 1 refund, of £3.00 in total" in result.text


def test_a_refund_that_stripe_has_not_made_is_not_called_done(office: LocalOffice) -> None:
    office.queue.stripe_refunds = RefundState.PENDING
    page = office.submit(opened(office, office.queue.paid_order(), "/refund"), "Refund", reason="Lost.")
    assert "Requested a refund of £27.90" in (page := confirm(office, page)).text
    assert "is pending at Stripe" in page.text


def test_erasing_a_customer_keeps_only_the_orders_that_still_need_the_data(office: LocalOffice) -> None:
    shipped, waiting = office.queue.paid_order(), office.queue.paid_order()
    assert "Nothing was erased" in press(office, shipped, "Erase customer").text
    page = office.submit(press(office, shipped, "Mark as shipped"), "Erase customer")
    assert f"still needed for order {waiting}" in page.text
    assert "The customer's personal data was erased." in page.text
    assert "ada@example.com" not in page.html
    assert "ada@example.com" in opened(office, waiting).text
    assert office.activity()[-1] == Containing("Erased", shipped, "1 order")


def test_erasing_warns_of_saved_slips(office: LocalOffice) -> None:
    assert "Packing slips that were saved as files" in opened(office, office.queue.paid_order()).text


@pytest.mark.parametrize("earlier", ["", LINK + "2"])
def test_a_tracking_link_is_kept_for_an_order_that_was_shipped_meanwhile(office: LocalOffice, earlier: str) -> None:
    number = office.queue.paid_order()
    printed, field = office.get("/office/orders/slips"), f"tracking_url_{office.queue.record(number).order_id}"
    press(office, number, "Mark as shipped", tracking_url=earlier)
    page = office.submit(printed, "Mark 1 order as shipped", **{field: LINK})
    if earlier:
        assert (page.status, opened(office, number).value("tracking_url")) == (409, earlier)
        office.submit(page, "Mark 1 order as shipped")
    assert opened(office, number).value("tracking_url") == LINK


def test_a_refund_form_that_did_not_show_a_dispute_refunds_nothing(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    form = office.get(f"/office/orders/{number}/refund")
    office.queue.happens(number, events.Disputed("du_1", DisputeState.OPEN, 2_790))
    page = office.submit(form, "Refund", reason="Lost.")
    assert (page.status, "The payment is disputed" in page.text, office.queue.bill(number).refunds) == (409, True, ())
