"""Copies on hand: what the pages show of them, and counting them on a book's page or by scanning."""

import json
import re
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.back_office.pages import books
from bookstore.shop import storage
from bookstore.shop.books import catalogue, stocktake
from bookstore.shop.fulfilment import packing
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Pack
from bookstore.shop.sales import bills, refunds
from db_node.database_machine import Restock
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import copies as available, scan, sell
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_database import lose_response
from tests.support.order_queue import words
from tests.support.wording import Containing
from tests.unit.back_office.stocktake import KELP, count, order
from tests.unit.shop.example_settings import store
from utils.db_client.client import Operation
from utils.domain.order import BillTerms
from utils.rpc.errors import Unavailable
from utils.settings.schema import ShopSettings
from utils.two_phase_commit.watermark import Watermark


@pytest.fixture
def path(office: LocalOffice) -> str:
    """Adds a book with 2 copies, and returns the path of its page."""
    return f"/office/books/{add(office.shop, isbn=HOBBIT, copies='2')}"


def restock(office: LocalOffice, number: str) -> None:
    """Does the database's half of a restock, which the local queue leaves out."""
    office.database.machine.records.finish(Watermark(10**6))
    record = office.queue.record(number)
    office.database.apply(Restock(record.order_id, record.position, {"Kelp": 1}))


def test_every_page_with_stock_shows_the_committed_copies(office: LocalOffice, path: str) -> None:
    unpaid, paid = order(office), order(office, is_paid=True)
    page = office.get(path)
    assert (
        f"Available 0 Committed to orders 2 On hand 2 Order {unpaid}: 1 copy Unpaid Order {paid}: 1 copy" in page.text
    )
    assert page.value("copies") == "2"
    for other in (office.get("/office/books"), office.get("/office/"), office.get("/office/counter", code="kel")):
        assert "2 on hand = 0 available + 2 committed" in other.text
    assert scan(office, mode="write-off").text == Containing("too few copies", "0 available", f"{unpaid}, {paid}")
    assert scan(office).text == Containing("too few", "2 on hand = 0 available + 2 committed", "committed to")
    assert "3 on hand = 1 available + 2 committed." in scan(office, mode="receive").text
    office.queue.output("ship", paid)
    assert "Available 1 Committed to orders 1 On hand 2" in office.get(path).text


def test_a_count_does_not_offer_a_committed_copy_again(office: LocalOffice, path: str) -> None:
    order(office)
    assert "by -1. 1 on hand = 0 available + 1 committed." in count(office, path, 1).text
    assert office.database.reserve("Kelp") is None


def test_a_copy_that_is_shipped_during_a_count_is_not_put_back(office: LocalOffice, path: str) -> None:
    number, page = order(office, is_paid=True), office.get(path)
    office.queue.output("ship", number)
    assert "after you opened the page were subtracted" in office.submit(page, "Save", copies="3").text
    assert available(office) == 2


def test_a_count_below_the_committed_copies_names_the_weakest_claim(office: LocalOffice, path: str) -> None:
    unpaid, paid = order(office), order(office, is_paid=True)
    named = f"1 copy is missing, so order {unpaid} cannot be filled."
    page = count(office, path, 1)
    assert f"1 on hand = 0 available + 2 committed − 1 missing. {named}" in page.text
    assert f"Order {unpaid}: 1 copy Cannot be filled Unpaid Order {paid}: 1 copy Cover" in page.text
    assert f"Stock Kelp: {named}" in office.get("/office/").text
    for number, is_named in ((unpaid, True), (paid, False)):
        text = office.get(f"/office/orders/{number}").text
        assert (text == Containing("This order cannot be filled", "1 × Kelp", "Cancel")) == is_named
    assert "1 book" in office.get("/office/books", show="missing").text

    office.queue.output("cancel", unpaid)
    restock(office, unpaid)
    assert "Available 0 Committed to orders 1 On hand 1" in office.get(path).text
    assert "cannot be filled" not in office.get("/office/").text


def test_an_order_that_is_ready_keeps_its_copy_although_it_is_unpaid(office: LocalOffice, path: str) -> None:
    office.database.sell("Kelp")
    ready, paid = office.queue.order("onCollection", items=KELP), order(office, is_paid=True)
    office.shop.change(office.queue.record(ready).order_id, Pack("monday"), operator="Ada")
    assert f"so order {paid} cannot be filled." in count(office, path, 1).text


@pytest.mark.parametrize("is_missing", [True, False])
def test_a_missing_copy_is_restocked_by_any_refund(office: LocalOffice, path: str, *, is_missing: bool) -> None:
    number = order(office, is_paid=True)
    count(office, path, 0 if is_missing else 1)
    order_id = office.queue.record(number).order_id
    refunds.refund_order(office.shop, order_id, operator="Ada", reason="Lost.", restock=False)
    assert office.queue.bill(number).refunds[0].restock == is_missing


