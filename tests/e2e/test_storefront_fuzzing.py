"""No request to the storefront's port causes a 500, so no visitor can raise the alarm for a bug."""

import json
import random
from collections import Counter
from typing import Any
from urllib.parse import quote

import httpx
import pytest

from bookstore.launcher.system import PAGE
from bookstore.testing.running import RunningSystem
from orchestrator.catalogue.index.facets import Facet
from orchestrator.model.problems import OUTCOME_IS_UNKNOWN_AFTER_BUG
from tests.support.plain_socket import answered
from tests.support.waiting import TIMEOUT_S
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST

pytestmark = pytest.mark.system

REQUESTS = 1_500
# Each * stands for a value.
PAGES = (
    "/", "/*", "/*/*", "/index.html", "/unavailable.html", "/js/shop.js", "/js/*", "/basket",
    "/book/*", "/brand/*", "/brand/logo.png", "/brand/theme.css", "/covers/*.webp", "/covers/generated/*.svg",
    "/covers/generated/*.png", "/info/*", "/invoices/*/*/*", "/sitemap.xml", "/sitemap-*.xml", "/robots.txt",
    "/books?id=*", "/books?originalTitle=*", "/books/recommendations?id=*", "/v2/shop", "/v2/orders/*", "/order/*/*",
)  # fmt: skip
FORMS = ("/order", "/order/*/*/withdraw", "/order/*/*/cancel", "/withdraw", "/withdraw/*")
CALLS = ("/v2/quote", "/v2/checkout", "/v2/checkout/check", "/v2/checkout/outcome", "/v2/orders/*/cancel")
METHODS = ("GET", "HEAD", "POST", "PUT", "OPTIONS")
PARAMETERS = ("q", "page", "min", "max", "sort", "stock", "order", "v", "id", "title", "limit", "offset", *Facet)
FIELDS = ("number", "email", "phone", "name", "comment")
HEADERS = (
    "Host", "Accept-Encoding", "Content-Type", "Idempotency-Key", "If-Modified-Since", "If-None-Match", "If-Range",
    "Launcher-Token", "Origin", "Prefer", "Range", "Upgrade", "X-Forwarded-For", "X-Forwarded-Proto",
)  # fmt: skip
DIGITS = "9" * 5_000
VALUES = (
    "", " ", "0", "1", "-1", "1e999", "NaN", "²", "٣", "9" * 30, DIGITS, "a" * 300, "a" * 5_000, "f" * 32, "f" * 64,
    "\0", "\t", "\udcff", "\u2028", "é😀", "%", "%zz", "..", "../..", "//", "\\", "'\"<>{}", "[", "[::1", "a:b:c", "@",
    "xn--", "a..b", "http://[", "http://a:99999", "000-001", "ada@example.com", "gzip", "websocket", "bytes=0-0,5-1",
    f"bytes={DIGITS}-", f"wait={DIGITS}", f"shop:{DIGITS}", "Mon, 99 Jan 99999999999 00:00:00 GMT",
    "multipart/form-data", "multipart/form-data; boundary=é", "application/json; charset=x",
)  # fmt: skip
JSON_VALUES = (*VALUES, None, True, -1, 0.5, 10**30, [], {}, [[]], [None])
BODIES = (b"", b"x" * 20_000, b"[" * 10_000, b"\xff=\xff", DIGITS.encode())


def raw(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


class Fuzzer(random.Random):
    def request(self) -> bytes:
        template = self.choice(PAGES + FORMS + CALLS)
        method, content_type, body = "GET", "text/plain", b""
        if template in FORMS:
            method, content_type, body = "POST", "application/x-www-form-urlencoded", self._form()
        elif template in CALLS:
            # The shop has no such book, so the other tests' stock stays as it is.
            order = self._mutated(order_body(("No Such Book", 1)))
            method, content_type, body = "POST", "application/json", json.dumps(order).encode()
        if self.random() < 0.1:
            method = self.choice(METHODS)
        if self.random() < 0.2:
            body = self.choice(BODIES)
        headers = {"Host": "localhost", "Accept": self.choice(("text/html", "*/*")), "Content-Type": content_type}
        headers |= {name: self.choice(VALUES) for name in self.sample(HEADERS, self.randrange(3))}
        return encoded(f"{method} {self._target(template)}", headers, body)

    def _target(self, template: str) -> str:
        first, *others = template.split("*")
        target = first + "".join(self._value() + part for part in others)
        if template.startswith("/v2/"):
            return target
        for name in self.sample(PARAMETERS, self.randrange(3)):
            separator = "&" if "?" in target else "?"
            target += f"{separator}{name}={self._value()}"
        return target

    def _value(self) -> str:
        value = self.choice(VALUES)
        return quote(raw(value)) if self.random() < 0.9 else value

    def _form(self) -> bytes:
        fields = {"number": "999-999", "email": "ada@example.com", "name": "Ada", "step": "review"}
        fields[self.choice(FIELDS)] = self._value()
        return raw("&".join(f"{name}={value}" for name, value in fields.items()))

    def _mutated(self, value: Any) -> Any:
        if not value or not isinstance(value, dict | list) or self.random() < 0.1:
            return self.choice(JSON_VALUES)
        if isinstance(value, list):
            return [self._mutated(item) for item in value]
        name = self.choice(list(value))
        return value | {name: self._mutated(value[name])}


def encoded(call: str, headers: dict[str, str], body: bytes = b"") -> bytes:
    headers = {"Host": "localhost", **headers, "Content-Length": str(len(body)), "Connection": "close"}
    lines = [f"{call} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items())]
    return raw("\r\n".join(lines)) + b"\r\n\r\n" + body


def status_of(system: RunningSystem, request: bytes) -> str:
    """Returns "" if the server has reset the connection, as it may do while a refused body is still arriving."""
    response = answered(HOST, system.state.process(PAGE).port, request, TIMEOUT_S)
    assert OUTCOME_IS_UNKNOWN_AFTER_BUG.encode() not in response, request[:200]
    return response.partition(b" ")[2][:3].decode()


# Not in CI: it sends 1,500 requests. In CI, tests/integration/orchestrator/test_hostile.py fuzzes the REST API.
@pytest.mark.slow
def test_no_generated_request_causes_a_server_error(system: RunningSystem) -> None:
    fuzzer = Fuzzer(1)
    requests = [fuzzer.request() for _ in range(REQUESTS)]
    statuses = {request: status_of(system, request) for request in requests}
    assert [request[:200] for request, status in statuses.items() if status == "500"] == []
    assert Counter(statuses.values())["200"] > REQUESTS / 10


@pytest.mark.parametrize(
    ("path", "body"),
    [
        pytest.param("/nothing", b"x" * 20_000, id="a large body"),
        pytest.param(f"/sitemap-{DIGITS}.xml", b"", id="a sitemap's number"),
        pytest.param(f"/invoices/a/b/{DIGITS}", b"", id="an invoice's number"),
        pytest.param("/internal/problems", b"", id="the list of problems"),
    ],
)
def test_a_visitor_is_told_that_there_is_no_such_page(system: RunningSystem, path: str, body: bytes) -> None:
    url = system.page_url + path
    response = httpx.request(
        "GET", url, content=body, headers={"Accept": "text/html"}, timeout=TIMEOUT_S, trust_env=False
    )
    assert response.status_code == 404
