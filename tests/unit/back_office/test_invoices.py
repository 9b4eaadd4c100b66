"""Invoices and credit notes, from the queue's real entries."""

import re

import pytest
from msgspec.structs import replace

from bookstore.shop.customers import CustomerData
from bookstore.shop.fulfilment.delivery import correct_address, correct_contact
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.sales import invoices
from bookstore.shop.settings import apply_settings, preview_settings
from tests.support.back_office.documents import PERIOD, TERMS, erase, issued, reverse, sale, sheets, show
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA, NOW_MS
from tests.support.order_queue import words
from utils.domain.amounts import AmountLine
from utils.domain.order import Customer, PricedItem, Tender
from utils.settings.schema import ShopSettings


def test_an_invoice_has_both_parties_the_lines_and_the_tax(office: LocalOffice) -> None:
    order = sale(office, adjustments=(AmountLine("discount", "Spring sale", -390),), amount_cents=2_400, tax_cents=400)
    assert show(office, order, 2).text.endswith(
        "Invoice INV-000001 From Moor Books 2 Fell Road shop@moor.example Tax number: GB 123 4567 89"
        f" To Ada 1 Main St Austin, TX 78701 United States Date: 18 March 2030 Order {order} of 17 March 2030"
        " Item Qty Price Amount Emma 2 £10.00 £20.00 1984 1 £5.00 £5.00 Spring sale -£3.90 Delivery £2.90"
        " Net £20.00 Tax at 20% £4.00 Gross total £24.00 Prices are in GBP, and include tax."
    )


@pytest.mark.parametrize(
    ("copies", "amount_cents", "lines", "total"),
    [
        ({}, None, "Emma -2 £10.00 -£20.00 1984 -1 £5.00 -£5.00 Delivery -£2.90 Net -£23.25", "-£27.90"),
        ({"Emma": 1}, None, "Emma -1 £10.00 -£10.00 Net -£8.33", "-£10.00"),
        ({"Emma": 1}, 600, "Emma -1 £10.00 -£10.00 Not refunded £4.00 Net -£5.00", "-£6.00"),
        ({"Emma": 1}, 1_200, "Emma -1 £10.00 -£10.00 Further refund -£2.00 Net -£10.00", "-£12.00"),
        ({}, 300, "Refund -£3.00 Net -£2.50", "-£3.00"),
    ],
)
@pytest.mark.parametrize("is_upgraded", [False, True])
def test_a_credit_note_names_its_invoice_and_adds_up(
    office: LocalOffice, copies: dict[str, int], amount_cents: int | None, lines: str, total: str, *, is_upgraded: bool
) -> None:
    office.queue.is_upgraded = is_upgraded
    if is_upgraded:
        # Format 13 stored no lines, so its credit notes cannot say what the further amount is for.
        lines = re.sub("Further refund|Refund", "Goodwill", lines)
    order = sale(office)
    office.queue.happens(order, events.Refund(copies=copies, amount_cents=amount_cents))
    text = issued(office, order)["CN-000001"].text
    assert f"Credits invoice INV-000001 of 18 March 2030 Item Qty Price Amount {lines}" in text
    assert f"Gross total {total}" in text


def test_an_issued_document_never_changes_and_a_reversal_has_its_own(office: LocalOffice) -> None:
    queue, order = office.queue, sale(office)
    record, moved = queue.record(order), replace(ADA.address, street="9 Oak St")
    settings = ShopSettings(name="Fell Books", locale="de", time_zone="America/Lima")
    same_key = events.Refund("mistake", copies={"Emma": 1})
    for change in (
        lambda: queue.happens(order, events.Refund("mistake", amount_cents=300)),
        lambda: correct_address(office.shop, record.order_id, "Bob", moved, before=record.delivery, operator="Olga"),
        lambda: correct_contact(office.shop, record.order_id, "new@example.com", operator="Olga"),
        lambda: apply_settings(office.shop, preview_settings(office.shop, settings)),
        lambda: reverse(office, order, 3),
        lambda: reverse(office, order, 1),
        lambda: queue.happens(order, events.Received(2_790)),
        lambda: queue.harness.commit(words.on_bill(record.order_id, same_key, NOW_MS + 1)),
    ):
        first_seen = {name: sheets(page) for name, page in issued(office, order).items()}
        change()
        pages = issued(office, order)
        assert {name: sheets(pages[name]) for name in first_seen} == first_seen
    assert re.search("Cancels credit note CN-000001 .* Goodwill £3.00 .* total £3.00", pages["INV-000002"].text)
    assert re.search("Cancels invoice INV-000001 .* Emma -2 .* total -£27.90", pages["CN-000002"].text)
    assert "INV-000001" not in pages["INV-000003"].text
    assert "Credits invoice INV-000003" in pages["CN-000003"].text


