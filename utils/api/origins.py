"""Extends CORS_ORIGINS so that a page can call the REST API whichever of this machine's names it was opened with.

flask-cors allows only the configured origins, which are usually on localhost. But another device, such as a phone,
opens the page by the machine's name or IP address. `accept_host_aliases` treats such an origin as the configured one.
"""

import ipaddress
import re
import socket
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final
from urllib.parse import SplitResult, urlsplit
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from utils.api.web_page import HOST
from utils.config import ConfigError

# The WSGI environ key that keeps the Origin header of a request whose origin is an alias.
ALIAS: Final = "bookstore.origin"
# The shop's own address can change at any time, so flask-cors knows it by this fixed alias (RFC 2606).
OWN_ORIGIN: Final = "https://shop.invalid"
_ANY: Final = "*"
# The longest domain name, with a port.
_HOST_LENGTH_MAX: Final = 259
_LOOPBACK: Final = frozenset({"localhost", "127.0.0.1", "::1"})
# These suffixes are used for local networks and cannot be registered publicly.
_LOCAL_SUFFIXES: Final = (".local", ".home.arpa", ".internal", ".lan")


def storefront_origin(origin: str, host: str, shop_url: str, origins: Sequence[str]) -> str:
    """Chooses the storefront to which a payment provider sends the customer back.

    That is the request's `origin` if a page there may call this service, and otherwise the shop's address.
    """
    origin, configured = origin.lower(), [each.lower() for each in origins]
    is_allowed = (
        origin in (*configured, shop_url.lower())
        or _ANY in configured
        or _is_forwarded_port(origin, host)
        or configured_origin(origin, host, configured) is not None
    )
    if is_allowed and _is_origin(origin):
        return origin
    return shop_url or next(filter(_is_origin, (*configured, f"http://{host}")), "http://localhost")


def check_origin(name: str, url: str) -> None:
    if url and not re.fullmatch(f"https?://{HOST.pattern}/?", url):
        raise ConfigError(f"{name} must be an address without a path, such as https://books.example.org")


def origin_patterns(origins: Sequence[str]) -> list[str | re.Pattern[str]]:
    """Escapes the origins for flask-cors, which treats a string with special characters as a regular expression.

    Only `*` on its own matches any origin.
    """
    return [origin if origin == _ANY else re.compile(re.escape(origin) + r"\Z", re.IGNORECASE) for origin in origins]


def accept_host_aliases(app: WSGIApplication, origins: Sequence[str]) -> WSGIApplication:
    """Wraps `app`. If a request's origin is an alias of a configured origin, `app` sees the configured origin."""
    return _with_aliases(app, lambda origin, host: configured_origin(origin, host, origins))


def accept_own_origin(app: WSGIApplication, shop_url: Callable[[], str]) -> WSGIApplication:
    """Wraps `app`, which must allow OWN_ORIGIN, so that it also allows the shop's current address."""
    return _with_aliases(app, lambda origin, _: OWN_ORIGIN if origin and origin == shop_url().lower() else None)


def _with_aliases(app: WSGIApplication, resolve: Callable[[str, str], str | None]) -> WSGIApplication:
    def with_aliases(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        origin = environ.get("HTTP_ORIGIN", "")
        configured = resolve(origin, environ.get("HTTP_HOST", ""))
        if configured is None:
            return app(environ, start_response)

        def start(status: str, headers: list[tuple[str, str]], *error: Any) -> Any:
            rewritten = [(name, origin if name == "Access-Control-Allow-Origin" else value) for name, value in headers]
            return start_response(status, rewritten, *error)

        return app({ALIAS: origin, **environ, "HTTP_ORIGIN": configured}, start)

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


def _is_forwarded_port(origin: str, host: str) -> bool:
    """Returns whether a page on the customer's own machine, at any port, has called its own origin."""
    page = _split(origin)
    return page is not None and page.hostname in _LOOPBACK and page.netloc == host.lower()


def _is_origin(text: str) -> bool:
    scheme, _, host = text.partition("://")
    return scheme in ("http", "https") and len(host) <= _HOST_LENGTH_MAX and HOST.fullmatch(host) is not None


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
