"""Tests `orchestrator.web.edge`, the protection against slow clients and floods, in front of an echo application."""

import asyncio
import gc
import threading
import weakref
from collections.abc import AsyncIterator, Iterable
from typing import Any
from wsgiref.types import StartResponse, WSGIEnvironment

import pytest

from orchestrator.config import OrchestratorConfig
from orchestrator.model.problems import Problem
from orchestrator.web.canned import PROBLEM
from orchestrator.web.edge import _LARGE_BODIES_MAX, BODY_BYTES_MAX, Edge
from tests.support.orchestrator.raw_requests import Request, echo
from utils.api.wsgi import BUFFERED_BYTES_MAX
from utils.config import ConfigError, from_environment

LARGE = b" " * 32 * 1024


@pytest.fixture
async def edge() -> AsyncIterator[Edge]:
    edge = Edge(echo, body_timeout_s=0.2)
    yield edge
    await edge.close()


async def test_the_application_gets_the_whole_body_and_its_length(edge: Edge) -> None:
    status, echoed, headers = await Request(b"a", b"bc").through(edge)
    assert (status, echoed["body"], echoed["CONTENT_LENGTH"]) == (200, "abc", "3")
    assert "HTTP_TRANSFER_ENCODING" not in echoed
    assert headers[b"content-type"] == b"application/json"


async def test_a_header_cannot_spoof_another_one(edge: Edge) -> None:
    headers = [(b"content_length", b"7"), (b"idempotency_key", b"x"), (b"prefer", b"a"), (b"prefer", b"b")]
    _, echoed, _ = await Request(b"abc", headers=headers).through(edge)
    assert echoed["CONTENT_LENGTH"] == "3"
    assert "HTTP_IDEMPOTENCY_KEY" not in echoed
    assert echoed["HTTP_PREFER"] == "a,b"


async def test_a_path_keeps_its_bytes(edge: Edge) -> None:
    _, echoed, _ = await Request(path=b"/a%2Fb/%C3%A9%ff").through(edge)
    assert echoed["PATH_INFO"].encode("latin-1") == b"/a/b/\xc3\xa9\xff"


async def test_a_body_that_never_arrives_is_408_and_closes_the_connection(edge: Edge) -> None:
    status, echoed, headers = await Request(b"{", ends=False).through(edge)
    assert (status, echoed["code"], headers[b"connection"]) == (408, "body_too_slow", b"close")


