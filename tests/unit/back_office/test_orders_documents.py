"""What the documents, the export and the order's page say after the owner's corrections."""

import re
from datetime import date
from typing import Any

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bill_terms import EDITION, terms_for
from bookstore.shop.rules.record.disputes import Case, DisputeState
from bookstore.shop.sales import reports
from tests.support.back_office.documents import NEW, TERMS, issued, lines
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.bookstore.local_queue import ADA, NOW_MS
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import confirm, opened, press, withdraw
from tests.unit.shop.order_output import exported
from utils.domain.order import IN_SHOP, PricedItem, Tender
from utils.settings.schema import Prepayment, ShopSettings, Tax

INVOICE = "Emma 2 £20.00, Delivery £3.00"


def order(office: LocalOffice, method: str = "prepayment", paid: str = "", **fields: Any) -> str:
    """2 × £10 and £3 for delivery, including 20% tax."""
    amounts = {"shipping_cents": 300, "amount_cents": 2_300, "tax_percent": "20", "tax_cents": 383}
    number = office.queue.order(method, items=(PricedItem("Emma", 2, 1_000),), **amounts | {"terms": NEW} | fields)
    if paid:
        press(office, number, "Record payment", amount=paid)
    return number


def refund(office: LocalOffice, number: str, extent: str = "part", **typed: str) -> Page:
    page = office.submit(opened(office, number, "/refund"), "Refund", extent=extent, reason="Asked.", **typed)
    return confirm(office, page) if page.status == 200 else page


def figures(office: LocalOffice, number: str, *columns: str) -> list[str]:
    return [exported(office.queue)[number][column] for column in columns]


@pytest.mark.parametrize(
    ("typed", "credited"),
    [
        ({"copies_1": "2"}, "Emma -2 -£20.00, Delivery -£3.00"),
        ({"copies_1": "1"}, "Emma -1 -£10.00"),
        ({"copies_1": "2", "delivery": ""}, "Emma -2 -£20.00"),
    ],
)
def test_a_withdrawal_refunds_the_delivery_if_all_copies_go_back(
    office: LocalOffice, typed: dict[str, str], credited: str
) -> None:
    press(office, number := order(office, paid="23"), "Mark as shipped")
    refund(office, withdraw(office, number), **typed)
    assert lines(office, number) == {"INV-000001": INVOICE, "CN-000001": credited}


@pytest.mark.parametrize(
    ("first", "credited", "rest"),
    [
        (("--amount", "5"), "Goodwill -£5.00", "Emma -2 -£20.00, Delivery -£3.00, Already credited £5.00"),
        (("--delivery",), "Delivery -£3.00", "Emma -2 -£20.00"),
        (("--copies", "2"), "Emma -2 -£20.00", "Delivery -£3.00"),
        (
            ("--copies", "1", "--amount", "12"),
            "Emma -1 -£10.00, Goodwill -£2.00",
            "Emma -1 -£10.00, Delivery -£3.00, Already credited £2.00",
        ),
        (
            ("--copies", "1", "--amount", "6"),
            "Emma -1 -£10.00, Not refunded £4.00",
            "Emma -1 -£10.00, Delivery -£3.00, Further refund -£4.00",
        ),
    ],
)
def test_a_credit_note_says_what_its_refund_is_for(
    office: LocalOffice, first: tuple[str, ...], credited: str, rest: str
) -> None:
    number = order(office, paid="23")
    for arguments in (first, first, ()):
        office.queue.output("refund", number, "--reason", "Asked.", *arguments)
    assert lines(office, number) == {"INV-000001": INVOICE, "CN-000001": credited, "CN-000002": rest}


def test_the_delivery_is_refunded_once(office: LocalOffice) -> None:
    assert "For the delivery" in refund(office, number := order(office, paid="23"), delivery="yes").text
    assert "Delivery (£3.00)" not in opened(office, number, "/refund").text
    assert "no delivery charge left" in office.queue.run("refund", number, "--reason", "Again.", "--delivery")[1]


def test_the_last_copies_and_the_delivery_cost_only_what_is_left(office: LocalOffice) -> None:
    refund(office, number := order(office, paid="23"), amount="5")
    assert "Requested a refund of £18.00" in refund(office, number, copies_1="2", delivery="yes").text


@pytest.mark.parametrize(
    ("paid", "button", "documents"),
    [
        (
            "25",
            "Keep £2.00",
            {"INV-000002": "Overpayment £2.00", "CN-000001": "Emma -2 -£20.00, Delivery -£3.00, Overpayment -£2.00"},
        ),
        (
            "21",
            "Write off £2.00",
            {
                "CN-000001": "Amount waived -£2.00",
                "CN-000002": "Emma -2 -£20.00, Delivery -£3.00, Already credited £2.00",
            },
        ),
    ],
)
def test_a_settled_difference_has_a_document_so_a_whole_refund_leaves_nothing(
    office: LocalOffice, paid: str, button: str, documents: dict[str, str]
) -> None:
    press(office, number := order(office, paid=paid), button)
    refund(office, number, "whole")
    assert lines(office, number) == {"INV-000001": INVOICE, **documents}
    assert figures(office, number, "net sales", "tax", "tax refunded") == ["0.00", "3.83", "3.83"]
    *_, second, last = issued(office, number).values()
    assert ("Adds to invoice INV-000001" in second.text, "Credits invoice INV-000002" in last.text) == (
        paid == "25",
    ) * 2


