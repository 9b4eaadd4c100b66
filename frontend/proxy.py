"""Forwards pages, covers, the sitemap and the page's REST calls to the orchestrator, as nginx.conf does.

| the orchestrator | a request for a page gets | a REST call gets |
|---|---|---|
| is overloaded, or limits the visitor | its response, with Retry-After | the same |
| is down, hangs up or is too slow | unavailable.html, which reloads itself | 502 with the code `unreachable` |

No request is sent twice. After `unreachable`, the page looks its order up by the idempotency key.
If a visitor disconnects, so does the proxy. The orchestrator then drops a checkout that is still waiting for admission.
"""

import asyncio
import re
import string
from pathlib import Path
from typing import Final
from urllib.parse import quote_from_bytes

import httpx2
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import HTMLResponse, JSONResponse, PlainTextResponse, Response
from starlette.routing import Route

from utils.api import launcher_token
from utils.api.asgi import disconnection
from utils.runtime.tasks import background

_PATHS: Final = (
    "/",
    "/index.html",
    "/basket",
    "/book/{rest:path}",
    "/brand/{rest:path}",
    "/covers/{rest:path}",
    "/info/{rest:path}",
    "/invoices/{rest:path}",
    "/sitemap.xml",
    "/sitemap-{part}.xml",
    "/robots.txt",
)
_FORM_PATHS: Final = ("/order", "/order/{rest:path}", "/withdraw", "/withdraw/{rest:path}")
_API_PATHS: Final = ("/books", "/books/recommendations", "/v2/{rest:path}")
# The calls of page/js/shop.js, as method and raw target. The orchestrator would decode %2F, and choose another route.
API_CALLS: Final = (
    r"^GET /books(/recommendations)?\?(id|originalTitle)=",
    r"^GET /v2/(shop|orders/(?!.*%2[Ff])[^/?]+)$",
    r"^POST /v2/(quote|checkout(/check|/outcome)?|orders/[\w-]+/cancel)$",
)
FORM_BYTES_MAX: Final = 16 * 1024
# These two are the orchestrator's own limits.
API_BYTES_MAX: Final = 256 * 1024
BODY_TIMEOUT_S: Final = 5.0
_REQUEST_HEADERS: Final = (
    b"content-type",
    b"host",
    b"idempotency-key",
    b"origin",
    b"prefer",
    b"x-forwarded-for",
    b"x-forwarded-proto",
)
_RESPONSE_HEADERS: Final = (
    "Content-Type",
    "Cache-Control",
    "Location",
    "Preference-Applied",
    "Retry-After",
    "Settings-Version",
    "X-Robots-Tag",
)
_PAGE_TIMEOUT_S: Final = 10.0
# A long poll takes up to 20 s, and a checkout may first wait for its admission.
API_TIMEOUT_S: Final = 30.0
_BODY_ERRORS: Final = {400: "body_invalid", 408: "body_too_slow", 413: "body_too_large"}


