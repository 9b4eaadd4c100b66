"""Opens the pages of orders, and presses their buttons."""

import re
from typing import Any

from bookstore.shop.rules.changes.customer import Withdraw
from bookstore.shop.rules.record.withdrawal import Statement, statement_owner
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.bookstore.local_queue import KEY, NOW_MS
from tests.support.order_queue import words
from utils.storage.sealing import Sealer

STALE = "This order has changed since you opened the page, so nothing was done."
STATEMENT = Statement("<i>Ada</i>", "Only <b>Emma</b>.\x1b[2J", "other@example.com")


def listed(page: Page) -> list[str]:
    return re.findall(r">([0-9]{3}-[0-9]{3})</a>", page.html)


def opened(office: LocalOffice, number: str, path: str = "") -> Page:
    return office.get(f"/office/orders/{number}{path}")


def press(office: LocalOffice, number: str, button: str, **typed: Any) -> Page:
    return office.submit(opened(office, number), button, **typed)


def confirm(office: LocalOffice, question: Page) -> Page:
    """Confirms the refund that the page asks about."""
    (button,) = (text for form in question.forms for text in form.buttons if text.startswith("Yes, refund"))
    return office.submit(question, button)


def withdraw(office: LocalOffice, number: str, *, is_verified: bool = True, key: str = "a", at_ms: int = NOW_MS) -> str:
    order_id = office.queue.record(number).order_id
    sealed = Sealer([KEY]).seal(STATEMENT.encoded(), statement_owner(order_id))
    office.queue.harness.commit(words.change(order_id, Withdraw(is_verified, key, sealed), at_ms))
    return number
