"""Fuzzes the real server with generated requests, request smuggling and spoofed headers.

Every bad request must get a well-formed error with a status below 500, or have its connection closed. Only a single
well-formed request may create an order, and the server must go on serving other customers.
"""

import contextlib
import json
import os
import re
from collections.abc import Iterator
from typing import Any

import httpx
import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from tests.integration.orchestrator.conftest import Orchestrator, running_orchestrator
from tests.support.orchestrator.cluster import Cluster
from tests.support.orchestrator.fakes import body

# For a long fuzzing run: HOSTILE_EXAMPLES=20000 pytest tests/integration/orchestrator/test_hostile.py
EXAMPLES = int(os.environ.get("HOSTILE_EXAMPLES", "100"))
hostile = settings(
    max_examples=EXAMPLES, deadline=None, suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much]
)
SMUGGLED = "smuggled"
TIMEOUT_S = 30
LAST = b"GET /healthz HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n"


@pytest.fixture(scope="module")
def cluster(shared_cluster: Cluster) -> Cluster:
    shared_cluster.reset()
    return shared_cluster


@pytest.fixture(scope="module")
def server(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Orchestrator]:
    # Many generated requests declare a body that never arrives, so keep the body timeout short.
    directory = tmp_path_factory.mktemp("orchestrator")
    with running_orchestrator(cluster, directory, BODY_TIMEOUT_S="0.3") as running:
        yield running
        assert running.process.poll() is None
        assert [line for line in running.log.read_text().splitlines() if "failed" in line] == []


@pytest.fixture(scope="module")
def http(server: Orchestrator) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=server.url, timeout=TIMEOUT_S, trust_env=False) as client:
        yield client


def responses_to(server: Orchestrator, sent: bytes) -> list[tuple[int, bytes]]:
    """Sends raw bytes, followed by a final request that asks the server to close the connection.

    Returns the status and body of each response.
    """
    with server.connect() as connection:
        connection.settimeout(TIMEOUT_S)
        with contextlib.suppress(ConnectionError):
            connection.sendall(sent + LAST)
        received = b""
        with contextlib.suppress(ConnectionError):
            while part := connection.recv(65_536):
                received += part
    responses = []
    while received:
        head, end, rest = received.partition(b"\r\n\r\n")
        assert end, received
        length = re.search(rb"(?i)content-length: (\d+)", head)
        size = int(length[1]) if length else 0
        responses.append((int(head.split()[1]), rest[:size]))
        received = rest[size:]
    return responses


def assert_harmless(responses: list[tuple[int, bytes]]) -> None:
    for status, content in responses:
        assert status < 500, (status, content)
        if status >= 400 and content:
            error = json.loads(content)["error"]
            assert error["code"]
            assert error["message"]


# Malformed JSON bodies


_SCALARS = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats()
    | st.text(max_size=30)
    | st.sampled_from(["Book A", "", "0"])
)
_JSON = st.recursive(
    _SCALARS,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=10), inner, max_size=4),
    max_leaves=12,
)


@st.composite
def orders(draw: st.DrawFn) -> Any:
    """Generates an order with up to three fields replaced by arbitrary JSON."""
    order: Any = body()
    for _ in range(draw(st.integers(1, 3))):
        part, name = order, draw(st.sampled_from(sorted(order)))
        while isinstance(part[name], dict) and part[name] and draw(st.booleans()):
            part = part[name]
            name = draw(st.sampled_from(sorted(part)))
        part[name] = draw(_JSON)
    return order


@st.composite
def texts(draw: st.DrawFn) -> bytes:
    """Generates an order's JSON text with some bytes replaced, duplicated or deleted."""
    text = bytearray(json.dumps(draw(orders() | st.just(body()))).encode("utf-8", "surrogatepass"))
    for _ in range(draw(st.integers(0, 3))):
        start = draw(st.integers(0, len(text)))
        end = min(len(text), start + draw(st.integers(0, 40)))
        text[start:end] = draw(st.binary(max_size=8) | st.just(bytes(text[start:end] * 2)))
    return bytes(text)


@hostile
@given(text=texts(), path=st.sampled_from(["/checkout", "/v2/checkout"]))
def test_no_body_brings_the_server_down(http: httpx.Client, text: bytes, path: str) -> None:
    response = http.post(path, content=text)
    assert_harmless([(response.status_code, response.content)])


@hostile
@given(order=orders())
def test_what_is_accepted_is_what_was_ordered(http: httpx.Client, cluster: Cluster, order: Any) -> None:
    text = json.dumps(order).encode("utf-8", "surrogatepass")
    response = http.post("/v2/checkout", content=text)
    assert_harmless([(response.status_code, response.content)])
    if response.status_code == 200:
        accepted = cluster.records[response.json()["orderId"]].order
        copies = sum(item.quantity for item in accepted.items)
        assert copies == sum(item["quantity"] for item in order["items"])


# Malformed HTTP requests


_TOKEN = st.text("abcdefghijklmnopqrstuvwxyz-_ACTE", min_size=1, max_size=20)
_HEADERS = st.sampled_from(
    [
        "Transfer-Encoding: chunked", "Transfer-Encoding : chunked", "Transfer-Encoding:\tchunked",
        "transfer-encoding: identity", "Transfer-Encoding: chunked, identity", "Transfer-Encoding: xchunked",
        "Transfer_Encoding: chunked", "Content-Length: 0", "Content-Length: 5", "Content-Length: +5",
        "Content-Length: 0x5", "Content-Length: 5, 5", "Content-Length: 18446744073709551617", "Content_Length: 5",
        "Content-Length: -1", "Host: evil.example", "Host:", "Expect: 100-continue", "Upgrade: h2c",
        "Connection: Content-Length", "Connection: keep-alive, upgrade", "X:\x00", " folded: yes", ": no name",
        "X-HTTP-Method-Override: DELETE", "X-Forwarded-For: 127.0.0.1", "Content-Type: application/json;charset=x",
        "Idempotency-Key: a\rb",
    ]
)  # fmt: skip


