import asyncio
from collections.abc import Sequence
from typing import Any
from unittest import mock

import pytest
from werkzeug import Request, Response

from bookstore.back_office import gateway
from bookstore.back_office.gateway import Gateway


@Request.application
def echo(request: Request) -> Response:
    return Response(f"{request.remote_addr} sent {len(request.get_data())} bytes")


async def call(app: Gateway, path: str = "/", pieces: Sequence[bytes] = (b"",), length: int = 0) -> tuple[int, str]:
    """Sends a request through a proxy at 10.0.0.1. The client stalls if `pieces` are shorter than `length`."""
    incoming: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
    left = length
    for piece in pieces:
        left -= len(piece)
        incoming.put_nowait({"type": "http.request", "body": piece, "more_body": left > 0})
    scope = {
        "method": "POST", "path": path, "raw_path": path.encode(), "query_string": b"", "scheme": "http",
        "server": ("localhost", 8083), "client": ("10.0.0.1", 1),
        "headers": [(b"content-length", b"%d" % length), (b"x-forwarded-for", b"198.51.100.1, 192.0.2.7")],
    }  # fmt: skip
    send = mock.AsyncMock()
    await app(scope, incoming.get, send)
    start, body = (each.args[0] for each in send.call_args_list)
    return start["status"], body["body"].decode()


async def test_a_long_body_arrives_whole_and_only_a_trusted_proxy_names_the_client() -> None:
    body = {"pieces": [bytes(100_000)] * 3, "length": 300_000}
    assert await call(Gateway(lambda: echo, ["10.0.0.0/24"]), **body) == (200, "192.0.2.7 sent 300000 bytes")
    assert await call(Gateway(lambda: echo), **body) == (200, "10.0.0.1 sent 300000 bytes")


@pytest.mark.parametrize(("sent", "status"), [(10, 408), (100_000, 400)])
async def test_a_body_that_stalls_is_not_processed(monkeypatch: pytest.MonkeyPatch, sent: int, status: int) -> None:
    monkeypatch.setattr(gateway, "BODY_TIMEOUT_S", 0.01)
    assert (await call(Gateway(lambda: echo), pieces=[bytes(sent)], length=200_000))[0] == status


async def test_the_pages_are_loaded_at_the_first_request_and_again_after_a_failure() -> None:
    load = mock.Mock(side_effect=[OSError("the disk is full"), echo])
    app = Gateway(load)
    for probe in ("/healthz", "/office/healthz"):
        assert (await call(app, probe), load.call_count) == ((200, "ok\n"), 0)
    assert [(await call(app))[0] for _ in range(3)] == [503, 200, 200]
