"""Orders that are handed over in the shop, and orders that cannot be filled, on the pages and with the commands."""

from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.shop.errors import ShopError
from bookstore.shop.fulfilment import packing
from bookstore.shop.rules.orders.copies import taken_copies
from bookstore.shop.rules.record.entries import standing
from bookstore.shop.rules.record.mail import MailKind
from bookstore.shop.rules.record.order_states import FulfilmentState, Transition
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.stocking import add
from tests.support.bookstore.local_queue import ADA
from tests.support.wording import Containing
from tests.unit.back_office import stocktake
from tests.unit.back_office.order_pages import listed, opened, press
from utils.domain.order import BillTerms, Reason, Tender

COLLECTS = replace(ADA, shipping_method="Pick-up", collect=True)
TAKE = "Take £27.90 and mark as collected"


def order(office: LocalOffice, **fields: Any) -> str:
    return office.queue.order("onCollection", COLLECTS, notify=True, **fields)


def test_an_order_is_packed_then_ready_then_paid_and_collected(office: LocalOffice) -> None:
    number, posted = order(office), office.queue.order()
    press(office, posted, "Record payment")
    assert listed(office.get("/office/orders", view="to-pack")) == [posted, number]
    slips = office.get("/office/orders/slips")
    assert ("To pay on collection£27.90" in slips.text, "£0.00" in slips.text) == (True, False)
    assert "Nothing to pack" in office.submit(slips, "Mark 1 order as shipped and 1 order as ready").text
    assert listed(office.get("/office/orders", view="ready")) == [number]
    page = press(office, number, TAKE, tender="terminal")
    assert "Paid Collected" in page.text
    assert "Card terminal By Owner (back office) The order was collected." in page.text
    mails = [mail.kind for mail in office.queue.record(number).mails if not mail.kind.is_for_owner]
    assert mails == [MailKind.INSTRUCTIONS, MailKind.READY, MailKind.RECEIPT]


def test_both_marks_can_be_undone(office: LocalOffice) -> None:
    page = office.submit(press(office, order(office), "Mark as ready"), TAKE)
    assert "Paid Ready" in (page := office.submit(page, "Mark as not collected")).text
    assert "Paid To pack" in (page := office.submit(page, "Mark as not ready")).text
    assert "Paid Collected" in office.submit(page, "Mark as collected").text


@pytest.mark.parametrize("lost", ["RecordBooking", "Ship"])
def test_an_interrupted_collection_takes_the_rest_once(office: LocalOffice, lost: str) -> None:
    queue, number = office.queue, order(office)
    queue.output("payment", number, "--amount", "10")
    queue.lose = lost
    assert "safe to repeat" in queue.run("collected", number, "--method", "cash")[1]
    assert queue.output("collected", number, "--method", "cash") == Containing("collected", "No payment")
    assert (queue.bill(number).received_cents, queue.record(number).fulfilment is FulfilmentState.COLLECTED) == (
        2_790,
        True,
    )


def test_no_payment_is_taken_for_an_order_that_cannot_be_handed_over(office: LocalOffice) -> None:
    queue, held, cancelled = office.queue, order(office, review_reasons=(Reason("a", "Odd."),)), order(office)
    queue.output("cancel", cancelled)
    for number, cause in (
        (held, "held by a fraud review"),
        (cancelled, "lapsed"),
        (queue.order(), "not for collection"),
    ):
        assert queue.run("collected", number, "--method", "cash")[1].endswith(cause)
        assert queue.bill(number).received_cents == 0
        assert "as collected" not in opened(office, number).text


def test_the_shipping_commands_work_for_a_collection(office: LocalOffice) -> None:
    queue, number = office.queue, order(office)
    for _ in range(2):
        assert queue.output("unsend", number) == Containing(number, "not shipped")
        assert queue.output("pack") == Containing(number, "ready for collection")
    assert queue.output("pack") == "There is nothing to pack.\n"
    assert " ready " in queue.output("list")
    assert (ready := queue.record(number).ready)
    assert "slips are ready" in queue.output("pack", "--again", ready.packing_list)
    assert queue.run("ship", number)[1] == Containing("£27.90", "to pay", "`orders collected")
    queue.output("paid", number, "--amount", "27.90")
    assert queue.output("ship", number) == f"Order {number} is marked as collected.\n"
    assert "no parcel to track" in queue.run("ship", number, "--tracking", "RR1")[1]
    assert "already been collected" in queue.output("unsend", "--packing-list", ready.packing_list)
    assert " collected " in queue.output("list")
    queue.output("unsend", number)
    assert queue.record(number).allows(Transition.MARK_READY)


