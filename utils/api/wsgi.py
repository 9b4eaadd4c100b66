"""Runs a WSGI application (PEP 3333) for an ASGI request whose body has been read."""

import sys
from collections.abc import Awaitable, Callable, Generator, Iterable
from dataclasses import dataclass, replace
from io import BytesIO
from typing import Any, Final, Self
from urllib.parse import unquote_to_bytes
from wsgiref.types import WSGIApplication, WSGIEnvironment

from utils.runtime import endless_loops

Receive = Callable[[], Awaitable[dict[str, Any]]]
Send = Callable[[dict[str, Any]], Awaitable[None]]

# In an ASGI scope and a WSGI environ, this key has the monotonic time at which the request reached the edge.
ARRIVED_AT: Final = "bookstore.arrived_at"
_CONSTANT_VARIABLES: Final[WSGIEnvironment] = {
    "SCRIPT_NAME": "",
    "SERVER_PROTOCOL": "HTTP/1.1",
    "wsgi.version": (1, 0),
    "wsgi.errors": sys.stderr,
    "wsgi.multithread": True,
    "wsgi.multiprocess": False,
    "wsgi.run_once": False,
}
# These headers are dropped, because the application gets the body already de-chunked.
_FRAMING_HEADERS: Final = frozenset({b"content-length", b"transfer-encoding"})
# A body of unknown length is streamed if it exceeds this size.
BUFFERED_BYTES_MAX: Final = 256 * 1024


@dataclass(frozen=True)
class WsgiResponse:
    status: int
    headers: list[tuple[str, str]]
    body: bytes
    # The remaining pieces of a long body. The application computes each piece on demand.
    rest: Generator[bytes, None, None] | None = None

    def with_header(self, name: str, value: str) -> Self:
        """Returns a copy in which the header is added or replaced."""
        others = [header for header in self.headers if header[0] != name]
        return replace(self, headers=[*others, (name, value)])


async def send_beginning(response: WsgiResponse, send: Send) -> None:
    """Sends the whole response, except for `response.rest`."""
    headers = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in response.headers]
    await send({"type": "http.response.start", "status": response.status, "headers": headers})
    await send({"type": "http.response.body", "body": response.body, "more_body": response.rest is not None})


def environ(scope: dict[str, Any], body: bytes) -> WSGIEnvironment:
    """Returns the WSGI environment for an ASGI scope of type "http"."""
    host, port = scope["server"]
    variables = {
        **_CONSTANT_VARIABLES,
        "REQUEST_METHOD": scope["method"],
        # PEP 3333 requires one character per byte. Use the raw path, because `path` has lost any non-UTF-8 bytes.
        "PATH_INFO": unquote_to_bytes(scope["raw_path"]).decode("latin-1"),
        "QUERY_STRING": scope["query_string"].decode("latin-1"),
        "SERVER_NAME": host,
        "SERVER_PORT": str(port),
        "REMOTE_ADDR": scope["client"][0],
        "CONTENT_LENGTH": str(len(body)),
        "wsgi.url_scheme": scope["scheme"],
        "wsgi.input": BytesIO(body),
        ARRIVED_AT: scope.get(ARRIVED_AT),
    }
    for name, value in scope["headers"]:
        # WSGI maps `X_Name` and `X-Name` to the same key, so a header with an underscore could spoof another.
        if b"_" in name or name in _FRAMING_HEADERS:
            continue
        variable = name.decode("latin-1").upper().replace("-", "_")
        if variable != "CONTENT_TYPE":
            variable = f"HTTP_{variable}"
        text = value.decode("latin-1")
        variables[variable] = f"{variables[variable]},{text}" if variable in variables else text
    return variables


@endless_loops.watched()
def run_app(app: WSGIApplication, variables: WSGIEnvironment) -> WsgiResponse:
    started: list[tuple[str, list[tuple[str, str]]]] = []

    def start_response(status: str, headers: list[tuple[str, str]], _error: Any = None) -> Any:
        started.append((status, headers))

    pieces = _closing(app(variables, start_response))
    body = [next(pieces, b"")]
    status, headers = started[-1]
    has_length = any(name.lower() == "content-length" for name, _ in headers)
    size, rest = len(body[0]), None
    for piece in pieces:
        body.append(piece)
        size += len(piece)
        if size > BUFFERED_BYTES_MAX and not has_length:
            rest = pieces
            break
    return WsgiResponse(int(status.split(" ", 1)[0]), headers, b"".join(body), rest)


def _closing(pieces: Iterable[bytes]) -> Generator[bytes, None, None]:
    try:
        # `yield from` would call `close` a second time.
        for piece in pieces:  # noqa: UP028
            yield piece
    finally:
        if close := getattr(pieces, "close", None):
            close()
