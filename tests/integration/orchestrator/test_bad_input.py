"""The real server responds to any bad input with the right JSON error, and keeps running."""

import contextlib
import json
import re
import socket
from http.client import HTTPConnection

import pytest

from orchestrator.web.edge import BODY_BYTES_MAX, DISCARDED_BYTES_MAX
from tests.integration.orchestrator.conftest import Orchestrator
from tests.support.orchestrator.fakes import body
from tests.support.orchestrator.raw_requests import NOT_A_BODY


def post(content: bytes | object, *headers: str, path: str = "/checkout") -> bytes:
    """Returns the raw bytes of a POST request."""
    if not isinstance(content, bytes):
        content = json.dumps(content).encode()
    if not any(header.startswith(("Content-Length", "Transfer-Encoding")) for header in headers):
        headers = (*headers, f"Content-Length: {len(content)}")
    return _head("POST", path, *headers) + content


def _head(method: str, path: str, *headers: str) -> bytes:
    return "\r\n".join([f"{method} {path} HTTP/1.1", "Host: shop", "Connection: close", *headers, "", ""]).encode()


CHUNKED = "Transfer-Encoding: chunked"
CASES: dict[str, tuple[bytes, int, str]] = {
    "100,000 objects": (post(NOT_A_BODY["100,000 objects"]), 413, "body_too_large"),
    "as many items as a body holds": (post(b'{"items":[' + b"{}," * 80_000 + b"{}]}"), 400, "request_invalid"),
    "1 MB": (post(b" " * 1_000_000), 413, "body_too_large"),
    "1 MB that is only announced": (post(b"{", "Content-Length: 1000000"), 413, "body_too_large"),
    "1 MB in chunks": (
        post(b"10000\r\n" + b" " * 65536 + b"\r\n", CHUNKED) + (b"10000\r\n" + b" " * 65536 + b"\r\n") * 5,
        413,
        "body_too_large",
    ),
    "a chunk of no size": (post(b"zz\r\n{}\r\n0\r\n\r\n", CHUNKED), 400, "body_invalid"),
    "no body": (_head("POST", "/checkout"), 400, "body_invalid"),
    "a gzip bomb": (post(b"\x1f\x8b" + b"\0" * 5_000, "Content-Encoding: gzip"), 415, "unsupported_media_type"),
    "no such charset": (post(b"{}", 'Content-Type: text/plain; charset="a b"'), 415, "unsupported_media_type"),
    "an empty key": (post(body(), "Idempotency-Key:"), 400, "idempotency_key_invalid"),
    "a key with an umlaut": (
        post(body()).replace(b"Host:", b"Idempotency-Key: \xfc\r\nHost:"),
        400,
        "idempotency_key_invalid",
    ),
    "another method": (_head("GET", "/checkout"), 405, "method_not_allowed"),
    "a method that nobody knows": (_head("FROB", "/checkout"), 405, "method_not_allowed"),
    "no path": (_head("OPTIONS", "*"), 404, "not_found"),
    "a path outside": (_head("GET", "/../../etc/passwd"), 404, "not_found"),
    "a path with NUL": (_head("GET", "/v2/orders/%00"), 404, "order_not_found"),
    "a path that is not UTF-8": (_head("GET", "/api/database/stock/%ff%fe"), 404, "book_not_found"),
    "a title of 5,000 letters": (_head("GET", f"/api/database/stock/{'a' * 5_000}"), 404, "book_not_found"),
}


def exchange(server: Orchestrator, request: bytes) -> tuple[int, str, bytes]:
    """Sends a raw request, and returns the status, headers and body of the response."""
    with server.connect() as connection:
        # The server may respond and close the connection before the whole request is sent.
        with contextlib.suppress(ConnectionError):
            connection.sendall(request)
        reader = connection.makefile("rb")
        head = b""
        while line := reader.readline().strip():
            head += line + b"\n"
        length = re.search(rb"content-length: (\d+)", head)
        assert length, head
        return int(head.split()[1]), head.decode(), reader.read(int(length[1]))


@pytest.mark.parametrize(("request_", "status", "code"), CASES.values(), ids=CASES.keys())
def test_bad_input_gets_a_json_error(orchestrator: Orchestrator, request_: bytes, status: int, code: str) -> None:
    actual_status, head, content = exchange(orchestrator, request_)
    assert "content-type: application/json" in head
    error = json.loads(content)["error"]
    assert (actual_status, error["code"]) == (status, code)
    assert error["message"]


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        (b"NONSENSE\r\n\r\n", 400),
        (_head("POST", "/checkout", "Content-Length: -1"), 400),
        (_head("POST", "/checkout", "Content-Length: 2", "Content-Length: 3") + b"{}", 400),
        (_head("GET", "/" + "a" * 70_000), 431),
        (_head("GET", "/books", "X: " + "a" * 20_000), 431),
        (_head("GET", "/books", *["X: a"] * 200), 431),
    ],
    ids=["no HTTP", "a negative length", "two lengths", "a path of 70 kB", "20 kB of header", "200 headers"],
)
def test_invalid_http_is_refused_by_the_parser_without_a_body(
    orchestrator: Orchestrator, request_: bytes, status: int
) -> None:
    actual_status, _, content = exchange(orchestrator, request_)
    assert (actual_status, content) == (status, b"")


def test_a_body_of_the_largest_size_is_read(orchestrator: Orchestrator) -> None:
    content = json.dumps(body()).encode()
    status, _, _ = exchange(orchestrator, post(content + b" " * (BODY_BYTES_MAX - len(content))))
    assert status == 200


@pytest.mark.parametrize("is_chunked", [False, True], ids=["with a length", "in chunks"])
def test_a_client_that_writes_its_whole_body_before_it_reads_gets_the_413(
    orchestrator: Orchestrator, is_chunked: bool
) -> None:
    """Python's http.client sends the whole body before it reads the response.

    This body does not fit in the client's and the server's socket buffers together. The client's buffer is small,
    because a busy machine could not discard a much larger body within BODY_TIMEOUT_S.
    """
    parts = [b" " * 1_000_000] * 3
    with contextlib.closing(HTTPConnection(orchestrator.url.removeprefix("http://"), timeout=30)) as client:
        client.connect()
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 128 * 1024)
        client.request("POST", "/checkout", iter(parts) if is_chunked else b"".join(parts))
        response = client.getresponse()
        assert (response.status, json.load(response)["error"]["code"]) == (413, "body_too_large")


def test_an_endless_body_is_discarded_only_up_to_a_limit(orchestrator: Orchestrator) -> None:
    with orchestrator.connect() as connection:
        connection.sendall(post(b"", f"Content-Length: {10**12}"))
        with pytest.raises(ConnectionError):
            connection.sendall(b" " * 4 * DISCARDED_BYTES_MAX)