def test_a_queue_that_is_not_upgraded_yet_is_named_as_the_cause(office: LocalOffice) -> None:
    number = order(office)
    with mock.patch.object(office.shop.changes, "ChangeOrder", side_effect=ShopError("", code="unimplemented")):
        (note,) = packing.pack(office.shop, office.queue.folder / "packing", operator="Ann").notes
    assert note == Containing("nothing was changed", "queue", "not upgraded")
    assert office.queue.record(number).allows(Transition.MARK_READY)


def test_the_commands_set_and_remove_one_mark_each(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order(delivery=COLLECTS)
    shown = []
    for command in (["ready"], ["collected"], ["collected", "--undo"], ["ready", "--undo"]):
        assert queue.output(*command, number) == queue.output(*command, number)
        text = queue.output("show", number)
        shown.append(("marked as ready by" in text, "collected at" in text))
    assert shown == [(True, False), (True, True), (True, False), (False, False)]
    assert "not for collection" in queue.run("ready", queue.paid_order())[1]


def test_the_owners_orders_say_where_they_come_from(office: LocalOffice) -> None:
    sale = order(office, terms=BillTerms(operator="Ann", tender=Tender.CASH))
    call = order(office, terms=BillTerms(due_at_ms=10**14, operator="Bob"))
    assert "Counter sale 2 × Emma" in office.get("/office/orders").text
    page = opened(office, sale)
    assert "Method Cash" in page.text
    assert not [word for word in ("Mark as", "packing slip", "Packing list") if word in page.text]
    assert "Telephone order, entered by Bob." in opened(office, call).text
    assert "counter sale, entered by Ann" in office.queue.output("show", sale)
    assert "record its return instead" in office.queue.output("unsend", sale)


@pytest.mark.parametrize("in_terminal", [False, True])
def test_the_books_of_a_declined_counter_sale_go_back_on_sale(office: LocalOffice, in_terminal: bool) -> None:
    queue, sale = office.queue, order(office, terms=BillTerms(operator="Ann", tender=Tender.TERMINAL))
    assert "not an unpaid order" in queue.run("cancel", sale, "--returned")[1]
    queue.output("reverse", sale, 1)
    refusal = queue.run("cancel", sale)[1]
    assert ("record its payment or their return" in refusal, f"`orders cancel {sale} --returned`" in refusal) == (
        True,
        True,
    )
    if in_terminal:
        queue.output("cancel", sale, "--returned")
    else:
        press(office, sale, "The books have come back")
    assert queue.record(sale).fulfilment == "returned"
    assert queue.output("cancel", sale, "--returned") == Containing("cancelled", "back in stock")
    text = opened(office, sale).text
    assert ("Cancelled Returned" in text, "The books came back, and were restocked." in text) == (True, True)
    assert sale not in queue.output("list", "--attention")
    assert " returned " in queue.output("list")
    assert queue.run("ship", sale)[1] == Containing("cancelled", "come back")
    assert (taken_copies(queue.record(sale)), standing(queue.record(sale).entries)) == ({}, {})


def test_an_order_that_cannot_be_filled_waits_until_its_copy_is_found(office: LocalOffice) -> None:
    book = f"/office/books/{add(office.shop, copies='2')}"
    filled, short = (stocktake.order(office, is_paid=True) for _ in range(2))
    printed, cause = office.get("/office/orders/slips", order=short), "a count did not find its copies"
    stocktake.count(office, book, 1)
    assert f"not marked as shipped: {cause}" in (page := office.submit(printed, "Mark 1 order as shipped")).text
    assert f"has no slip: {cause}" in page.text
    assert cause in press(office, short, "Mark as shipped").text
    assert cause in packing.pack(office.shop, office.queue.folder / "packing", operator="Ann").notes[0]
    assert listed(office.get("/office/orders", view="shipped")) == [filled]
    stocktake.count(office, book, 1)
    assert "Paid Shipped" in press(office, short, "Mark as shipped").text
