"""Forwards the requests for pages, covers and the sitemap to the orchestrator, as nginx.conf does."""

from pathlib import Path
from typing import Final

from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, Response
from starlette.routing import Route

from utils.imports import hidden

# Without click, httpx skips its own command line.
with hidden("click"):
    import httpx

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
    "/sitemap-{part:int}.xml",
    "/robots.txt",
)
_FORM_PATHS: Final = ("/order", "/order/{rest:path}", "/withdraw", "/withdraw/{rest:path}")
FORM_BYTES_MAX: Final = 16 * 1024
_REQUEST_HEADERS: Final = (b"content-type", b"host", b"x-forwarded-for", b"x-forwarded-proto")
_RESPONSE_HEADERS: Final = ("Content-Type", "Cache-Control", "Location", "Retry-After", "X-Robots-Tag")
_TIMEOUT: Final = httpx.Timeout(10, connect=2)


class Proxy:
    """`unavailable` is the page to send if the orchestrator does not respond."""

    def __init__(self, host: str, port: int, unavailable: Path) -> None:
        self._url = httpx.URL(scheme="http", host=host, port=port)
        self._unavailable = unavailable.read_bytes()
        # The server already limits the number of connections, so this HTTP client needs no limit.
        self._http = httpx.AsyncClient(timeout=_TIMEOUT, limits=httpx.Limits(max_connections=None), trust_env=False)

    def routes(self) -> list[Route]:
        forms = [Route(path, self._forward, methods=("GET", "POST")) for path in _FORM_PATHS]
        return [Route(path, self._forward) for path in _PATHS] + forms

    async def close(self) -> None:
        await self._http.aclose()

    async def not_found(self, request: Request, _error: Exception) -> Response:
        """A person gets the shop's own page. A request for a missing file does not reach the orchestrator."""
        if "text/html" not in request.headers.get("Accept", ""):
            return PlainTextResponse("Not Found", 404)
        return await self._forward(Request({**request.scope, "raw_path": b"/info/"}, request.receive))

    async def _forward(self, request: Request) -> Response:
        body = b""
        async for piece in request.stream():
            body += piece
            if len(body) > FORM_BYTES_MAX:
                return PlainTextResponse(f"A form may have at most {FORM_BYTES_MAX} bytes.", 413)
        method = "POST" if request.method == "POST" else "GET"
        try:
            response = await self._http.request(
                method,
                self._url,
                headers=_forwarded_headers(request),
                content=body,
                extensions={"target": _target(request)},
            )
        except httpx.TransportError:
            response = None
        # The orchestrator responds with 502 while it does not know the shop's settings.
        if response is None or response.status_code == 502:
            return HTMLResponse(self._unavailable, 503, {"Retry-After": "5"})
        kept = {name: response.headers[name] for name in _RESPONSE_HEADERS if name in response.headers}
        return Response(response.content, response.status_code, kept)


def _forwarded_headers(request: Request) -> list[tuple[bytes, bytes]]:
    headers = [(name, value) for name, value in request.headers.raw if name in _REQUEST_HEADERS]
    # The orchestrator reads these addresses from the last, and believes only those that a trusted proxy added.
    if request.client:
        headers.append((b"x-forwarded-for", request.client.host.encode()))
    return headers


def _target(request: Request) -> bytes:
    """Returns the raw path and query. httpx would resolve "..", which would expose every route of the orchestrator."""
    is_home = request.scope["path"] in ("/", "/index.html")
    path: bytes = b"/home" if is_home else request.scope["raw_path"]
    query: bytes = request.scope["query_string"]
    return path + b"?" + query if query else path
