"""Customer actions and assertions for the storefront tests."""

import json
import re
from typing import Any, Protocol

from playwright.sync_api import Browser, Locator, Page, Request, expect

from tests.support.chromium import hook, new_page, press
from tests.support.tunnel import tunnel


class HasStorefront(Protocol):
    """A running system, as local processes or in containers."""

    @property
    def page_url(self) -> str: ...


def open_shop(
    browser: Browser, system: HasStorefront, basket: dict[str, int] | None = None, *, path: str = "", **options: Any
) -> Page:
    """Opens the storefront in a new browser context and waits until it works.

    `basket` maps titles to quantities. It is written to localStorage in the old format, which has no book ids.
    """
    page = new_page(browser, **options)
    if basket is not None:
        lines = json.dumps([{"title": title, "quantity": quantity} for title, quantity in basket.items()])
        page.add_init_script(f"localStorage.setItem('bookstore.basket', {json.dumps(lines)})")
    page.goto(system.page_url + path)
    wait_for_scripts(page)
    return page


def wait_for_scripts(page: Page) -> None:
    """The server renders the books, so they appear before the scripts have started, and before any checkout works."""
    expect(page.locator(".book .add-button:enabled").first).to_be_visible()
    expect(page.locator("#submit-label:empty, #submit-button:disabled:not(.loading)")).to_have_count(0)


def shown_total(page: Page) -> str:
    total = page.locator("#total")
    expect(total).to_have_text(re.compile(r"\d"))
    return total.inner_text()


def defects_of(page: Page) -> list[str]:
    """Returns a list that collects the page's script errors and Content-Security-Policy violations."""
    defects: list[str] = []
    page.on("pageerror", lambda error: defects.append(str(error)))
    page.on("console", lambda message: defects.append(message.text) if "Content Security" in message.text else None)
    return defects


def order(page: Page) -> None:
    """Accepts the terms and places the order."""
    hook(page, "terms-accepted").check()
    press(page)


def expect_approved(page: Page) -> str:
    """Expects the page to show an approved order, and returns its id."""
    success = hook(page, "alert-success")
    expect(success).to_contain_text("Order completed successfully!")
    expect(hook(page, "alert-error")).to_have_count(0)
    return linked_order_id(success)


def linked_order_id(message: Locator) -> str:
    """A message about a completed order shows its number, and has the id only in the link."""
    link = message.locator("a:has(code)").get_attribute("href")
    assert link
    return link.removeprefix("#order=")


def order_through_one_port(browser: Browser, system: HasStorefront) -> None:
    """Expects an approved order at another local port, without a request to any other address."""
    with tunnel(system.page_url) as port:
        url = f"http://localhost:{port}/"
        page = new_page(browser)
        defects, requested = defects_of(page), []
        page.on("request", lambda request: requested.append(request.url))
        page.goto(url)
        wait_for_scripts(page)
        order(page)
        expect_approved(page)
        page.context.close()
    assert [each for each in requested if not each.startswith(url)] == []
    assert defects == []


def number_on_order_page(page: Page) -> str:
    """Waits until a live shop has gone on to the order's own page, and returns the order number."""
    expect(page.locator("#order-state")).to_be_visible()
    return page.get_by_role("heading", level=1).inner_text().split()[-1]


def expect_rejected(page: Page, reason: str | re.Pattern[str]) -> None:
    """Expects the page to show a rejected order with this reason."""
    alert = hook(page, "alert-error")
    expect(alert).to_contain_text("Order Rejected")
    expect(alert).to_contain_text(reason)
    expect(alert).to_contain_text("You have not been charged.")
    expect(hook(page, "alert-success")).to_have_count(0)
    expect(hook(page, "suggested-books")).to_be_hidden()


def shown_stock(page: Page, title: str) -> int:
    """Returns the stock that the page shows for a book. The book must not be sold out."""
    book = page.locator(".book", has=page.get_by_role("heading", name=title, exact=True))
    stock = book.locator(".stock")
    expect(stock).to_have_text(re.compile(r"\d+ (in stock|left)"))
    return int(re.sub(r"\D", "", stock.inner_text()))


class Posted:
    """Records the idempotency key and body of every checkout that a page sends."""

    def __init__(self, page: Page) -> None:
        self.orders: list[tuple[str, str]] = []
        page.on("request", self._note)

    def _note(self, request: Request) -> None:
        if request.method == "POST" and request.url.endswith("/v2/checkout"):
            self.orders.append((request.headers["idempotency-key"], request.post_data or ""))