async def test_nothing_refers_to_a_request_that_was_refused() -> None:
    """A leftover reference to a refused request would keep its connection open until the next garbage collection, which
    may be minutes away.
    """
    kept: list[Exception] = []

    def raising(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        """Keeps the raised exception alive, as Flask does."""
        try:
            raise environ[PROBLEM]
        except Problem as error:
            kept.append(error)
        return echo(environ, start_response)

    slow = Edge(raising, body_timeout_s=0.01)
    request = Request(b"{", ends=False)
    reference = weakref.ref(request)
    gc.disable()
    try:
        assert (await asyncio.create_task(request.through(slow)))[0] == 408
        del request
        assert kept
        assert reference() is None
    finally:
        gc.enable()
        await slow.close()


async def test_a_body_that_ends_early_is_refused(edge: Edge) -> None:
    request = Request(b'{"items": []}', ends=False)
    request.leaves()
    status, echoed, _ = await request.through(edge)
    assert (status, echoed["code"]) == (400, "body_invalid")


async def test_the_body_size_is_limited_with_or_without_a_content_length(edge: Edge) -> None:
    announced = Request(ends=False, headers=[(b"content-length", str(BODY_BYTES_MAX + 1).encode())])
    for request in (Request(b" " * BODY_BYTES_MAX, b" "), announced):
        status, echoed, _ = await request.through(edge)
        assert (status, echoed["code"]) == (413, "body_too_large")
    assert (await Request(b" " * BODY_BYTES_MAX).through(edge))[0] == 200


async def test_stalled_large_bodies_do_not_block_orders_and_release_their_slots(edge: Edge) -> None:
    large = [asyncio.create_task(Request(LARGE, ends=False).through(edge)) for _ in range(2 * _LARGE_BODIES_MAX)]
    await asyncio.sleep(0)
    assert (await Request(b"{}").through(edge))[0] == 200
    responses = [(status, echoed["code"]) for status, echoed, _ in await asyncio.gather(*large)]
    assert set(responses) == {(408, "body_too_slow"), (503, "overloaded")}
    assert responses.count((408, "body_too_slow")) == _LARGE_BODIES_MAX
    assert (await Request(LARGE, b"{}").through(edge))[0] == 200


class Download:
    """An application with a long response, and a client that reads one message at a time."""

    PIECES = 5

    def __init__(self) -> None:
        self.computed = 0
        self.messages: asyncio.Queue[dict[str, Any]] = asyncio.Queue(1)
        self.request = Request()
        self.edge = Edge(self._app)
        self.served = asyncio.create_task(self.request.to(self.edge, self.messages.put))

    def _app(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        if PROBLEM in environ:
            yield from echo(environ, start_response)
            return
        start_response("200 OK", [])
        for _ in range(self.PIECES):
            self.computed += 1
            yield b"x" * BUFFERED_BYTES_MAX


async def test_a_long_response_is_computed_as_its_client_reads_and_does_not_delay_shutdown() -> None:
    download = Download()
    assert (await download.messages.get())["status"] == 200
    await download.edge.drained()
    assert download.computed < Download.PIECES
    size, more = 0, True
    while more:
        message = await download.messages.get()
        size, more = size + len(message["body"]), message["more_body"]
    assert size == Download.PIECES * BUFFERED_BYTES_MAX
    await download.served
    await download.edge.close()


async def test_a_download_holds_one_of_few_slots_until_its_client_disconnects(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orchestrator.web.edge.STREAMS_MAX", 1)
    download = Download()
    await download.messages.get()
    download.request.leaves()
    await download.messages.get()
    await download.served
    assert download.computed < Download.PIECES
    stalled: asyncio.Queue[dict[str, Any]] = asyncio.Queue()

    async def stall(message: dict[str, Any]) -> None:
        stalled.put_nowait(message)
        await asyncio.Event().wait()

    second = asyncio.create_task(Request().to(download.edge, stall))
    assert (await stalled.get())["status"] == 200
    status, response, _ = await Request().through(download.edge)
    assert (status, response["code"]) == (503, "overloaded")
    second.cancel()
    await download.edge.close()


async def test_a_refused_body_of_15_mb_is_read_to_its_end() -> None:
    edge, request = Edge(echo, body_timeout_s=60), Request(*[b" " * 1_000_000] * 15)
    status, _, _ = await request.through(edge)
    await edge.close()
    assert (status, request.unread_parts) == (413, 0)


async def test_a_shutdown_while_a_refused_body_is_discarded_is_no_error() -> None:
    edge, sent = Edge(echo, body_timeout_s=60), asyncio.Queue()
    handling = asyncio.create_task(Request(b" " * (BODY_BYTES_MAX + 1), ends=False).to(edge, sent.put))
    assert (await sent.get())["status"] == 413
    await edge.drained()
    await edge.close()
    assert handling.cancel()
    await asyncio.wait([handling])
    assert not handling.cancelled()


@pytest.mark.parametrize(
    ("trusted", "forwarded", "client"),
    [
        ((), [b"203.0.113.7"], "192.0.2.1"),
        (("192.0.2.2", "2001:db8::/32"), [b"203.0.113.7"], "192.0.2.1"),
        (("192.0.2.1",), [], "192.0.2.1"),
        (("192.0.2.1",), [b"203.0.113.7"], "203.0.113.7"),
        (("192.0.2.0/24",), [b"198.51.100.9, 203.0.113.7"], "203.0.113.7"),
        (("192.0.2.0/24",), [b"198.51.100.9", b"203.0.113.7,192.0.2.5"], "203.0.113.7"),
        (("192.0.2.0/24",), [b"203.0.113.7, ::ffff:192.0.2.5"], "203.0.113.7"),
        (("192.0.2.0/24",), [b"192.0.2.9, 203.0.113.7"], "203.0.113.7"),
        (("192.0.2.0/24",), [b"192.0.2.9"], "192.0.2.9"),
        (("192.0.2.1",), [b"2001:DB8:0::1"], "2001:db8::1"),
        (("192.0.2.1",), [b"198.51.100.9, unknown\xff"], "192.0.2.1"),
    ],
)
async def test_only_a_trusted_proxy_can_name_the_client(
    trusted: tuple[str, ...], forwarded: list[bytes], client: str
) -> None:
    edge = Edge(echo, trusted_proxies=trusted)
    _, echoed, _ = await Request(headers=[(b"x-forwarded-for", value) for value in forwarded]).through(edge)
    await edge.close()
    assert echoed["REMOTE_ADDR"] == client


@pytest.mark.parametrize(("trusted", "of_another"), [((), 429), (("192.0.2.1",), 200)])
async def test_the_limit_per_address_counts_the_client_behind_a_trusted_proxy(
    trusted: tuple[str, ...], of_another: int
) -> None:
    entered, released = threading.Event(), threading.Event()

    def app(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        if environ["PATH_INFO"] == "/held":
            entered.set()
            released.wait()
        return echo(environ, start_response)

    async def status_of(client: bytes, path: bytes = b"/books") -> int:
        return (await Request(path=path, headers=[(b"x-forwarded-for", client)]).through(edge))[0]

    edge = Edge(app, requests_per_address_max=1, trusted_proxies=trusted)
    held = asyncio.create_task(status_of(b"203.0.113.7", b"/held"))
    await asyncio.to_thread(entered.wait)
    statuses = await asyncio.gather(status_of(b"203.0.113.7"), status_of(b"203.0.113.8"))
    released.set()
    await held
    await edge.close()
    assert list(statuses) == [429, of_another]


@pytest.mark.parametrize("wrong", ["caddy", "10.0.0.1/24", "10.0.0.1:443"])
def test_a_proxy_that_is_no_address_or_network_is_refused_at_startup(wrong: str) -> None:
    services = ("TRANSACTION_VERIFICATION", "FRAUD_DETECTION", "SUGGESTIONS", "PAYMENT_SERVICE")
    required = dict.fromkeys((*services, "ORDER_QUEUE", "ORDER_EXECUTOR", "DB_NODES"), "localhost:1")
    with pytest.raises(ConfigError, match=f"TRUSTED_PROXIES .*{wrong}"):
        from_environment(OrchestratorConfig, {**required, "ORDER_ID_KEY": "k" * 16, "TRUSTED_PROXIES": f"::1,{wrong}"})
