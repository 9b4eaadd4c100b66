"""The page tells the customer when the orchestrator is down or a response is lost. Retrying never orders twice."""

import os
import re
import signal
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import urlsplit

import httpx
import pytest
from playwright.sync_api import Browser, Page, Route, expect

from bookstore.launcher.system import PAGE
from bookstore.testing.running import RunningSystem
from tests.browser.shop.customer import Customer
from tests.support.chromium import LOW_CPU_OPTIONS, hook, launched_chromium, needs_chromium, new_page, press
from tests.support.frontend.visit import Posted, expect_approved, order, order_through_one_port
from tests.support.shop import captures
from tests.support.waiting import eventually
from utils.cluster.topology import ORCHESTRATOR, PAYMENT

pytestmark = [pytest.mark.system, needs_chromium]

# OWN_NAME is a local-network name and PUBLIC_NAME is a public domain. The tests resolve both to this machine.
OWN_NAME = "nuc"
PUBLIC_NAME = "shop.example.org"


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    names = ", ".join(f"MAP {name} 127.0.0.1" for name in (OWN_NAME, PUBLIC_NAME))
    with launched_chromium(*LOW_CPU_OPTIONS, f"--host-resolver-rules={names}") as browser:
        yield browser


def is_ready(system: RunningSystem) -> bool:
    return httpx.get(f"{system.orchestrator_url}/readyz", timeout=60, trust_env=False).is_success


# Not in CI: it waits for the page's real timeouts. In CI, the next two tests lose a response and kill the orchestrator.
@pytest.mark.slow
def test_unresponsive_orchestrator_is_reported_and_the_retry_makes_one_order(
    page: Page, system: RunningSystem, in_thread: Callable[..., Any]
) -> None:
    before = in_thread(lambda: captures(system)).keys()
    alert = hook(page, "alert-error")
    # The spinner would be drawn 60 times a second until the page's timeouts have passed.
    page.context.new_cdp_session(page).send("Animation.setPlaybackRate", {"playbackRate": 0})
    # Signal the whole process group, to stop any worker processes too.
    group = system.pid(ORCHESTRATOR)
    os.killpg(group, signal.SIGSTOP)
    try:
        order(page)
        expect(alert).to_contain_text("We cannot reach the shop")
        expect(alert).to_contain_text("may or may not")
        expect(alert).to_contain_text("not be placed twice")
        expect(alert).not_to_contain_text("Rejected")
        expect(page.locator("#catalogue-status")).to_contain_text("temporarily unavailable")
        # The basket and the form keep their contents.
        expect(page.locator("#basket-count")).to_have_text("3")
        expect(hook(page, "terms-accepted")).to_be_checked()
    finally:
        os.killpg(group, signal.SIGCONT)
    eventually(lambda: is_ready(system), "the orchestrator has recovered")
    press(page)
    order_id = expect_approved(page)
    assert in_thread(lambda: captures(system)).keys() - before == {order_id}
    expect(page.locator("#catalogue-status")).to_contain_text("titles")


def test_lost_response_is_recovered_and_the_order_link_works_in_another_browser(
    page: Page, browser: Browser, system: RunningSystem, in_thread: Callable[..., Any]
) -> None:
    before = in_thread(lambda: captures(system)).keys()
    posted = Posted(page)

    def lose_the_response(route: Route) -> None:
        route.fetch()
        route.abort("connectionreset")

    # With `times=1`, Playwright would end its interception just as the page sends its next request.
    page.route("**/v2/checkout", lose_the_response)
    order(page)
    order_id = expect_approved(page)
    assert len(posted.orders) == 1
    assert in_thread(lambda: captures(system)).keys() - before == {order_id}
    number = hook(page, "alert-success").locator("code").inner_text()
    link = hook(page, "alert-success").get_by_role("link", name=number).get_attribute("href")
    other = new_page(browser)
    other.goto(f"{system.page_url}/{link}")
    panel = other.locator("#earlier-orders")
    expect(panel).to_contain_text("Order completed successfully!")
    expect(panel).to_contain_text(number)
    expect(panel).not_to_contain_text("Gatsby")
    expect(other.locator("#basket-count")).to_have_text("3")
    other.context.close()


def test_orchestrator_crash_is_reported_and_the_pending_order_completes(
    page: Page, system: RunningSystem, in_thread: Callable[..., Any]
) -> None:
    before = in_thread(lambda: captures(system)).keys()
    posted = Posted(page)
    success = hook(page, "alert-success")
    payment = system.pid(PAYMENT)
    # No order can complete while the payment service is paused.
    os.kill(payment, signal.SIGSTOP)
    try:
        order(page)
        expect(success).to_contain_text("Order submitted!")
        expect(success).to_contain_text("Processing...")
        # The message is shown only briefly, because the orchestrator restarts quickly. A script inside the page watches
        # for the message, so that the test cannot miss it.
        page.evaluate(
            """() => {
                const progress = document.getElementById("progress");
                window.noticed = new Promise((resolve) => new MutationObserver(() => {
                    if (progress.textContent.includes("The shop is temporarily unavailable. Your order is safe")) {
                        resolve();
                    }
                }).observe(progress, { childList: true, characterData: true, subtree: true }));
            }"""
        )
        os.kill(system.pid(ORCHESTRATOR), signal.SIGKILL)
        page.evaluate("window.noticed")
        expect(hook(page, "submit-button")).to_be_disabled()
    finally:
        os.kill(payment, signal.SIGCONT)
    expect(success).to_contain_text("Order completed successfully!")
    order_id = expect_approved(page)
    assert len(posted.orders) == 1
    assert in_thread(lambda: captures(system)).keys() - before == {order_id}


def test_one_forwarded_port_is_enough_to_order(browser: Browser, system: RunningSystem) -> None:
    order_through_one_port(browser, system)


# Not in CI: it orders under another address. In CI, one such test uses a forwarded port.
@pytest.mark.slow
def test_page_works_under_a_name_of_the_local_network(browser: Browser, system: RunningSystem) -> None:
    """Unlike localhost, such a name is no secure context, so some of the browser's APIs are missing."""
    page = new_page(browser)
    page.goto(f"http://{OWN_NAME}:{system.state.process(PAGE).port}")
    order(page)
    expect_approved(page)
    page.context.close()


# Not in CI: it orders under another address. In CI, one such test uses a forwarded port.
@pytest.mark.slow
def test_page_works_behind_a_forwarded_https_name(browser: Browser, system: RunningSystem) -> None:
    def forward(route: Route) -> None:
        url = urlsplit(route.request.url)
        if url.port is not None:
            route.abort("connectionrefused")
            return
        path = f"{url.path}?{url.query}"
        route.fulfill(response=route.fetch(url=system.page_url + path))

    page = new_page(browser)
    page.route(re.compile(rf"https://{PUBLIC_NAME}"), forward)
    page.goto(f"https://{PUBLIC_NAME}/")
    order(page)
    expect_approved(page)
    # A cover may still be loading, and its handler's error would fail the next test.
    page.unroute_all(behavior="ignoreErrors")
    page.context.close()


# Not in CI: it takes many steps in a browser. In CI, the tests above retry an order after one fault each.
@pytest.mark.slow
def test_random_customer_gets_each_book_once(browser: Browser, system: RunningSystem) -> None:
    """For longer runs and mutation testing, use python -m tests.browser.shop."""
    customer = Customer(browser, system, seed=1)
    customer.play(steps=25)
    assert customer.count() == []
    assert customer.steps["orders_charged"]
