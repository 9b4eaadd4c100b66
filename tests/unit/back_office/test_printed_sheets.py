"""The language and the logo of packing slips and invoices."""

import base64
import html
import re
from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from bookstore.shop.fulfilment import packing
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.settings import apply_settings, preview_settings, read_settings
from tests.support.back_office.documents import PERIOD, SELLER, TERMS, erase, issued, reverse, sale, sheets, show
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA, NOW_MS
from tests.support.logos import logo
from tests.support.pseudo_locale import pseudo, pseudo_locale, untranslated
from utils.domain.order import PricedItem, Tender
from utils.settings.schema import ShopSettings

GERMAN = replace(TERMS, seller=replace(SELLER, locale="de-DE", language="de"))
USED_COPY = (PricedItem("emma", 1, 2_500, "Emma (Paperback, Used - Good)"),)
# What the examples' shop, books and customer are called, and the German name of their country.
DATA = "Moor Books Fell Road GB GBP Emma Jane Austen George Orwell Ada Main St Austin TX Vereinigte Staaten INV CN TEST"


@pytest.fixture(scope="module")
def locale() -> Iterator[str]:
    with pseudo_locale() as locale:
        yield locale


def change_settings(office: LocalOffice, **fields: object) -> None:
    apply_settings(office.shop, preview_settings(office.shop, ShopSettings(name="Moor Books", **fields)))


def text_of(markup: str) -> str:
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", markup)).split())


@pytest.mark.usefixtures("locale")
def test_no_document_has_an_untranslated_word(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    # "März" is the only German month that is not an ASCII word.
    monkeypatch.setattr("bookstore.shop.extensions.order_queue.change_servicer.now_ms", lambda: NOW_MS)
    queue, order = office.queue, sale(office, terms=replace(GERMAN, is_practice=True), tax_percent="5.5")
    queue.happens(order, events.Refund("part", amount_cents=300))
    reverse(office, order, 3)
    reverse(office, order, 1)
    orders = [order, queue.order("onCollection", terms=replace(GERMAN, tender=Tender.CASH, operator="Olga"))]
    for amount_cents in (600, 1_200):
        orders.append(sale(office, terms=GERMAN))
        queue.happens(orders[-1], events.Refund(copies={"Emma": 1}, amount_cents=amount_cents))
    orders.append(sale(office, terms=GERMAN, items=USED_COPY))
    queue.output("ship", orders[-1])
    erase(office, orders[-1])
    documents = [sheets(page)[0] for order in orders for page in issued(office, order).values()]
    assert untranslated(text_of(" ".join(documents)), DATA) == []
    assert all('lang="de"' in document for document in documents)
    assert re.search("Vereinigte Staaten .* 18. März 2030 .* 5,5%", text_of(documents[0]))
    assert "<title>Invoice TEST-INV-000001" in show(office, order, 2).html


def test_a_document_keeps_the_language_of_its_order(office: LocalOffice, locale: str) -> None:
    german, english = (
        sale(office, terms=GERMAN),
        sale(office, terms=replace(TERMS, seller=replace(SELLER, locale="de"))),
    )
    before = [sheets(show(office, order, 2)) for order in (german, english)]
    assert re.match("Invoice INV-000002 From .* United States Date: 18. März 2030", text_of(before[1][0]))
    for later in (locale, "fr"):
        change_settings(office, locale=later)
        assert [sheets(show(office, order, 2)) for order in (german, english)] == before


def test_a_slip_has_no_untranslated_word_and_the_pick_list_stays_english(office: LocalOffice, locale: str) -> None:
    change_settings(office, locale=locale)
    queue = office.queue
    queue.output(
        "refund", queue.paid_order(delivery=replace(ADA, comment="Emma")), "--reason", "Lost.", "--book", "1984"
    )
    queue.paid_order(delivery=replace(ADA, gift_wrapping=True, gift_message="Ada"), items=USED_COPY)
    queue.order("onCollection", delivery=replace(ADA, collect=True))
    pick_list, _, slips = office.get("/office/orders/slips").html.partition('<div lang="de">')
    assert re.search("3 parcels to pack Copies .*Title", text_of(pick_list))
    assert untranslated(text_of(slips), DATA) == []
    assert [text in slips for text in ("Vereinigte Staaten", pseudo("less refunds"))] == [True, True]


def test_pages_load_the_current_logo_and_files_hold_it_once(office: LocalOffice) -> None:
    order, png = sale(office), logo()
    sale(office)
    assert ("shop-logo" in show(office, order, 2).html, office.get("/office/letterhead.png").status) == (False, 404)
    change_settings(office, logo=png)
    stored = read_settings(office.shop)
    march = office.get(PERIOD, first_day="2030-03-01", last_day="2030-03-31")
    slips_file = packing.save_slips(office.shop, office.queue.folder, settings=stored).page
    embedded = f"data:image/png;base64,{base64.b64encode(stored.logo).decode()}"
    for page, url, count in (
        (show(office, order, 2).html, "/office/letterhead.png", 1),
        (march.html, "/office/letterhead.png", 2),
        (office.get("/office/orders/slips").html, "/office/letterhead.png", 2),
        (office.submit(march, "Download").html, embedded, 2),
        (slips_file.read_text(), embedded, 2),
    ):
        assert re.findall(r'<image id="shop-logo" href="([^"]*)" width="240" height="40"', page) == [url]
        assert page.count('<use href="#shop-logo"/>') == count
    assert office.client.get("/office/letterhead.png").data == stored.logo
