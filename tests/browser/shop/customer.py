"""A seeded random customer who uses the storefront while responses are lost and prices change.

The customer adds books, orders, reloads, navigates back and uses several tabs. At the end, each added book must have
been bought once or still be in the basket. The orders shown as completed must be exactly those that were charged, and
no charge may exceed the total that the customer agreed to.
"""

import os
import random
import re
import signal
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any, Final

import httpx
from playwright.sync_api import Browser, Error, Locator, Page, Route, expect

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import RPC_TIMEOUT_S, runtime
from tests.support.chromium import TIMEOUT_MS, hook
from tests.support.frontend.visit import linked_order_id, shown_total, wait_for_scripts
from tests.support.shop import captures, stock
from tests.support.waiting import eventually
from utils.cluster.topology import ORCHESTRATOR
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import price_key

# These books have enough stock that one customer cannot sell them out.
TITLES: Final = (
    "Clean Code",
    "Pride and Prejudice",
    "Harry Potter",
    "The Great Gatsby",
    "To Kill a Mockingbird",
    "1984",
)
TABS_MAX: Final = 3
_COMPLETED: Final = "Order completed successfully!"


class Customer:
    """`patches` mutates the page's scripts. Each one is (file, old text, new text)."""

    def __init__(
        self, browser: Browser, system: RunningSystem, seed: int, patches: tuple[tuple[str, str, str], ...] = ()
    ) -> None:
        self._random = random.Random(seed)
        self._system = system
        self._thread = ThreadPoolExecutor(1)
        self._http = httpx.Client(trust_env=False, timeout=60)
        self._added: Counter[str] = Counter()
        self._confirmed: set[str] = set()
        self._seen_cents = 0
        # The total that the page showed for each accepted order, by order id.
        self._shown_cents: dict[str, int] = {}
        self._late: list[Callable[[], object]] = []
        self.steps: Counter[str] = Counter()
        self._stock_before = self._read(stock)
        self._captures_before = self._read(captures)
        self._context = browser.new_context()
        self._context.set_default_timeout(TIMEOUT_MS)
        self._context.add_init_script("localStorage['bookstore.basket'] ??= '[]'")
        for file, text, other in patches:
            self._context.route(f"**/js/{file}", _patching(text, other))
        self._context.route("**/v2/checkout", self._transmit)
        self._tabs = [self._open()]

    def play(self, steps: int) -> None:
        actions = {
            self._add: 5,
            self._order: 6,
            self._reload: 2,
            self._go_back: 1,
            self._open_tab: 2,
            self._close_tab: 1,
            self._change_a_price: 2,
            self._deliver_late: 2,
            self._restart_orchestrator: 0.3,
        }
        for _ in range(steps):
            (action,) = self._random.choices(list(actions), list(actions.values()))
            self.steps[action.__name__.strip("_")] += 1
            action()

    def count(self) -> list[str]:
        """Waits for all orders to complete, and returns the violated invariants."""
        self._deliver_late()
        self._context.unroute("**/v2/checkout")
        for tab in self._tabs:
            self._note(tab)
            tab.close()
        last = self._open()
        self._note(last)
        basket = Counter(
            {
                row.locator(".line-title").inner_text(): int(row.locator(".quantity").input_value())
                for row in last.locator("#basket li").all()
            }
        )
        before, after = self._stock_before, self._read(stock)
        bought = Counter({title: before[title] - after[title] for title in before if before[title] != after[title]})
        charged = {
            order_id: cents for order_id, cents in self._read(captures).items() if order_id not in self._captures_before
        }
        self._context.close()
        self._thread.shutdown()
        self._http.close()
        self.steps["orders_charged"] = len(charged)
        wrong = [
            f"{title}: {self._added[title]} added, {bought[title]} bought, {basket[title]} in the basket"
            for title in sorted(self._added | bought | basket)
            if self._added[title] != bought[title] + basket[title]
        ]
        wrong += [
            f"order {order_id} was charged but never shown as completed"
            for order_id in sorted(charged.keys() - self._confirmed)
        ]
        wrong += [
            f"order {order_id} was shown as completed but not charged"
            for order_id in sorted(self._confirmed - charged.keys())
        ]
        wrong += [
            f"order {order_id} was charged {cents} cents, and {self._shown_cents[order_id]} were shown"
            for order_id, cents in charged.items()
            if cents > self._shown_cents[order_id]
        ]
        return wrong

    def _read(self, what: Callable[[RunningSystem], Any]) -> Any:
        """Runs the callback in a separate thread, because Playwright already has an event loop running in this one."""
        return self._thread.submit(what, self._system).result()

    def _open(self) -> Page:
        tab = self._context.new_page()
        tab.goto(self._system.page_url)
        self._wait_until_idle(tab)
        return tab

    def _wait_until_idle(self, tab: Page) -> None:
        """Waits until the page has loaded the prices and the outcome of every order."""
        wait_for_scripts(tab)
        expect(hook(tab, "submit-button")).not_to_have_class(re.compile(r"\bloading\b"))
        waiting = _order_messages(tab).filter(has_text=re.compile("Processing|Checking|keep checking"))
        expect(waiting).to_have_count(0)

    def _note(self, tab: Page) -> None:
        """Records the orders that the tab shows as completed."""
        self._wait_until_idle(tab)
        for box in _order_messages(tab).all():
            if _COMPLETED in box.inner_text():
                self._confirmed.add(linked_order_id(box))

    def _tab(self) -> Page:
        return self._random.choice(self._tabs)

    def _add(self) -> str:
        title = self._random.choice(TITLES)
        tab = self._tab()
        tab.locator("#book-list .book", has=tab.get_by_role("heading", name=title, exact=True)).get_by_role(
            "button"
        ).click()
        self._added[title] += 1
        return title

    def _order(self) -> None:
        tab = self._tab()
        if tab.locator("#basket-count").inner_text() == "0":
            return
        self._press(tab)
        self._note(tab)
        higher = tab.get_by_role("button", name=re.compile("^Order for"))
        if higher.count() and self._random.random() < 0.7:
            self._seen_cents = _cents(higher.inner_text())
            higher.click()
            self._note(tab)

    def _press(self, tab: Page) -> None:
        hook(tab, "terms-accepted").check()
        self._seen_cents = _cents(shown_total(tab))
        hook(tab, "submit-button").click(no_wait_after=True)

    def _reload(self) -> None:
        tab = self._tab()
        if self._random.random() < 0.5 and tab.locator("#basket-count").inner_text() != "0":
            # Reload while an order is in flight.
            self._press(tab)
        tab.reload()
        self._note(tab)

    def _go_back(self) -> None:
        tab = self._tab()
        tab.goto("about:blank")
        tab.go_back()
        self._note(tab)

    def _open_tab(self) -> None:
        if len(self._tabs) < TABS_MAX:
            self._tabs.append(self._open())
            self._note(self._tabs[-1])

    def _close_tab(self) -> None:
        if len(self._tabs) > 1:
            self._tabs.pop(self._random.randrange(len(self._tabs))).close()

    def _change_a_price(self) -> None:
        """Changes a book's price and orders it, probably before the page has refreshed the price."""
        title = self._add()
        cents = max(500, (self._price(title) or 1_000) + self._random.choice((-300, 200, 400)))
        self._read(lambda system: _set_price(system, title, cents))
        eventually(lambda: self._price(title) == cents, "the shop has the new price", 180)
        self._order()

    def _price(self, title: str) -> int | None:
        """Returns None while the orchestrator is unavailable."""
        try:
            books = self._http.get(f"{self._system.orchestrator_url}/books").json().get("books", ())
        except httpx.TransportError:
            return None
        return next((int(book["priceCents"]) for book in books if book["title"] == title), None)

    def _restart_orchestrator(self) -> None:
        os.kill(self._system.pid(ORCHESTRATOR), signal.SIGKILL)

    def _deliver_late(self) -> None:
        """Delivers the delayed requests to the orchestrator. The pages that sent them have already stopped waiting."""
        while self._late:
            self._late.pop()()

    def _transmit(self, route: Route) -> None:
        """Simulates an unreliable network between the page and the orchestrator."""
        request = route.request
        headers = {name: request.headers[name] for name in ("content-type", "idempotency-key")}
        # Prefer the total in the request to the one read from the page earlier, because the page may have refreshed its
        # prices just before the click.
        shown_cents = (request.post_data_json or {}).get("shownTotalCents", self._seen_cents)

        def deliver() -> httpx.Response | None:
            try:
                response = self._http.post(request.url, content=request.post_data_buffer, headers=headers)
            except httpx.TransportError:
                return None
            if response.is_success:
                self._shown_cents[response.json()["orderId"]] = shown_cents
            return response

        fate = self._random.choice(("arrives", "arrives", "doubled", "response lost", "request lost", "late"))
        self.steps[f"request: {fate}"] += 1
        if fate == "late":
            self._late.append(deliver)
        response = None if fate in {"late", "request lost"} else deliver()
        if fate == "doubled":
            deliver()
        # The tab that sent the request may be closed by now.
        with suppress(Error):
            if fate == "response lost" or response is None:
                route.abort("connectionreset")
            else:
                route.fulfill(status=response.status_code, body=response.content, headers=dict(response.headers))


def _order_messages(tab: Page) -> Locator:
    """Locates all order status messages on the page."""
    return tab.locator("#progress .alert, .earlier-order")


def _set_price(system: RunningSystem, title: str, cents: int) -> None:
    async def write() -> None:
        database = DatabaseClient([system.address(node) for node in system.state.nodes("db_node")])
        try:
            await database.write(price_key(title), cents, timeout_s=RPC_TIMEOUT_S)
        finally:
            await database.close()

    runtime().run(write())


def _patching(text: str, other: str) -> Callable[[Route], None]:
    def patch(route: Route) -> None:
        response = route.fetch()
        script = response.text()
        assert text in script, f"the page has no {text!r} any more"
        route.fulfill(response=response, body=script.replace(text, other))

    return patch


def _cents(text: str) -> int:
    return round(float(re.sub(r"[^\d.]", "", text)) * 100)