def test_the_export_returns_the_tax_of_the_credit_notes(office: LocalOffice) -> None:
    press(office, number := order(office, paid="11.50"), "Write off £11.50")
    refund(office, number, amount="6")
    taxes = [re.findall(r"Tax at 20% (\S+)", page.text)[0] for page in issued(office, number).values()]
    assert taxes == ["£3.83", "-£1.92", "-£0.99"]
    assert figures(office, number, "net sales", "tax", "tax refunded") == ["5.50", "3.83", "2.91"]


def test_a_lost_dispute_has_a_credit_note_which_a_win_cancels(office: LocalOffice) -> None:
    office.queue.happens(number := order(office, "stripe"), events.Received(2_300, "cs_1", "pi_1"))
    office.queue.happens(number, events.Disputed("dp_1", DisputeState.LOST, 2_300, Case.CHARGEBACK))
    assert "Refunded or charged back £23.00 Net payment £0.00" in opened(office, number).text
    office.queue.happens(number, events.Disputed("dp_1", DisputeState.WON, 2_300, Case.CHARGEBACK))
    assert list(lines(office, number).values())[1:] == [
        "Charged back by the bank -£23.00",
        "Charged back by the bank £23.00",
    ]
    assert "Cancels credit note CN-000001" in issued(office, number)["INV-000002"].text


@pytest.mark.parametrize(("chosen", "method"), [({}, "terminal"), ({"tender": "prepayment"}, "prepayment")])
def test_a_refund_by_hand_has_the_corrected_method_unless_the_owner_chooses(
    office: LocalOffice, chosen: dict[str, str], method: str
) -> None:
    number = order(office, "onCollection", terms=replace(NEW, tender=Tender.CASH, operator="Olga"))
    page = office.submit(press(office, number, "Reverse entry 1"), "Record payment", tender="terminal")
    assert "Method Card terminal" in page.text
    office.submit(refund(office, number, "whole"), "I have returned the money", **chosen)
    assert figures(office, number, "paid by", "refunded by") == ["terminal", method]


def test_the_command_records_how_a_refund_was_returned(office: LocalOffice) -> None:
    refund(office, number := order(office, paid="23"), "whole")
    office.queue.output("refunded", number, "--method", "cash")
    assert "refund, -£23.00, Cash" in office.queue.output("show", number)


def test_the_export_says_why_an_unpaid_order_ended(office: LocalOffice) -> None:
    press(office, cancelled := order(office), "Cancel order")
    office.queue.happens(expired := order(office, "stripe"), events.Expired("cs_1"))
    assert [figures(office, number, "closed because") for number in (cancelled, expired)] == [
        ["cancelled"],
        ["expired"],
    ]


def test_a_transfer_keeps_the_day_on_which_it_arrived(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reports, "today", lambda _: date(2030, 3, 25))
    number = order(office, accepted_at_ms=NOW_MS)
    for day, error in (("2030-03-26", "in the future"), ("2030-03-10", "before the order"), ("soon", "as a date")):
        assert error in press(office, number, "Record payment", arrived=day).text
    page = press(office, number, "Record payment", amount="20", arrived="2030-03-20")
    assert "Bank transfer · arrived on 20 Mar 2030" in page.text
    office.queue.output("payment", number, "--amount", "3", "--arrived", "2030-03-22")
    assert "£3.00, Bank transfer, arrived on 2030-03-22" in office.queue.output("show", number)
    invoice = issued(office, number)["INV-000001"].text
    assert "Paid by bank transfer on 20 March 2030: £20.00 Paid by bank transfer on 22 March 2030: £3.00" in invoice


@pytest.mark.parametrize(
    ("edition", "net", "address"), [(1, "£2.62", "1 Main St Acme Ltd"), (EDITION, "£2.6168", "Acme Ltd 1 Main St")]
)
def test_net_prices_add_up_and_a_company_precedes_the_street_unless_the_invoice_was_issued_before(
    office: LocalOffice, edition: int, net: str, address: str
) -> None:
    amounts = {"shipping_cents": 0, "amount_cents": 8_400, "tax_percent": "7", "tax_cents": 550}
    delivery = replace(ADA, address=replace(ADA.address, street2="Acme Ltd"))
    terms, items = replace(TERMS, edition=edition), (PricedItem("Emma", 30, 280),)
    number = office.queue.paid_order("prepayment", terms=terms, items=items, delivery=delivery, **amounts)
    invoice = issued(office, number)["INV-000001"].text
    assert f"To Ada {address} Austin" in invoice
    assert f"Emma 30 £2.80 {net} net £84.00 Net £78.50" in invoice