class Proxy:
    """`unavailable` is the page to send if the orchestrator does not respond. `token` is LAUNCHER_TOKEN."""

    def __init__(self, host: str, port: int, unavailable: Path, token: str = "") -> None:
        self._url = httpx2.URL(scheme="http", host=host, port=port)
        self._unavailable = unavailable.read_bytes()
        # The limit on open files already bounds the connections, so this HTTP client needs no limit.
        # httpx2 scans its idle connections for each request, so it keeps only a few.
        limits = httpx2.Limits(max_connections=None, max_keepalive_connections=20)
        self._http = httpx2.AsyncClient(limits=limits, headers={launcher_token.HEADER: token.encode()}, trust_env=False)

    def routes(self) -> list[Route]:
        forms = [Route(path, self._forward, methods=("GET", "POST")) for path in _FORM_PATHS]
        calls = [Route(path, self._call, methods=("GET", "POST")) for path in _API_PATHS]
        return [Route(path, self._forward) for path in _PATHS] + forms + calls

    async def close(self) -> None:
        await self._http.aclose()

    async def not_found(self, request: Request, _error: Exception) -> Response:
        """A person gets the shop's own page. A request for a missing file does not reach the orchestrator."""
        if "text/html" not in request.headers.get("Accept", ""):
            return PlainTextResponse("Not Found", 404)
        # The body stays unread, because nothing would handle an HTTPException from this error handler.
        return await self._page(Request({**request.scope, "raw_path": b"/info/"}, request.receive), b"")

    async def _forward(self, request: Request) -> Response:
        return await self._page(request, await _body(request, FORM_BYTES_MAX))

    async def _page(self, request: Request, body: bytes) -> Response:
        response = await self._send(request, body, _PAGE_TIMEOUT_S)
        # The orchestrator responds with 502 while it does not know the shop's settings.
        if response is None or response.status_code == 502:
            return HTMLResponse(self._unavailable, 503, {"Retry-After": "5"})
        return response

    async def _call(self, request: Request) -> Response:
        call = f"{request.method} {_target(request).decode('latin-1')}"
        if not any(re.match(pattern, call) for pattern in API_CALLS):
            return _error(404, "not_found", "The storefront forwards only the calls of its page.")
        try:
            body = await _body(request, API_BYTES_MAX)
        except HTTPException as error:
            return _error(error.status_code, _BODY_ERRORS[error.status_code], error.detail)
        response = await self._send(request, body, API_TIMEOUT_S)
        return response or _error(502, "unreachable", "The shop does not respond.")

    async def _send(self, request: Request, body: bytes, timeout_s: float) -> Response | None:
        """Returns None if the orchestrator does not respond, or the visitor disconnects first."""
        async with background(self._exchange(request, body, timeout_s), disconnection(request.receive)) as tasks:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return done.pop().result()

    async def _exchange(self, request: Request, body: bytes, timeout_s: float) -> Response | None:
        try:
            response = await self._http.request(
                "POST" if request.method == "POST" else "GET",
                self._url,
                headers=_forwarded_headers(request),
                content=body,
                timeout=httpx2.Timeout(timeout_s, connect=2),
                extensions={"target": _target(request)},
            )
        except httpx2.TransportError:
            return None
        kept = {name: response.headers[name] for name in _RESPONSE_HEADERS if name in response.headers}
        return Response(response.content, response.status_code, kept)


async def _body(request: Request, bytes_max: int) -> bytes:
    """Raises HTTPException."""
    body = bytearray()
    try:
        async with asyncio.timeout(BODY_TIMEOUT_S):
            async for piece in request.stream():
                body += piece
                if len(body) > bytes_max:
                    raise HTTPException(413, f"The body should have at most {bytes_max} bytes.")
    except TimeoutError:
        raise HTTPException(408, f"The body did not arrive within {BODY_TIMEOUT_S:g} s.") from None
    except ClientDisconnect:
        raise HTTPException(400, "The body is truncated.") from None
    return bytes(body)


def _error(status: int, code: str, message: str) -> Response:
    # The request's body may be unread, so its connection cannot carry another request.
    return JSONResponse({"error": {"code": code, "message": message}}, status, {"Connection": "close"})


def _forwarded_headers(request: Request) -> list[tuple[bytes, bytes]]:
    headers = [(name, value) for name, value in request.headers.raw if name in _REQUEST_HEADERS]
    # The orchestrator reads these addresses from the last, and believes only those that a trusted proxy added.
    if request.client:
        headers.append((b"x-forwarded-for", request.client.host.encode()))
    return headers


def _target(request: Request) -> bytes:
    """Returns the raw path and query. httpx2 would resolve "..", which would expose every route of the orchestrator."""
    is_home = request.scope["path"] in ("/", "/index.html")
    path: bytes = b"/home" if is_home else request.scope["raw_path"]
    query: bytes = request.scope["query_string"]
    target = path + b"?" + query if query else path
    # curl sends "?q=Müller" without percent-encoding, which httpx2 refuses to forward.
    return quote_from_bytes(target, safe=string.punctuation).encode()
