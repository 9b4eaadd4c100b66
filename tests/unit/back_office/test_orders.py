"""The Orders page: lists, searches, one order, and packing slips."""

import re
from unittest import mock
from urllib.parse import unquote_plus

import pytest
from msgspec.structs import replace

from bookstore.back_office import context
from bookstore.back_office.pages import orders as pages
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import UnavailableError
from bookstore.shop.rules.billing import bill_events as events
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA, LAB_BOOK, NOW_MS
from tests.support.order_queue import words
from tests.support.order_queue.harness import FakeArchive, Harness
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import listed
from utils.catalogue.details import BookDetails, encode
from utils.db_client.client import Operation
from utils.db_client.keys import details_key
from utils.domain.amounts import AmountLine, Amounts
from utils.domain.order import Address, Customer, PricedItem, Reason
from utils.rpc.errors import Unavailable
from utils.settings.schema import ShopSettings

GRACE = replace(ADA, customer=Customer("Grace", "+372 5555 1234"))
MARKUP = '"><script>alert(1)</script>'


def test_an_empty_list_says_why_it_is_empty(office: LocalOffice) -> None:
    assert "No orders yet" in office.get("/office/orders").text
    assert "Nothing to pack" in office.get("/office/orders", view="to-pack").text
    assert "No orders found" in office.get("/office/orders", q="Emma").text
    assert "No slips to print" in office.get("/office/orders/slips").text


def test_each_view_lists_its_orders_newest_first(office: LocalOffice) -> None:
    queue = office.queue
    unpaid, paid, flagged = queue.order(), queue.paid_order(), queue.paid_order(review_reasons=(Reason("a", "Odd."),))
    views = {"": [flagged, paid, unpaid], "unpaid": [unpaid], "to-pack": [paid], "review": [flagged], "shipped": []}
    assert {view: listed(office.get("/office/orders", view=view)) for view in views} == views
    assert "Ada 2 × Emma 1 × 1984 £27.90 Paid To pack" in office.get("/office/orders").text


