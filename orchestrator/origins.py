"""Extends CORS_ORIGINS so that a page can call the REST API whichever of this machine's names it was opened with.

flask-cors allows only the configured origins, which are usually on localhost. But another device, such as a phone,
opens the page by the machine's name or IP address. `accept_host_aliases` treats such an origin as the configured one.
"""

import ipaddress
import re
import socket
from collections.abc import Iterable, Sequence
from typing import Any, Final
from urllib.parse import SplitResult, urlsplit
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

_ANY: Final = "*"
_LOOPBACK: Final = frozenset({"localhost", "127.0.0.1", "::1"})
# These suffixes are used for local networks and cannot be registered publicly.
_LOCAL_SUFFIXES: Final = (".local", ".home.arpa", ".internal", ".lan")


def origin_patterns(origins: Sequence[str]) -> list[str | re.Pattern[str]]:
    """Escapes the origins for flask-cors, which treats a string with special characters as a regular expression.

    Only `*` on its own matches any origin.
    """
    return [origin if origin == _ANY else re.compile(re.escape(origin) + r"\Z", re.IGNORECASE) for origin in origins]


def accept_host_aliases(app: WSGIApplication, origins: Sequence[str]) -> WSGIApplication:
    """Wraps `app`. If a request's origin is an alias of a configured origin, `app` sees the configured origin."""

    def with_aliases(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        origin = environ.get("HTTP_ORIGIN", "")
        configured = configured_origin(origin, environ.get("HTTP_HOST", ""), origins)
        if configured is None:
            return app(environ, start_response)

        def start(status: str, headers: list[tuple[str, str]], *error: Any) -> Any:
            rewritten = [(name, origin if name == "Access-Control-Allow-Origin" else value) for name, value in headers]
            return start_response(status, rewritten, *error)

        return app({**environ, "HTTP_ORIGIN": configured}, start)

    return with_aliases


def configured_origin(origin: str, host: str, origins: Sequence[str]) -> str | None:
    """Returns the configured origin that `origin` is an alias of, or None. `host` is the request's Host header.

    An alias has the scheme and port of a configured loopback origin, and the same host name as this service.

    A matching host name alone is not safe: an attacker can serve a page from their own domain, and then point that
    domain at this machine (DNS rebinding). So the name must be one that an attacker cannot register: an IP address, a
    name without a dot, a local-network name, or this machine's host name. Any other name must be configured.
    """
    page, own = _split(origin), _split(f"//{host}")
    if page is None or own is None or not page.hostname or page.hostname != own.hostname:
        return None
    if not _is_local_name(page.hostname):
        return None
    for configured in origins:
        known = _split(configured)
        if known and known.hostname in _LOOPBACK and (known.scheme, known.port) == (page.scheme, page.port):
            return configured
    return None


def _is_local_name(name: str) -> bool:
    """Returns whether the host name belongs to this machine or cannot be registered in public DNS."""
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return "." not in name or name.endswith(_LOCAL_SUFFIXES) or name == socket.gethostname().lower()
    return True


def _split(url: str) -> SplitResult | None:
    """Returns None for a malformed URL or port."""
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        return None
    return parts
