"""Issues and reads invoices and credit notes."""

import re
from typing import Any

from msgspec.structs import replace

from bookstore.shop.rules.billing.bill_terms import EDITION
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.sales import bills
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.bookstore.local_queue import NOW_MS
from tests.support.order_queue import words
from utils.domain.order import BillTerms, Seller

SELLER = Seller("Moor Books\n2 Fell Road", "shop@moor.example", "GB 123 4567 89", "en-GB", "Asia/Tokyo")
TERMS = BillTerms(10**14, shop_name="Moor Books", seller=SELLER)
PERIOD = "/office/accounts/invoices"
NEW = replace(TERMS, edition=EDITION)


def sale(office: LocalOffice, **fields: Any) -> str:
    """Returns the number of a paid order, whose entry 1 is the payment and whose entry 2 is the sale."""
    usual = {"terms": TERMS, "tax_percent": "20", "tax_cents": 465, "accepted_at_ms": NOW_MS - 86_400_000}
    return office.queue.paid_order("prepayment", **usual | fields)


def show(office: LocalOffice, order: str, number: int) -> Page:
    return office.get(f"/office/orders/{order}/invoices/{number}")


def issued(office: LocalOffice, order: str) -> dict[str, Page]:
    entries = enumerate(office.queue.record(order).entries, 1)
    return {entry.document: show(office, order, number) for number, entry in entries if entry.document}


def sheets(page: Page) -> list[str]:
    return re.findall(r"<article.*?</article>", page.html, re.DOTALL)


def reverse(office: LocalOffice, order: str, number: int) -> None:
    bills.reverse_entry(office.shop, office.queue.record(order).order_id, number, operator="Olga")


def erase(office: LocalOffice, order: str) -> None:
    office.queue.harness.commit(words.change(office.queue.record(order).order_id, Erase()))
    assert office.queue.record(order).is_erased


def lines(office: LocalOffice, number: str) -> dict[str, str]:
    """Returns each document's items, quantities and amounts."""

    def items(page: Page) -> str:
        rows = re.findall(r"<tr>\s*<td>(.*?)</td>\s*<td>(.*?)</td>.*?<td>([^<]*)</td>\s*</tr>", page.html, re.DOTALL)
        return ", ".join(" ".join(filter(None, row)) for row in rows)

    return {name: items(page) for name, page in issued(office, number).items()}
