"""The course's template page works unchanged: it posts JSON as text/plain from another origin, with no preflight."""

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from bookstore.launcher.system import PAGE
from bookstore.testing.running import RunningSystem
from tests.support.chromium import launched_chromium, needs_chromium, new_page
from utils.api.sample_order import expiration
from utils.cluster.topology import HOST, ORCHESTRATOR

pytestmark = [pytest.mark.system, needs_chromium]

TEMPLATE = Path(__file__).with_name("course_template.html")


@pytest.fixture(scope="module")
def template_address() -> Iterator[str]:
    """Serves the template page over HTTP."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/html; charset=utf-8")
            self.end_headers()
            self.wfile.write(TEMPLATE.read_bytes())

        def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 (the base class's name)
            """Suppresses the request log."""

    with ThreadingHTTPServer((HOST, 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"{HOST}:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.fixture(scope="module")
def browser(system: RunningSystem, template_address: str) -> Iterator[Browser]:
    """A browser that loads the template in place of the storefront, and sends localhost:8081 to the orchestrator."""
    page_port = system.state.process(PAGE).port
    rules = f"MAP localhost:{page_port} {template_address}, MAP localhost:8081 {system.address(ORCHESTRATOR)}"
    with launched_chromium(f"--host-resolver-rules={rules}") as browser:
        yield browser


@pytest.fixture
def page(browser: Browser, system: RunningSystem) -> Iterator[Page]:
    page = new_page(browser)
    page.goto(f"http://localhost:{system.state.process(PAGE).port}/")
    yield page
    page.context.close()


@pytest.fixture
def sent(page: Page) -> list[str]:
    """Collects the method of every request to the orchestrator, including preflights (OPTIONS).

    Requests to the page's own origin are ignored, because the browser may fetch an icon at any time.
    """
    session = page.context.new_cdp_session(page)
    session.send("Network.enable")
    methods: list[str] = []

    def record(event: dict[str, Any]) -> None:
        if event["request"]["url"].startswith("http://localhost:8081/"):
            methods.append(event["request"]["method"])

    session.on("Network.requestWillBeSent", record)
    return methods


def submit(page: Page, expires: str) -> str:
    page.locator("[name=creditCardExpirationDate]").fill(expires)
    page.get_by_role("button", name="Submit").click()
    status = page.locator("#status")
    expect(status).not_to_be_empty()
    return status.inner_text()


def test_template_orders_without_a_preflight(page: Page, sent: list[str]) -> None:
    page.locator("[name=termsAndConditions]").check()
    with page.expect_request("**/checkout") as request:
        assert submit(page, expiration(1)).endswith("Order Approved")
    assert request.value.headers["content-type"] == "text/plain;charset=UTF-8"
    assert page.locator("#books li").count() >= 1
    assert sent == ["POST"]


def test_the_request_recorder_detects_a_preflight(page: Page, sent: list[str]) -> None:
    page.evaluate(
        """() => fetch("http://localhost:8081/checkout", {
            method: "POST", headers: { "Content-Type": "application/json" }, body: "{}",
        }).then((response) => response.text())"""
    )
    assert sorted(sent) == ["OPTIONS", "POST"]


@pytest.mark.parametrize("expires", ["", "01/20", "13/99", "next year"])
def test_any_invalid_expiry_is_rejected_without_breaking_the_page(page: Page, expires: str) -> None:
    page.locator("[name=termsAndConditions]").check()
    assert submit(page, expires).endswith("Order Rejected")
    assert page.locator("#books li").count() == 0


def test_unaccepted_terms_are_read_from_the_template_s_field(page: Page) -> None:
    assert submit(page, expiration(1)).endswith("Order Rejected")