def test_a_book_cannot_be_counted_while_the_database_may_be_ahead_of_the_queue(office: LocalOffice, path: str) -> None:
    office.queue.harness.commit(replace(words.enqueue(1), order=replace(words.order(1), items=KELP)))
    office.database.sell("Kelp")
    with mock.patch.object(books, "WAIT_S", 0.0):
        page = office.get(path)
    assert page.text == Containing("“Kelp”", "being processed", "cannot be counted")
    assert "Saved “Kelp”: Author." in office.submit(page, "Save", author="Ada", copies="2").text
    assert available(office) == 1


def test_the_counter_scans_while_the_queue_is_down(office: LocalOffice, path: str) -> None:
    with mock.patch.object(office.queue.harness, "call", side_effect=Unavailable("no node leads")):
        assert scan(office, mode="write-off").text == Containing(
            "Wrote off 1", "“Kelp”", "1 in stock", "cannot be shown"
        )
        assert "Total €12.50" in scan(office).text
        assert office.get(path).text == Containing("Stock Available 1", "not responding")
        assert "committed to orders cannot be shown" in office.get("/office/books").text
        assert scan(office, mode="count").status == 503


def test_the_movements_have_their_time_and_author(office: LocalOffice, request: pytest.FixtureRequest) -> None:
    with mock.patch("bookstore.shop.storage.time", time_ns=lambda: 1_800_000_000 * 10**9):
        # Adding the book is a movement too.
        path = request.getfixturevalue("path")
        scan(office, mode="receive", copies="4")
        scan(office, mode="write-off")
        count(office, path, 3)
    office.database.sell("Kelp")
    number = office.queue.paid_order(items=KELP, accepted_at_ms=1_850_000_000_000)
    office.queue.happens(number, events.Refund(events.WHOLE, "Grace", "Unwanted.", restock=True))
    office.queue.work()
    store(office.shop, ShopSettings(time_zone="UTC"))
    text = office.get(path).text
    owner = "15 Jan 2027, 08:00 Owner (back office)"
    assert (
        f"Return, Order {number} +1 17 Mar 2030, 17:46 Grace Sale, Order {number} −1 16 Aug 2028, 00:53 Customer "
        f"Count −2 {owner} Loss −1 {owner} Delivery +4 {owner}"
    ) in text


def test_the_return_of_a_cancelled_order_has_its_time_and_author(office: LocalOffice, path: str) -> None:
    office.database.sell("Kelp")
    number = office.queue.order(items=KELP, terms=BillTerms(10**14, country="GB"))
    bills.cancel_order(office.shop, office.queue.record(number).order_id, operator="Grace")
    assert re.search(rf"Return, Order {number} \+1 \d+ \w+ \d+, \d\d:\d\d Grace", office.get(path).text)


@pytest.mark.usefixtures("executors")
def test_a_count_is_not_added_to_a_return_that_a_sale_has_cancelled_out(office: LocalOffice, path: str) -> None:
    sell(office)
    scan(office, mode="count")
    office.submit(scan(office, mode="return"), "Return 1 of Kelp")
    page = scan(office, mode="count")
    sell(office)
    assert "The count of “Kelp” was not saved" in office.submit(page, "Save the counts of 1 book").text
    assert available(office) == 1


def test_a_tally_that_keeps_changing_is_not_retried_for_ever(office: LocalOffice, path: str) -> None:
    page = scan(office, mode="count")
    with mock.patch.object(storage, "transact", side_effect=[storage.ConflictError("it changed")] * 10):
        assert (scan(office, mode="count").status, office.submit(page, "Discard Kelp").status) == (409, 409)


@pytest.mark.usefixtures("executors")
def test_scans_change_the_stock_only_when_they_are_saved(office: LocalOffice, path: str) -> None:
    order(office)
    scan(office, mode="count")
    office.database.faults = [lose_response]
    office.submit(scan(office, mode="count", copies="3"), "Enter")
    # This copy was counted, and is sold before the count is saved.
    sell(office)
    page = office.get("/office/counter", mode="count")
    assert "Kelp Counted 4 Expected 2" in page.text
    assert available(office) == 0

    office.database.faults = [lose_response]
    page = office.submit(office.submit(page, "Save the counts of 1 book"), "Save the counts of 1 book")
    assert "Saved the counts of 1 book." in page.text
    assert "Available 2 Committed to orders 1 On hand 3" in office.get(path).text
    assert stocktake.read_tally(office.shop) == {}


@pytest.mark.parametrize(("counted", "sold"), [("5", 0), ("2", 0), ("5", 3)])
def test_a_count_is_not_added_to_a_later_delivery(office: LocalOffice, path: str, counted: str, sold: int) -> None:
    page = scan(office, mode="count", copies=counted)
    for difference in filter(None, (3, -sold)):
        catalogue.change_stock(office.shop, "Kelp", difference)
    assert "The count of “Kelp” was not saved" in office.submit(page, "Save the counts of 1 book").text
    assert available(office) == 5 - sold


