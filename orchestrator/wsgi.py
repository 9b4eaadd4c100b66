"""Runs a WSGI application (PEP 3333) for an ASGI request whose body has been read."""

import sys
from dataclasses import dataclass
from io import BytesIO
from typing import Any, Final
from urllib.parse import unquote_to_bytes
from wsgiref.types import WSGIApplication, WSGIEnvironment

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


@dataclass(frozen=True)
class WsgiResponse:
    status: int
    headers: list[tuple[str, str]]
    body: bytes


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


def run_app(app: WSGIApplication, variables: WSGIEnvironment) -> WsgiResponse:
    started: list[tuple[str, list[tuple[str, str]]]] = []

    def start_response(status: str, headers: list[tuple[str, str]], _error: Any = None) -> Any:
        started.append((status, headers))

    parts = app(variables, start_response)
    try:
        body = b"".join(parts)
    finally:
        if close := getattr(parts, "close", None):
            close()
    status, headers = started[-1]
    return WsgiResponse(int(status.split(" ", 1)[0]), headers, body)