def test_a_rejected_order_has_its_date_and_shows_its_reason_under_its_status(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(context, "read_settings", mock.Mock(return_value=ShopSettings(time_zone="UTC")))
    archive = FakeArchive()
    queue = office.queue.harness = Harness(words.BOUNDS, archive)
    queue.commit(words.rejection(1))
    assert "No date yet Books not stored Rejected The card's number is not valid." in office.get("/office/orders").text

    (record,) = queue.machine.first_unrecorded(1)
    archive.records[record.order_id] = record
    archive.recorded_at_ms = 1_584_446_400_000
    queue.commit(words.mark_recorded(record.changed_index))

    assert f"{record.number} 17 Mar 2020, 12:00" in office.get("/office/orders").text
    assert "The order was placed. 17 Mar 2020, 12:00" in office.get(f"/office/orders/{record.order_id}").text
    archive.failure = OSError("PostgreSQL is down")
    assert "The order was placed. The order was rejected." in office.get(f"/office/orders/{record.order_id}").text


def test_an_order_that_lacked_stock_shows_its_reason_too(office: LocalOffice) -> None:
    office.queue.harness.commit(words.enqueue(1), words.complete(words.rejected(1)))
    assert f"Rejected {words.NO_STOCK.message}" in office.get("/office/orders").text


def test_a_tab_whose_count_fails_does_not_look_empty(office: LocalOffice) -> None:
    number = office.queue.order()
    assert "All To pack Ready Unpaid 1 Overdue" in office.get("/office/orders").text
    with mock.patch.object(pages.orders, "count_orders", side_effect=UnavailableError("no node leads")):
        page = office.get("/office/orders")
    assert "All To pack – Ready – Unpaid – Overdue –" in page.text
    assert listed(page) == [number]


def test_the_labs_orders_have_their_own_view_and_are_no_task(office: LocalOffice) -> None:
    lab, real = office.queue.order("card", items=(LAB_BOOK,)), office.queue.order("card")
    views = {"": [real], "to-pack": [real], "lab": [lab]}
    assert {view: listed(office.get("/office/orders", view=view)) for view in views} == views
    assert listed(office.get("/office/orders", q=lab)) == [lab]
    assert "The lab placed this test order" in office.get(f"/office/orders/{lab}").text
    for page in (office.get("/office/"), office.get("/office/orders/slips")):
        assert "Emma" in page.text
        assert LAB_BOOK.book_key not in page.text


def test_the_page_and_the_command_show_an_adjustment(office: LocalOffice) -> None:
    amounts = Amounts.of(2_500, (AmountLine("discount", "Spring sale", -250),), 290, "")
    billed, simulated = (office.queue.order(method, **amounts.order_fields()) for method in ("prepayment", "card"))
    assert "Spring sale -£2.50 Delivery £2.90 Total £25.40" in office.get(f"/office/orders/{billed}").text
    assert "\n  discount: -£2.50\n  delivery: £2.90\n" in office.queue.output("show", billed)
    assert "\n  discount: -£2.50\n  placed at" in office.queue.output("show", simulated)


def test_one_box_finds_numbers_ids_customers_and_titles(office: LocalOffice) -> None:
    ada = office.queue.order()
    grace = office.queue.order(delivery=GRACE, items=(PricedItem("Room 13", 1, 2_500),))
    assert ada == "000-013"
    expected = {
        "#000-013": [ada],
        office.queue.record(grace).order_id.upper(): [grace],
        " ADA@example.com": [ada],
        "+372 (5555) 12-34": [grace],
        "1984": [ada],
        # This is one order's number, and a part of the other's title.
        "13": [grace, ada],
        "%": [],
        "\0": [],
    }
    assert {query: listed(office.get("/office/orders", q=query)) for query in expected} == expected


def test_the_pages_of_a_search_have_every_match_once(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pages, "PAGE_SIZE", 2)
    numbers = [office.queue.order(), *(office.queue.order(items=(PricedItem("Room 13", 1, 1),)) for _ in range(4))]
    found = listed(page := office.get("/office/orders", q="13"))
    while older := re.search(r'before=([0-9]+)" rel="next"', page.html):
        found += listed(page := office.get("/office/orders", q="13", before=older[1]))
    assert found == numbers[::-1]


def test_a_range_of_days_filters_the_list(office: LocalOffice) -> None:
    _, second, _ = (office.queue.order(accepted_at_ms=NOW_MS + days * 86_400_000) for days in (-5, 0, 5))
    assert listed(office.get("/office/orders?from=2030-03-16&to=2030-03-19")) == [second]


@pytest.mark.parametrize(
    ("path", "status", "text"),
    [
        ("?from=tomorrow", 422, "Enter dates like 2026-12-24."),
        ("?from=2030-02-01&to=2030-01-31", 422, "The last day must not be before the first day."),
        ("?customer=000-013", 404, "There is no such order."),
        ("?search=é", 422, "Type it again."),
        ("?q=" + "x" * 255, 422, "at most 254 characters"),
        ("?from=0001-01-01&to=9999-12-31&before=99999999999999999999&view=x", 200, "No orders found"),
        ("/000-013", 404, "There is no such order."),
        ("/%00/refund", 404, "There is no such order."),
    ],
)
def test_a_mistyped_address_gets_a_clear_answer(office: LocalOffice, path: str, status: int, text: str) -> None:
    page = office.get(f"/office/orders{path}")
    assert (page.status, text in page.text) == (status, True)


@pytest.mark.parametrize(
    ("refund", "badges"),
    [
        (events.Refund(), "Refunded"),
        (events.Refund("k", copies={"Emma": 1}), "Partly refunded To pack"),
        (events.Refund("k", copies={"Emma": 2, "1984": 1}), "Partly refunded Needs attention"),
    ],
)
def test_the_badge_says_refunded_only_once_all_money_is_back(
    office: LocalOffice, refund: events.Refund, badges: str
) -> None:
    office.queue.happens(number := office.queue.paid_order(), refund)
    assert f"{number} Refund in progress" in office.get(f"/office/orders/{number}").text
    office.queue.work()
    assert f"{number} {badges}" in office.get(f"/office/orders/{number}").text


def test_an_order_shows_its_history(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    office.queue.happens(number, events.Refund("k", "Bob", "Torn.", restock=True, copies={"Emma": 1}))
    office.queue.work()
    history = re.sub(r" [0-9]+ Mar 2030, [0-9:]+", "", office.get(f"/office/orders/{number}").text)
    request = "A refund of £10.00 was requested. Torn. 1 × Emma: restocked By Bob"
    assert f"A payment of £27.90 was received. By Stripe {request} £10.00 was refunded." in history
    assert "Received £27.90 Refunded £10.00 Net payment £17.90" in history


def test_slips_show_the_books_and_change_nothing(office: LocalOffice) -> None:
    details = BookDetails(author="Frank Herbert", isbn="9780441172719")
    office.shop.run(office.shop.database.transact, [Operation(details_key("Dune"), encode(details))], timeout_s=10)
    number = office.queue.paid_order(items=(PricedItem("Dune", 1, 2_500, "Dune (Used - Good)", location="A2"),))
    unpaid = office.queue.order()
    page = office.get("/office/orders/slips", order=[number, unpaid])
    book = "Dune (Used - Good) Frank Herbert · ISBN 9780441172719"
    assert page.text.count(f"Copies Shelf Title 1 A2 {book}") == 2
    assert "1 Main St Austin, TX 78701" in page.text
    assert page.text == Containing(unpaid, "no slip", "waiting for payment")
    assert not office.queue.record(number).is_sent
    assert not [path for path in office.queue.folder.rglob("*") if path.is_file() and b"Main St" in path.read_bytes()]


def test_slips_are_printed_while_the_database_is_down(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    office.queue.paid_order()
    for method in ("read", "read_many", "read_all"):
        monkeypatch.setattr(office.shop.database, method, mock.AsyncMock(side_effect=Unavailable("no node leads")))
    page = office.get("/office/orders/slips")
    assert "the slips may lack authors and ISBNs" in page.text
    assert "1 Main St" in page.text


def test_another_key_is_not_mistaken_for_an_erasure(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    office.shop.customers = CustomerData("the key of another shop")
    assert "They are not erased." in office.get(f"/office/orders/{number}").text
    assert "its address cannot be decrypted with this key" in office.get("/office/orders/slips").text


def test_markup_stays_text_on_every_page(office: LocalOffice) -> None:
    customer, address = Customer(MARKUP, f"{MARKUP}@example.com"), Address(*[MARKUP] * 5)
    delivery = replace(ADA, customer=customer, address=address, comment=MARKUP, gift_message=MARKUP)
    items, reasons = (PricedItem(MARKUP, 2, 1_000, sku=MARKUP, location=MARKUP),), (Reason("a", MARKUP),)
    number = office.queue.paid_order(delivery=delivery, items=items, review_reasons=reasons)
    office.queue.happens(number, events.Release(("review",)))
    office.queue.happens(number, events.Refund("k", MARKUP, MARKUP, copies={MARKUP: 1}))
    for path in ("", "/slips", f"/{number}", f"/{number}/refund", f"/{number}/address", f"/{number}/contact"):
        page = office.get(f"/office/orders{path}")
        assert "&lt;script&gt;alert" in page.html
        assert "<script>" not in page.html


def test_reloading_all_slips_does_not_add_newer_orders(office: LocalOffice) -> None:
    office.queue.paid_order()
    printed = office.get("/office/orders/slips")
    office.queue.paid_order()
    assert "Mark 1 order as shipped" in office.get(printed.response.request.full_path).text


@pytest.mark.parametrize(
    ("query", "count"), [("ada@example.com", 2), ("+372 5555 1234", 1), ("Grace", 1), ("78701", 3), ("Lovelace", 0)]
)
def test_personal_data_stays_out_of_addresses(office: LocalOffice, query: str, count: int) -> None:
    for delivery in (ADA, GRACE, ADA):
        office.queue.order(delivery=delivery)
    form = office.get("/office/orders")
    # The Back button can bring the same form back for another search.
    assert len(listed(office.submit(form, "Search", q="Emma"))) == 3
    page = office.submit(form, "Search", q=query)
    assert (len(listed(page)), page.value("q")) == (count, query)
    addresses = [page.response.request.url, *re.findall(r'(?:href|action)="([^"]*)"', page.html)]
    assert not [address for address in addresses if query in unquote_plus(address)]
    # The address is enough for the tabs and the Back button, but only until the session ends.
    assert len(listed(office.get(page.response.request.full_path + "&view=unpaid"))) == count
    office.log_in()
    assert "This search is from an earlier login" in office.get(page.response.request.full_path).text


def test_an_order_links_to_its_customer_by_its_id(office: LocalOffice) -> None:
    first, _, last = (office.queue.order(delivery=delivery) for delivery in (ADA, GRACE, ADA))
    link = re.search(r'href="([^"]+)">All orders of this customer', office.get(f"/office/orders/{first}").html)
    assert link
    assert link[1] == f"/office/orders/?customer={office.queue.record(first).order_id}"
    assert listed(office.get(link[1])) == [last, first]


def test_a_reversed_range_of_days_is_not_exported(office: LocalOffice) -> None:
    file = office.queue.folder / "orders.csv"
    _, error = office.queue.run("export", file, "--from", "2030-02-01", "--to", "2030-01-31")
    assert ("must not be before the first day" in error, file.exists()) == (True, False)


def test_a_search_for_a_name_says_how_far_it_looked_and_continues(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer._LISTED_MAX", 2)
    monkeypatch.setattr("bookstore.shop.sales.orders._ADDRESSES_COMPARED_MAX", 2)
    old, reached, new = (office.queue.order(delivery=delivery) for delivery in (GRACE, ADA, GRACE))
    page = office.submit(office.get("/office/orders"), "Search", q="grace")
    assert (listed(page), f"searched back to order {reached}." in page.text) == ([new], True)
    page = office.get(re.findall(r'href="([^"]+)" id="search-older"', page.html)[0].replace("&amp;", "&"))
    assert (listed(page), "Search older" in page.text) == ([old], False)
    assert listed(office.get("/office/orders", q=old)) == [old]