def test_an_untouched_number_is_no_count_but_its_change_is_reported(office: LocalOffice, path: str) -> None:
    page = office.get(path)
    catalogue.change_stock(office.shop, "Kelp", 3)
    page = office.submit(page, "Save", author="Ada")
    assert "The stock was changed while this page was open" in page.text
    assert (page.status, page.value("copies")) == (200, "5")


def test_a_book_whose_missing_copy_was_shipped_must_be_counted_again(office: LocalOffice, path: str) -> None:
    number = order(office, is_paid=True)
    count(office, path, 0)
    office.queue.output("ship", number)
    assert office.get("/office/").text == Containing("1 copy is missing", "no order", "count")
    assert "On hand -1" in office.submit(office.get(path), "Save", author="Ada").text
    assert "Available 0 Committed to orders 0 On hand 0" in count(office, path, 0).text


def test_a_book_that_is_not_found_is_counted_as_none(office: LocalOffice, path: str) -> None:
    number = order(office)
    page = office.submit(scan(office, "kel", mode="count", copies="0"), "Count 0 of Kelp,")
    assert f"so order {number} cannot be filled." in office.submit(page, "Save the counts of 1 book").text


def test_a_count_that_is_discarded_or_old_is_not_added_to(office: LocalOffice, path: str) -> None:
    office.submit(scan(office, mode="count"), "Discard Kelp")
    assert "Counted 1 copy of “Kelp” so far." in scan(office, mode="count").text
    assert "Counted 2 copies of “Kelp” so far." in scan(office, mode="count").text
    with mock.patch.object(stocktake, "COUNT_AGE_MAX_S", -1):
        assert "Counted 1 copy of “Kelp” so far." in scan(office, mode="count").text


@pytest.mark.parametrize("limit", [("BOOKS_MAX", 1), ("_LENGTH_MAX", 200)])
def test_a_full_tally_must_be_saved_first(
    office: LocalOffice, path: str, monkeypatch: pytest.MonkeyPatch, limit: tuple[str, int]
) -> None:
    monkeypatch.setattr(stocktake, *limit)
    catalogue.add_book(office.shop, "Emma", price="5", copies="1", sku="E-1")
    scan(office, mode="count")
    assert "save their counts, and then scan on" in scan(office, "E-1", mode="count").text
    assert "Counted 2 copies" in scan(office, mode="count").text


def test_a_save_or_a_discard_acts_only_on_the_counts_that_its_page_showed(office: LocalOffice, path: str) -> None:
    emma = catalogue.add_book(office.shop, "Emma", price="5", copies="9", sku="E-1").book_id
    page = scan(office, mode="count")
    both = scan(office, "E-1", mode="count")
    assert "Saved the counts of 1 book." in office.submit(page, "Save the counts of 1 book").text
    scan(office, "E-1", mode="count")
    for button in ("Save the counts of 2 books", "Discard Emma"):
        assert office.submit(both, button).text == Containing("“Emma”", "scanned again")
    office.submit(scan(office, mode="count", copies="3"), "Save Kelp")
    assert (available(office), catalogue.get_book(office.shop, "Emma").copies) == (3, 9)
    assert stocktake.read_tally(office.shop)[emma].copies == 2


def test_a_tally_of_an_earlier_release_is_saved(office: LocalOffice, path: str) -> None:
    stored = {path.rpartition("/")[2]: [3, {"copies": 2, "price_cents": 1_250, "price_version": 1}, 0]}
    storage.transact(office.shop, [Operation("stocktake:1", json.dumps(stored))], ())
    office.submit(office.get("/office/counter", mode="count"), "Save the counts of 1 book")
    assert available(office) == 3


@pytest.mark.usefixtures("executors")
@pytest.mark.parametrize("departure", ["counter", "parcel", "command"])
@pytest.mark.parametrize("movement", ["restock", "unship", "loss", "damaged", "none"])
def test_a_sale_hides_no_other_movement_from_a_count(
    office: LocalOffice, path: str, movement: str, departure: str
) -> None:
    catalogue.change_stock(office.shop, "Kelp", 4)
    shipped, waiting, damaged = (order(office, is_paid=True) for _ in range(3))
    office.queue.output("ship", shipped)
    page = scan(office, mode="count", copies="6")
    if movement == "restock":
        office.queue.output("refund", shipped, "--reason", "It came back.")
        restock(office, shipped)
    elif movement == "unship":
        packing.mark_not_shipped(office.shop, [office.queue.record(shipped).order_id], operator="Ada")
    elif movement == "loss":
        scan(office, mode="write-off")
    elif movement == "damaged":
        order_id = office.queue.record(damaged).order_id
        refunds.refund_order(office.shop, order_id, operator="Ada", reason="Torn.", restock=False)
    {
        "counter": lambda: sell(office),
        "parcel": lambda: office.queue.output("ship", waiting),
        "command": lambda: catalogue.change_stock(office.shop, "Kelp", -1),
    }[departure]()
    before, text = available(office), office.submit(page, "Save the counts of 1 book").text
    assert ("The count of “Kelp” was not saved" in text) == (available(office) == before) == (movement != "none")
