"""Prints an invoice on the roll of a receipt printer."""

import re

from playwright.sync_api import Browser

from tests.support.back_office.documents import sale
from tests.support.back_office.local_office import LocalOffice
from tests.support.chromium import needs_chromium
from utils.domain.order import PricedItem

pytestmark = needs_chromium


def test_a_receipt_fits_on_a_short_piece_of_an_80_mm_roll(office: LocalOffice, browser: Browser) -> None:
    items = (PricedItem("The Hitchhiker's Guide to the Galaxy", 2, 1_000), PricedItem("Middlemarch", 1, 500))
    with office.in_browser(browser) as page:
        page.goto(f"/office/orders/{sale(office, items=items)}/invoices/2")
        printed = page.pdf(width="80mm", height="160mm")
    assert len(re.findall(rb"/Type\s*/Page\b", printed)) == 1
