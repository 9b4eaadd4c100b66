"""Forwards the requests for book pages, covers, invoices and the sitemap to the orchestrator, as nginx.conf does."""

from pathlib import Path
from typing import Final

import httpx
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response
from starlette.routing import Route

_PATHS: Final = (
    "/book/{rest:path}",
    "/covers/{rest:path}",
    "/invoices/{rest:path}",
    "/sitemap.xml",
    "/sitemap-{part:int}.xml",
    "/robots.txt",
)
_REQUEST_HEADERS: Final = (b"host", b"x-forwarded-proto")
_RESPONSE_HEADERS: Final = ("Content-Type", "Cache-Control", "Retry-After", "X-Robots-Tag")
_TIMEOUT: Final = httpx.Timeout(10, connect=2)


class Proxy:
    """`unavailable` is the page to send if the orchestrator does not respond."""

    def __init__(self, host: str, port: int, unavailable: Path) -> None:
        self._url = httpx.URL(scheme="http", host=host, port=port)
        self._unavailable = unavailable.read_bytes()
        # The server already limits the number of connections, so this HTTP client needs no limit.
        self._http = httpx.AsyncClient(timeout=_TIMEOUT, limits=httpx.Limits(max_connections=None), trust_env=False)

    def routes(self) -> list[Route]:
        return [Route(path, self._forward) for path in _PATHS]

    async def close(self) -> None:
        await self._http.aclose()

    async def _forward(self, request: Request) -> Response:
        headers = [(name, value) for name, value in request.headers.raw if name in _REQUEST_HEADERS]
        try:
            # Forward the raw path. httpx would otherwise resolve "..", which would expose every route of the
            # orchestrator.
            response = await self._http.get(
                self._url, headers=headers, extensions={"target": request.scope["raw_path"]}
            )
        except httpx.TransportError:
            return HTMLResponse(self._unavailable, 503, {"Retry-After": "5"})
        kept = {name: response.headers[name] for name in _RESPONSE_HEADERS if name in response.headers}
        return Response(response.content, response.status_code, kept)
