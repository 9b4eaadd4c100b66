"""Requests below the level of the REST API, and an application that echoes them."""

import asyncio
import json
from collections.abc import Iterable
from typing import Any
from wsgiref.types import StartResponse, WSGIEnvironment

from orchestrator.web.canned import PROBLEM
from orchestrator.web.edge import Edge, Send
from orchestrator.web.json_body import DEPTH_MAX

NOT_A_BODY = {
    "nothing": b"",
    "white space": b" \n\t ",
    "an array": b"[]",
    "a number": b"1",
    "text": b'"a"',
    "null": b"null",
    "not JSON": b"items=1",
    "two documents": b"{}{}",
    "a comment": b"{} // hello",
    "single quotes": b"{'a': 1}",
    "a trailing comma": b'{"a": 1,}',
    "NaN": b'{"a": NaN}',
    "Infinity": b'{"a": -Infinity}',
    "a decimal that overflows": b'{"a": 1e400}',
    "an integer of 5,000 digits": b'{"a": ' + b"1" * 5_000 + b"}",
    "a leading zero": b'{"a": 01}',
    "a duplicate key": b'{"a": 1, "a": 1}',
    "a duplicate key deep inside": b'{"a": [{"b": 1, "b": 2}]}',
    "a duplicate key written with an escape": b'{"a": 1, "\\u0061": 2}',
    "100,000 arrays": b"[" * 100_000,
    "100,000 objects": b'{"a":' * 100_000,
    "nesting one too deep": b'{"a":' + b"[" * DEPTH_MAX + b"]" * DEPTH_MAX + b"}",
    "invalid UTF-8": b'{"a": "\xff"}',
    "an overlong encoding": b'{"a": "\xc0\xaf"}',
    "half a character of UTF-16": '{"a": 1}'.encode("utf-16")[:-1],
    "Latin-1": '{"a": "é"}'.encode("latin-1"),
    "a byte order mark and nothing": b"\xef\xbb\xbf",
    "a byte order mark inside": b"{}\xef\xbb\xbf",
    "a lone high surrogate": b'{"a": "\\ud800"}',
    "a lone low surrogate in a key": b'{"\\udc00": 1}',
    "a surrogate in UTF-8": b'{"a": "\xed\xa0\x80"}',
    "an escaped NUL": b'{"a": ["\\u0000"]}',
    "a raw NUL": b'{"a": "\x00"}',
    "a raw line feed in a string": b'{"a": "\n"}',
    "an unknown escape": b'{"a": "\\x41"}',
}


def echo(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
    problem = environ.get(PROBLEM)
    start_response(f"{problem.status if problem else 200} Status", [("Content-Type", "application/json")])
    body = environ["wsgi.input"].read().decode("latin-1")
    echoed = {name: value for name, value in environ.items() if isinstance(value, str)}
    return [json.dumps({**echoed, "body": body, "code": getattr(problem, "code", "")}).encode()]


class Request:
    """An ASGI request whose body the test sends in parts."""

    def __init__(
        self, *parts: bytes, path: bytes = b"/checkout", ends: bool = True, headers: Iterable[tuple[bytes, bytes]] = ()
    ) -> None:
        self._parts: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        for part in parts:
            self.sends(part)
        if ends:
            self.sends(b"", more=False)
        self.headers = [(b"transfer-encoding", b"chunked"), *headers]
        self.method = "POST"
        self.path = path
        self.sent: list[dict[str, Any]] = []

    @property
    def unread_parts(self) -> int:
        return self._parts.qsize()

    def sends(self, part: bytes, *, more: bool = True) -> None:
        self._parts.put_nowait({"type": "http.request", "body": part, "more_body": more})

    def leaves(self) -> None:
        self._parts.put_nowait({"type": "http.disconnect"})

    async def through(self, edge: Edge) -> tuple[int, dict[str, Any], dict[bytes, bytes]]:
        await self.to(edge, self._send)
        start, content = self.sent
        return start["status"], json.loads(content["body"]), dict(start["headers"])

    async def to(self, edge: Edge, send: Send) -> None:
        scope = {
            "type": "http", "method": self.method, "path": self.path.decode("latin-1"), "raw_path": self.path,
            "query_string": b"", "scheme": "http", "server": ("shop", 80), "client": ("192.0.2.1", 4711),
            "headers": self.headers,
        }  # fmt: skip
        await edge(scope, self._receive, send)

    async def _receive(self) -> dict[str, Any]:
        return await self._parts.get()

    async def _send(self, message: dict[str, Any]) -> None:
        self.sent.append(message)
