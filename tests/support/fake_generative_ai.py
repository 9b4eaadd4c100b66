"""A local fake of Google's generateContent API (REST, v1beta) that can simulate many kinds of failure.

    async with FakeGenerativeAi() as fake:
        fake.reply = says('{"risk": 10, "concern": "none"}')
        config = ...GOOGLE_API_BASE_URL=fake.url

The fake records each request and responds with `reply`. It rejects requests that Google would reject.
"""

import asyncio
import contextlib
import json
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, Self

Reply = Callable[[asyncio.StreamWriter], Awaitable[None]]

# Google rejects a request whose deadline is shorter than this.
SERVER_TIMEOUT_S_MIN = 10
# A reasoning model can spend this many tokens on thinking before it responds. Those tokens count as output tokens.
THINKING_TOKENS = 4_000
# Generation settings that newer models no longer accept.
REMOVED_SETTINGS = frozenset({"temperature", "topP", "topK", "candidateCount"})


@dataclass(frozen=True)
class Received:
    """A request as the fake server received it."""

    target: str
    headers: dict[str, str]
    body: dict[str, Any]

    @property
    def message(self) -> str:
        """The text of the user message."""
        text: str = self.body["contents"][0]["parts"][0]["text"]
        return text

    @property
    def data(self) -> Any:
        """Returns the JSON document that the user message contains between its two marker lines."""
        first, *document, last = self.message.split("\n")
        assert first == last
        return json.loads("\n".join(document))

    @property
    def is_for_books(self) -> bool:
        """Whether this is the prompt of the suggestions service."""
        return "candidates" in self.data


# The request to which the current task replies.
_request: ContextVar[Received] = ContextVar("request")


def response(body: bytes, status: str = "200 OK") -> bytes:
    head = f"HTTP/1.1 {status}\r\nContent-Type: application/json; charset=UTF-8\r\nContent-Length: {len(body)}\r\n"
    return f"{head}Connection: close\r\n\r\n".encode() + body


def candidate(text: str) -> dict[str, Any]:
    """Returns a GenerateContentResponse with one candidate."""
    return {
        "candidates": [
            {"content": {"parts": [{"text": text}], "role": "model"}, "finishReason": "STOP", "index": 0},
        ],
        "usageMetadata": {"promptTokenCount": 200, "candidatesTokenCount": 12, "totalTokenCount": 212},
        "modelVersion": "gemini-fake",
    }


def sends(raw: bytes) -> Reply:
    """Sends `raw` unchanged and closes the connection."""

    async def reply(writer: asyncio.StreamWriter) -> None:
        writer.write(raw)
        await writer.drain()

    return reply


def says(text: str) -> Reply:
    """Responds with `text` as the model's output, in Google's response format."""
    return sends(response(json.dumps(candidate(text)).encode()))


def responds(body: object) -> Reply:
    """Responds with status 200 and `body` as JSON."""
    return sends(response(json.dumps(body).encode()))


def refuses(code: int, status: str) -> Reply:
    """Responds with an error in Google's format, such as 429 RESOURCE_EXHAUSTED."""
    body = json.dumps({"error": {"code": code, "message": f"{status}: a secret of the server", "status": status}})
    return sends(response(body.encode(), f"{code} {status}"))


def refuses_the_key(key: str) -> Reply:
    """Responds as Google does to a wrong key. The message also quotes the key, as it does for a suspended one."""
    details = [{"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": "API_KEY_INVALID"}]
    error = {"code": 400, "message": f"API key not valid: {key}.", "status": "INVALID_ARGUMENT", "details": details}
    return sends(response(json.dumps({"error": error}).encode(), "400 Bad Request"))


def in_turn(*replies: Reply) -> Reply:
    """Uses each reply for one request."""
    remaining = iter(replies)

    async def reply(writer: asyncio.StreamWriter) -> None:
        await next(remaining)(writer)

    return reply