def test_erasure_removes_only_the_customer_and_says_so(office: LocalOffice) -> None:
    order = sale(office)
    before = show(office, order, 2).text
    office.queue.output("ship", order)
    erase(office, order)
    customer, erased = "Ada 1 Main St Austin, TX 78701 United States", "The customer's name and address were erased."
    assert before != show(office, order, 2).text == before.replace(customer, erased)


def test_a_counter_sale_has_no_customer_to_show_or_erase(office: LocalOffice) -> None:
    order = office.queue.order("onCollection", terms=replace(TERMS, tender=Tender.CASH, operator="Olga"))
    before = show(office, order, 2)
    assert re.search("GB 123 4567 89 Date: .* Net £27.90 No tax charged £0.00", before.text)
    erase(office, order)
    assert sheets(show(office, order, 2)) == sheets(before)


def test_a_wrong_key_is_an_error(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    order = sale(office)
    monkeypatch.setattr(office.shop, "require_customers", lambda: CustomerData("another key"))
    for page in (show(office, order, 2), office.get(PERIOD, first_day="2030-03-01", last_day="2030-03-31", download=1)):
        assert (f"order {order} was encrypted with another key" in page.text, sheets(page)) == (True, [])


def test_only_an_entry_with_a_number_has_a_document(office: LocalOffice) -> None:
    order, earlier = sale(office), office.queue.paid_order()
    assert [show(office, order, number).status for number in range(4)] == [404, 404, 200, 404]
    assert show(office, earlier, 2).status == 404


def test_names_stay_text(office: LocalOffice) -> None:
    text = "<b>{{ 7 * 7 }}</b>"
    delivery, items = replace(ADA, customer=Customer(text, "ada@example.com")), (PricedItem(text, 1, 2_500),)
    order = sale(office, delivery=delivery, items=items, terms=replace(TERMS, shop_name=text))
    assert show(office, order, 2).text.count(text) == 3


def test_a_period_has_the_documents_of_its_days_and_keeps_tests_apart(office: LocalOffice) -> None:
    order = sale(office)
    sale(office, terms=replace(TERMS, is_practice=True))
    in_april = NOW_MS + 20 * 86_400_000
    office.queue.harness.commit(words.on_bill(office.queue.record(order).order_id, events.Refund(), in_april))
    invoice, credit_note = (sheets(page)[0] for page in issued(office, order).values())
    march = office.get(PERIOD, first_day="2030-03-01", last_day="2030-03-31")
    assert sheets(march) == [invoice]
    saved = office.submit(march, "Download", last_day="2030-04-30")
    assert (sheets(saved), "<style>" in saved.html) == ([invoice, credit_note], True)
    assert saved.response.headers["Content-Disposition"] == "attachment; filename=invoices-2030-03-01-2030-04-30.html"
    tests = office.submit(march, "Show documents", simulated="1")
    assert re.search("1 document.* Invoice TEST-INV-000001 This is a test, and not a real invoice.", tests.text)


@pytest.mark.parametrize(
    ("last_day", "error"), [("soon", "as a date"), ("2030-02-01", "must not be before"), ("2030-03-31", "fewer days")]
)
def test_a_period_that_cannot_be_shown_says_why(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch, last_day: str, error: str
) -> None:
    sale(office)
    monkeypatch.setattr(invoices, "DOCUMENTS_MAX", 0)
    assert error in office.get(PERIOD, first_day="2030-03-01", last_day=last_day).text


def test_the_number_of_a_document_finds_its_order(office: LocalOffice) -> None:
    first, second = sale(office), sale(office)
    office.queue.run("refund", first, "--reason", "Lost.")
    office.queue.harness.machine.ledger.series = "300317174600"
    restored = sale(office)
    for typed, number in (("INV-000002", second), (" inv 1", first), ("CN1", first), ("INV-300317174600-1", restored)):
        page = office.submit(office.get("/office/orders"), "Search", q=typed)
        assert [each for each in (first, second, restored) if each in page.text] == [number]
        assert f"order number {number}" in office.queue.output("show", typed)
        assert f"Order {number}" in office.get("/office/counter", mode="return", code=typed).text
    assert "credit note has the number TEST-INV-000001" in office.queue.run("show", "test-inv-1")[1]