@pytest.mark.parametrize(("edition", "street"), [(2, "12a Hauptstraße"), (EDITION, "Hauptstraße 12a")])
def test_a_house_number_follows_the_street_unless_the_invoice_was_issued_before(
    office: LocalOffice, edition: int, street: str
) -> None:
    delivery = replace(ADA, address=replace(ADA.address, street="Hauptstraße", street2="12a", country="DE"))
    number = office.queue.paid_order("prepayment", terms=replace(TERMS, edition=edition), delivery=delivery)
    assert f"To Ada {street}" in issued(office, number)["INV-000001"].text


def test_an_invoice_has_the_note_that_the_settings_had_when_the_order_was_placed(office: LocalOffice) -> None:
    settings = ShopSettings(tax=Tax(note="Exempt under <b>§ 19</b>."), prepayment=Prepayment("Moor Books"))
    terms = terms_for(office.queue.record(order(office)).order, settings, "GB", "")
    assert "Exempt under <b>§ 19</b>." in issued(office, order(office, paid="23", terms=terms))["INV-000001"].text


def test_an_invoice_before_shipping_is_for_an_advance_payment_and_stays_so(office: LocalOffice) -> None:
    before = issued(office, number := order(office, paid="23"))["INV-000001"].text
    assert "Advance payment: the books had not been supplied on the date of this invoice." in before
    assert "Emma 2 £10.00 £8.3333 net £20.00 Delivery £2.50 net £3.00 Net £19.17" in before
    press(office, number, "Mark as shipped")
    assert issued(office, number)["INV-000001"].text.endswith(before[before.index("Invoice INV-000001 From") :])


@pytest.mark.parametrize("tender", [Tender.CASH, None], ids=["at the counter", "on collection"])
def test_an_invoice_at_the_handover_has_the_date_of_supply(office: LocalOffice, tender: Tender | None) -> None:
    terms = replace(NEW, country=IN_SHOP, tender=tender, operator="Olga")
    number = order(office, "onCollection", terms=terms, delivery=replace(ADA, collect=True))
    if tender is None:
        office.queue.output("ready", number)
        office.queue.output("collected", number, "--method", "cash")
    text = issued(office, number)["INV-000001"].text
    assert re.search(r"Date: (\d+ \w+ \d+) .* Date of supply: \1 .* Collection fee .* Paid in cash on \1: £23.00", text)


def test_a_stale_page_does_not_claim_to_confirm_a_refund(office: LocalOffice) -> None:
    refund(office, number := order(office, paid="23"), amount="5")
    stale = opened(office, number)
    press(office, number, "I have returned the money", tender="cash")
    page = office.submit(stale, "I have returned the money", tender="terminal")
    assert "was no longer owed, so nothing was added" in page.text
    assert figures(office, number, "amount refunded", "refunded by") == ["5.00", "cash"]


def test_a_refund_after_a_corrected_method_leaves_no_sales_under_either(office: LocalOffice) -> None:
    press(office, number := order(office), "Record payment", tender="cash")
    press(office, number, "Record payment", amount="23", tender="terminal")
    press(office, number, "Reverse entry 1")
    refund(office, number, "whole")
    sales = [(it.method, it.amount_cents) for it in office.queue.record(number).entries if not it.kind.is_money]
    assert sales == [("cash", 2_300), ("cash", -2_300)]


def test_the_orders_page_and_the_terminal_name_a_collection_fee(office: LocalOffice) -> None:
    number = order(office, paid="23", delivery=replace(ADA, collect=True), terms=replace(NEW, country=IN_SHOP))
    text = refund(office, number, delivery="yes").text
    assert ("Collection fee £3.00" in text, "For the collection fee" in text) == (True, True)
    assert "for the collection fee" in office.queue.output("show", number)


def test_a_payment_that_arrived_earlier_is_not_shown_as_received_today(office: LocalOffice) -> None:
    page = press(office, number := order(office, accepted_at_ms=1), "Record payment", arrived="2020-02-03")
    assert "A payment of £23.00 was recorded." in page.text
    assert "£23.00 received on 2020-02-03" in office.queue.output("show", number)


@pytest.mark.parametrize("is_on_page", [True, False])
def test_the_owner_keeps_what_a_cancellation_for_less_has_left(office: LocalOffice, is_on_page: bool) -> None:
    number = order(office, paid="23")
    page = office.submit(refund(office, number, copies_1="2", amount="17"), "I have returned the money")
    assert office.get("/office/").text == Containing("£6.00", "not refunded", number)
    entries = office.queue.record(number).entries
    if is_on_page:
        office.submit(page, "Keep £6.00")
    else:
        assert "do not leave that amount" in office.queue.run("settle", number, "--keep", "5")[1]
        office.queue.output("settle", number, "--keep", "6")
    assert "The remaining £6.00 was kept." in opened(office, number).text
    assert number not in office.queue.output("list", "--attention")
    assert office.queue.record(number).entries == entries