def like_a_model(latency_s: float, *, risk: int = 50) -> Reply:
    """Responds to both of the shop's prompts after `latency_s`: with `risk`, or with the books of `choice`."""

    async def reply(writer: asyncio.StreamWriter) -> None:
        await asyncio.sleep(latency_s)
        request = _request.get()
        output = {"book_ids": choice(request)} if request.is_for_books else {"risk": risk, "concern": "resale"}
        await says(json.dumps(output))(writer)

    return reply


def choice(request: Received) -> list[str]:
    """Returns the ids of the last candidates, in reverse order. No fallback would suggest those."""
    return [book["book_id"] for book in reversed(request.data["candidates"])][: request.data["choose"]]


def by_prompt(*, fraud: Reply, books: Reply) -> Reply:
    async def reply(writer: asyncio.StreamWriter) -> None:
        await (books if _request.get().is_for_books else fraud)(writer)

    return reply


def verdict(request: Received) -> Reply | None:
    """Returns Google's response to an invalid request, or None if the request is valid."""
    if not request.target.startswith("/v1beta/models/"):
        return refuses(404, "NOT_FOUND")
    settings = request.body.get("generationConfig", {})
    if int(request.headers.get("x-server-timeout", SERVER_TIMEOUT_S_MIN)) < SERVER_TIMEOUT_S_MIN:
        return refuses(400, "INVALID_ARGUMENT")
    if REMOVED_SETTINGS & settings.keys():
        return refuses(400, "INVALID_ARGUMENT")
    if settings.get("maxOutputTokens", THINKING_TOKENS) < THINKING_TOKENS:
        return responds({"candidates": [{"finishReason": "MAX_TOKENS", "index": 0}]})
    return None


async def hangs(writer: asyncio.StreamWriter) -> None:
    """Never responds."""
    await asyncio.Event().wait()


async def hangs_in_the_middle(writer: asyncio.StreamWriter) -> None:
    """Sends part of a response, then hangs."""
    writer.write(response(b"x" * 1_000)[:-900])
    await writer.drain()
    await asyncio.Event().wait()


async def disconnects(writer: asyncio.StreamWriter) -> None:
    """Aborts the connection without responding."""
    writer.transport.abort()


async def floods(writer: asyncio.StreamWriter) -> None:
    """Streams an endless response body."""
    writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n")
    chunk = b"10000\r\n" + b" " * 65_536 + b"\r\n"
    while not writer.is_closing():
        writer.write(chunk)
        await writer.drain()


class FakeGenerativeAi:
    """Listens on a free local port inside `async with`."""

    def __init__(self) -> None:
        self.reply: Reply = refuses(503, "UNAVAILABLE")
        self.received: list[Received] = []
        self.arrived = asyncio.Event()
        # Set when a client disconnects before its response is complete.
        self.abandoned = asyncio.Event()
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    @property
    def open_requests(self) -> int:
        """The number of connections that are still being served."""
        return len(self._tasks)

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._serve(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            head, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")
            headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
            body = json.loads(await reader.readexactly(int(headers["content-length"])))
            request = Received(head.split()[1], headers, body)
            _request.set(request)
            self.received.append(request)
            self.arrived.set()
            # Serve one request per connection, even if the client asks for keep-alive.
            replying = asyncio.create_task(_quietly(verdict(request) or self.reply, writer))
            leaving = asyncio.create_task(reader.read())
            try:
                await asyncio.wait((replying, leaving), return_when=asyncio.FIRST_COMPLETED)
                if not replying.done():
                    self.abandoned.set()
            finally:
                for task in (replying, leaving):
                    task.cancel()
                await asyncio.gather(replying, leaving, return_exceptions=True)
        except (asyncio.IncompleteReadError, ConnectionError):
            pass
        finally:
            writer.close()


async def _quietly(reply: Reply, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(ConnectionError):
        await reply(writer)
