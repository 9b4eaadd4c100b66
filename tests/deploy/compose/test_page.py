"""Tests the storefront as the nginx container serves it, with Chromium and with raw HTTP."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import httpx
import pytest
from playwright.sync_api import Browser, expect

from bookstore.shop.extensions.orchestrator.pages.order_forms import BURST
from frontend.server import PAGE
from tests.support.chromium import hook, needs_chromium, save_screenshot
from tests.support.compose import Compose, docker
from tests.support.frontend.visit import (
    defects_of,
    expect_approved,
    expect_rejected,
    open_shop,
    order,
    order_through_one_port,
)
from tests.support.plain_socket import answered
from tests.support.waiting import eventually
from utils.api.web_page import security_headers

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]


@needs_chromium
def test_an_order_is_approved_through_the_page(compose: Compose, browser: Browser) -> None:
    page = open_shop(browser, compose, {"Book A": 1, "Book B": 2})
    defects = defects_of(page)
    save_screenshot(page, "containers-shop")
    order(page)
    expect_approved(page)
    expect(hook(page, "suggested-books").locator("li").first).to_be_visible()
    save_screenshot(page, "containers-approved", full_page=True)
    assert defects == []
    page.context.close()


@needs_chromium
def test_one_forwarded_port_is_enough_to_order(compose: Compose, browser: Browser) -> None:
    order_through_one_port(browser, compose)


@needs_chromium
def test_the_page_shows_the_reason_for_a_rejection(compose: Compose, browser: Browser) -> None:
    page = open_shop(browser, compose, {"Book A": 1})
    page.get_by_label("Card number").fill("4111111111111112")
    order(page)
    expect_rejected(page, "This is not a valid card number.")
    save_screenshot(page, "containers-rejected", full_page=True)
    page.context.close()


@pytest.mark.parametrize("path", ["/", "/js/main.js", "/style.css", "/nowhere", "/book/dune"])
def test_nginx_sends_the_same_security_headers_as_the_local_server(compose: Compose, path: str) -> None:
    response = httpx.get(compose.page_url + path, timeout=10, trust_env=False)
    assert response.status_code == (404 if path == "/nowhere" else 200)
    expected = security_headers(form_action="'self'")
    assert {name: response.headers.get(name) for name in expected} == expected
    assert response.headers["Cache-Control"] == "no-cache"


def test_nginx_forwards_book_pages_covers_and_the_sitemap(compose: Compose) -> None:
    with httpx.Client(base_url=compose.page_url, timeout=30, trust_env=False) as http:
        assert f'<link rel="canonical" href="{compose.page_url}/book/dune">' in http.get("/book/dune").text
        assert f"<loc>{compose.page_url}/book/dune</loc>" in http.get("/sitemap-1.xml").text
        assert f"Sitemap: {compose.page_url}/sitemap.xml" in http.get("/robots.txt").text
        cover = http.get("/covers/generated/dune.png")
        mistyped = http.get("/impressum", headers={"Accept": "text/html"})
    assert (mistyped.status_code, "The shop has no page at this address." in mistyped.text) == (404, True)
    assert (cover.headers["Content-Type"], cover.headers["Cache-Control"]) == ("image/png", "public, max-age=3600")


def test_a_form_is_limited_for_each_visitor_and_keeps_what_was_typed(compose: Compose) -> None:
    form = {"name": "Ada Byron", "number": "001-041", "email": "ada@example.org", "step": "confirm"}
    responses = [
        httpx.post(f"{compose.page_url}/withdraw", data=form, timeout=30, trust_env=False) for _ in range(BURST + 1)
    ]
    assert [response.status_code for response in responses] == [200] * BURST + [429]
    assert "Ada Byron" in responses[-1].text
    # The orchestrator's container serves as a second visitor, with another address.
    post = f"import urllib.request as r; print(r.urlopen('http://frontend/withdraw', b'{urlencode(form)}').status)"
    assert compose("exec", "-T", "orchestrator", "python", "-c", post).strip() == "200"


def test_nginx_starts_without_the_orchestrator_and_finds_it_later(compose: Compose) -> None:
    def status_of_a_book() -> int:
        return httpx.get(f"{compose.page_url}/book/dune", timeout=30, trust_env=False).status_code

    compose("stop", "orchestrator")
    try:
        docker("restart", compose.inspect()["frontend"]["Id"])
        eventually(lambda: _is_open(compose), "nginx serves the files")
        assert status_of_a_book() == 503
        assert httpx.post(f"{compose.page_url}/withdraw", timeout=30, trust_env=False).status_code == 503
    finally:
        compose("start", "orchestrator")
    eventually(lambda: status_of_a_book() == 200, "nginx reaches the orchestrator", 180)


FLOOD = 2_000


def on_the_wire(compose: Compose, request: bytes) -> bytes:
    """Sends raw bytes to nginx and returns all that it sends until it closes the connection."""
    url = httpx.URL(compose.page_url)
    return answered(url.host, url.port or 80, request, timeout_s=60)


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        (b"POST / HTTP/1.1\r\nHost: shop\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx", 405),
        (b"POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 1000000\r\n\r\n", 413),
        (b"GET /" + b"a" * 70_000 + b" HTTP/1.1\r\nHost: shop\r\n\r\n", 414),
        (b"GET / HTTP/1.1\r\nHost: shop\r\nX: " + b"a" * 70_000 + b"\r\n\r\n", 400),
        (b"GET /../../etc/passwd HTTP/1.1\r\nHost: shop\r\n\r\n", 400),
        (b"GET /js/..%2f..%2fnginx.conf HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nHost: shop\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400),
        (b"nonsense\r\n\r\n", 400),
    ],
    ids=["a method", "a body", "a path", "a header", "outside", "outside, encoded", "two framings", "no HTTP"],
)
def test_nginx_refuses_what_no_browser_sends(compose: Compose, request_: bytes, status: int) -> None:
    assert on_the_wire(compose, request_).startswith(f"HTTP/1.1 {status} ".encode())


def test_a_client_that_never_completes_its_headers_is_disconnected(compose: Compose) -> None:
    # If nginx does not close the connection, the socket times out and the test fails.
    assert on_the_wire(compose, b"GET / HTTP/1.1\r\nHost: shop\r\nX: y") == b""


def test_a_flood_is_rate_limited_and_the_page_recovers(compose: Compose) -> None:
    one = b"GET /icon.svg HTTP/1.1\r\nHost: shop\r\n"
    received = on_the_wire(compose, (one + b"\r\n") * FLOOD + one + b"Connection: close\r\n\r\n")
    _, _, refused = received.partition(b"HTTP/1.1 429 ")
    assert b"\r\nRetry-After: 1\r\n" in refused
    assert b'{"error":{"code":"too_many_requests"' in refused
    eventually(lambda: _is_open(compose), "the page recovers")


def test_nginx_completes_requests_in_flight_when_it_stops(compose: Compose) -> None:
    container = compose.inspect()["frontend"]
    (network,) = container["NetworkSettings"]["Networks"].values()
    # Connect to nginx directly. On the published port, Docker's proxy would accept the connection instead of nginx.
    address = (network["IPAddress"], 80)

    def refuses_connections() -> bool:
        try:
            socket.create_connection(address, timeout=1).close()
        except OSError:
            return True
        return False

    with (
        socket.create_connection(address, timeout=60) as late,
        socket.create_connection(address, timeout=60) as silent,
        ThreadPoolExecutor(1) as threads,
    ):
        for visitor in (late, silent):
            visitor.sendall(b"GET /style.css HTTP/1.1\r\nHost: shop\r\n")
        # A response to this request proves that nginx has also read the two partial requests that were sent earlier.
        assert httpx.get(f"http://{address[0]}/healthz", timeout=10, trust_env=False).is_success
        stopping = threads.submit(compose, "stop", "frontend")
        try:
            eventually(refuses_connections, "nginx refuses new connections")
            late.sendall(b"\r\n")
            received = late.makefile("rb").read()
            # The idle connection must not block the shutdown.
            stopping.result()
            (stopped,) = json.loads(docker("inspect", container["Id"]))
        finally:
            compose("start", "frontend")
    assert received.startswith(b"HTTP/1.1 200 ")
    assert received.endswith((PAGE / "style.css").read_bytes())
    # Exit code 137 would mean that Docker sent SIGKILL after the 10 s grace period.
    assert stopped["State"]["ExitCode"] == 0
    eventually(lambda: _is_open(compose), "the page recovers")


def _is_open(compose: Compose) -> bool:
    try:
        return httpx.get(f"{compose.page_url}/style.css", timeout=10, trust_env=False).is_success
    except httpx.HTTPError:
        return False