@st.composite
def requests(draw: st.DrawFn) -> bytes:
    """Generates a request with ambiguous framing, whose body contains a smuggled second request."""
    method = draw(st.sampled_from(["POST", "GET", "OPTIONS", "TRACE", "CONNECT", "PRI"]) | _TOKEN)
    paths = [
        "/checkout",
        "/v2/checkout",
        "/../checkout",
        "//checkout",
        "/%2e%2e/",
        "*",
        "http://evil/checkout",
        "/\xff",
    ]
    path = draw(st.sampled_from(paths))
    version = draw(st.sampled_from(["HTTP/1.1", "HTTP/1.0", "HTTP/0.9", "HTTP/2.0", "HTTP/1.1 "]))
    headers = ["Host: shop", *draw(st.lists(_HEADERS, max_size=4))]
    end = draw(st.sampled_from(["\r\n", "\r\n", "\r\n", "\n"]))
    head = end.join([f"{method} {path} {version}", *headers, "", ""]).encode("latin-1")
    inner = json.dumps(body(giftMessage=SMUGGLED)).encode()
    smuggled = b"POST /v2/checkout HTTP/1.1\r\nHost: shop\r\nContent-Length: %d\r\n\r\n%s" % (len(inner), inner)
    return (
        head + draw(st.sampled_from([b"", b"0\r\n\r\n", b"5\r\n", b"{}   "])) + draw(st.binary(max_size=8)) + smuggled
    )


@hostile
@given(request=requests())
def test_no_framing_brings_the_server_down(server: Orchestrator, http: httpx.Client, request: bytes) -> None:
    assert_harmless(responses_to(server, request))
    assert http.get("/healthz").status_code == 200


@pytest.mark.parametrize(
    "framing",
    [
        "Content-Length: {short}\r\nTransfer-Encoding: chunked",
        "Transfer-Encoding: chunked\r\nContent-Length: {short}",
        "Content-Length: {short}\r\nContent-Length: {long}",
        "Content-Length: {short}\r\nTransfer-Encoding: xchunked",
        "Content-Length: {short}\r\nTransfer-Encoding: chunked, identity",
        "Content-Length: {short}\r\nTransfer-Encoding : chunked",
        "Content-Length: +{short}",
        "Content-Length: {short}, {long}",
    ],
)
def test_a_request_of_two_lengths_is_one_request_at_most(server: Orchestrator, cluster: Cluster, framing: str) -> None:
    """RFC 9112, section 6.3: bytes that a proxy would read as one request must never be read as two."""
    inner = json.dumps(body()).encode()
    hidden = b"POST /v2/checkout HTTP/1.1\r\nHost: shop\r\nContent-Length: %d\r\n\r\n%s" % (len(inner), inner)
    content = b"0\r\n\r\n" + hidden
    lengths = framing.format(short=5, long=len(content))
    before = len(cluster.records)
    responses = responses_to(server, f"POST /checkout HTTP/1.1\r\nHost: shop\r\n{lengths}\r\n\r\n".encode() + content)
    assert_harmless(responses)
    assert len(cluster.records) == before
    # The server may refuse the ambiguous request and close the connection. Or it may pick one body length and then
    # answer the test's final request. It must never answer the smuggled request.
    assert [status for status, _ in responses] in ([400], [400, 200], [413], [408])


def test_pipelined_requests_are_answered_in_their_order(server: Orchestrator) -> None:
    def get(path: str) -> bytes:
        return f"GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n".encode()

    paths = ["/healthz", "/nowhere", "/v2/orders/x"] * 20
    received = responses_to(server, b"".join(map(get, paths)))
    assert [status for status, _ in received] == [200, 404, 404] * 20 + [200]


# Origins and spoofed headers


@pytest.mark.parametrize("origin", ["http://evil.example", "http://localhost:8080@evil.example", "null"])
def test_a_foreign_origin_gets_no_cors_headers(http: httpx.Client, origin: str) -> None:
    preflight = {"Access-Control-Request-Method": "POST", "Access-Control-Request-Headers": "Idempotency-Key"}
    for response in (
        http.get("/books", headers={"Origin": origin}),
        http.post("/checkout", content=b"{", headers={"Origin": origin}),
        http.options("/checkout", headers={"Origin": origin, **preflight}),
    ):
        assert "Access-Control-Allow-Origin" not in response.headers
        assert "Access-Control-Allow-Credentials" not in response.headers


def test_spoofed_host_headers_are_not_reflected(http: httpx.Client) -> None:
    spoofed = {
        "Host": "evil.example",
        "X-Forwarded-Host": "evil.example",
        "X-Forwarded-Proto": "evil",
        "Forwarded": "evil",
    }
    for response in (
        http.post("/v2/checkout", json=body(), headers=spoofed),
        http.get("/nowhere", headers=spoofed),
        http.get("/v2/orders/x", headers=spoofed),
        http.post("/checkout", content=b"{", headers=spoofed),
    ):
        assert "evil" not in f"{response.headers} {response.text}"
