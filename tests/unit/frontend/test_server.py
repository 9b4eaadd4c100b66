"""The storefront's server serves only the page's files, with security headers."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from frontend import server as module
from frontend.proxy import FORM_BYTES_MAX
from frontend.server import PAGE, PageServer
from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.frontend.serving import served
from tests.support.open_files import held_connections
from tests.support.plain_socket import answered
from tests.support.platforms import needs_ipv6
from tests.support.waiting import TIMEOUT_S, eventually
from utils.api.web_page import security_headers

NGINX = Path(module.__file__).with_name("nginx.conf")


@pytest.fixture
def server(shop: FakeOrchestrator) -> Iterator[PageServer]:
    with served(shop.port) as server:
        yield server


@pytest.fixture
def http(server: PageServer) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=f"http://127.0.0.1:{server.port}", trust_env=False) as client:
        yield client


@pytest.mark.parametrize(
    ("path", "content_type"),
    [
        ("/", "text/html; charset=utf-8"),
        ("/index.html?from=mail", "text/html; charset=utf-8"),
        ("/style.css", "text/css; charset=utf-8"),
        ("/icon.svg", "image/svg+xml"),
        ("/js/main.js", "text/javascript; charset=utf-8"),
    ],
)
def test_files_have_their_content_type_and_security_headers(http: httpx.Client, path: str, content_type: str) -> None:
    response = http.get(path)
    assert response.status_code == 200
    assert response.headers["Content-Type"] == content_type
    assert response.headers["Cache-Control"] == "no-cache"
    guards = security_headers(form_action="'self'")
    assert {name: response.headers.get(name) for name in guards} == guards


def test_page_may_talk_to_its_own_origin_only(http: httpx.Client) -> None:
    sent = http.get("/").headers["Content-Security-Policy"]
    policy = dict(part.split(" ", 1) for part in sent.split("; "))
    assert policy["default-src"] == "'none'"
    assert policy["script-src"] == policy["style-src"] == policy["connect-src"] == "'self'"
    assert len(policy) == 8


def test_page_uses_nothing_that_its_policy_forbids(http: httpx.Client) -> None:
    forbidden = r'<style|\sstyle=|\son[a-z]+=|<script(?![^>]*\s(src=|type="application/))|src="https?://'
    assert not re.search(forbidden, http.get("/").text)


def test_container_serves_the_same_page_with_the_same_security_headers() -> None:
    sent = dict(re.findall(r'add_header (\S+) "(.*)" always;', NGINX.read_text()))
    assert {name: sent[name] for name in sent.keys() - {"Cache-Control"}} == security_headers(form_action="'self'")
    # nginx would otherwise send these headers twice.
    hidden = set(re.findall(r"proxy_hide_header (\S+);", NGINX.read_text()))
    assert hidden == {*security_headers(), "Access-Control-Allow-Origin"}


def test_book_pages_and_covers_come_from_the_orchestrator(url: str, shop: FakeOrchestrator) -> None:
    shop.covers["/covers/a.webp"] = b"image"
    with httpx.Client(base_url=url, trust_env=False) as http:
        page = http.get("/book/dune?from=mail", headers={"Host": "shop.example", "X-Forwarded-Proto": "https"})
        cover = http.get("/covers/a.webp")
        statuses = [
            http.head(path).status_code for path in ("/sitemap.xml", "/sitemap-1.xml", "/robots.txt", "/book/x")
        ]
    assert '<link rel="canonical" href="https://shop.example/book/dune">' in page.text
    guards = security_headers(form_action="'self'")
    assert {name: page.headers[name] for name in guards} == guards
    assert (cover.content, cover.headers["Content-Type"]) == (b"image", "image/webp")
    assert cover.headers["Cache-Control"] == "max-age=60"
    assert statuses == [200, 200, 200, 404]


def test_a_mistyped_address_gets_the_shop_s_own_page(url: str) -> None:
    page = httpx.get(f"{url}impressum", headers={"Accept": "text/html"}, trust_env=False)
    assert (page.status_code, "has no page" in page.text) == (404, True)


def test_files_are_served_and_pages_apologise_while_the_orchestrator_is_down(url: str, shop: FakeOrchestrator) -> None:
    shop.stop()
    with httpx.Client(base_url=url, trust_env=False) as http:
        page = http.get("/book/dune")
        assert (page.status_code, http.get("/style.css").status_code) == (503, 200)
        assert "The shop is temporarily unavailable" in page.text
        shop.start()
        assert http.get("/book/dune").status_code == 200


def test_unchanged_file_is_not_sent_again(http: httpx.Client) -> None:
    etag = http.get("/style.css").headers["ETag"]
    response = http.get("/style.css", headers={"If-None-Match": f'"other", {etag}'})
    assert (response.status_code, response.content) == (304, b"")
    assert http.get("/style.css", headers={"If-None-Match": '"other"'}).status_code == 200


@needs_ipv6
def test_page_is_served_at_an_ipv6_address() -> None:
    with served(18_081, "::1") as server:
        assert httpx.get(f"http://[::1]:{server.port}/healthz", trust_env=False).json() == {"status": "ok"}


def test_head_has_the_headers_alone(http: httpx.Client) -> None:
    response = http.head("/style.css", headers={"Accept-Encoding": "identity"})
    assert (response.status_code, response.content) == (200, b"")
    assert int(response.headers["Content-Length"]) == len((PAGE / "style.css").read_bytes())


@pytest.mark.parametrize(
    "path", ["/nothing", "/js/", "/../server.py", "/js/..%2f..%2fserver.py", "/%2e%2e/config.py", "//etc/passwd"]
)
def test_nothing_else_is_served(server: PageServer, path: str) -> None:
    # Use a raw socket, because HTTP clients normalize paths.
    with socket.create_connection(("127.0.0.1", server.port), timeout=TIMEOUT_S) as connection:
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
        response = connection.makefile("rb").read()
    assert response.startswith(b"HTTP/1.1 404 ")
    assert b"content-security-policy" in response.lower()


def test_invalid_http_is_refused(server: PageServer) -> None:
    received = answered("127.0.0.1", server.port, b"no such method HTTP/1.1\r\n\r\n", timeout_s=TIMEOUT_S)
    assert b" 400 " in received.splitlines()[0]


def test_other_methods_are_refused(http: httpx.Client) -> None:
    assert http.post("/", content=b"x").status_code == 405


def test_a_form_above_the_limit_is_refused(http: httpx.Client) -> None:
    assert http.post("/withdraw", content=b"x" * (FORM_BYTES_MAX + 1)).status_code == 413
    assert f"client_max_body_size {FORM_BYTES_MAX // 1024}k;" in NGINX.read_text()


def test_idle_clients_are_disconnected_and_do_not_block_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "HEADER_TIMEOUT_MS", 200)
    with served(8081) as server, held_connections(server.port, 5) as silent:
        response = httpx.get(f"http://127.0.0.1:{server.port}/healthz", trust_env=False, timeout=TIMEOUT_S)
        assert response.json() == {"status": "ok"}
        assert {connection.recv(1) for connection in silent} == {b""}


def test_a_client_that_trickles_its_headers_is_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "HEADER_TIMEOUT_MS", 500)
    with served(8081) as server, contextlib.suppress(ConnectionError):
        with socket.create_connection(("127.0.0.1", server.port), timeout=0.05) as dripping:
            dripping.sendall(b"GET / HTTP/1.1\r\nX: ")
            for _ in range(1_000):
                with contextlib.suppress(TimeoutError):
                    if dripping.recv(1) == b"":
                        return
                dripping.sendall(b"y")
        pytest.fail("it was listened to for 50 s")


def test_process_serves_until_its_signal_and_names_a_port_in_use() -> None:
    environment = {**os.environ, "BIND_HOST": "127.0.0.1", "NODE_ID": "frontend", "PORT": "0"}
    command = (sys.executable, "-m", "frontend")
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        port = json.loads(process.stderr.readline())["port"]
        assert httpx.get(f"http://127.0.0.1:{port}/style.css", trust_env=False).status_code == 200
        second = subprocess.run(
            command, env={**environment, "PORT": str(port)}, capture_output=True, text=True, timeout=20, check=False
        )
        assert second.returncode == 1
        assert "Address already in use" in second.stderr
        process.send_signal(signal.SIGTERM)
        assert process.wait(timeout=10) == 0


def test_a_bug_in_a_handler_is_logged(
    http: httpx.Client, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("frontend.proxy._target", lambda _: {}["planted"])
    assert http.get("/").status_code == 500
    eventually(lambda: "KeyError: 'planted'" in caplog.text, "the exception is logged")
