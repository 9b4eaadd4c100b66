"""The HTTP server for the storefront outside containers."""

import asyncio
import contextlib
from functools import partial
from pathlib import Path
from typing import Final

from granian.http import HTTP1Settings
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.gzip import GZipMiddleware
from starlette.responses import JSONResponse
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from frontend.proxy import Proxy
from utils.api.http_server import http_server
from utils.api.problem_list import with_problem_list
from utils.api.web_page import PageHeaders
from utils.observe.logging import get_logger
from utils.rpc.transport import listen
from utils.runtime.retries import retry
from utils.runtime.tasks import Service

log = get_logger()

PAGE: Final = Path(__file__).with_name("page")
# The process may open enough files for this many connections. It is far above the long polls of one visitor.
CONNECTIONS_MAX: Final = 2048
HEADER_TIMEOUT_MS: Final = 15_000
_START_S_MAX: Final = 60.0
# Maps each wildcard listen address to the loopback address that reaches the server from the same machine.
_LOOPBACK: Final = {"0.0.0.0": "127.0.0.1", "::": "localhost"}


def page_app(proxy: Proxy) -> Starlette:
    """Serves the static files and the proxy's paths."""
    routes = [
        Route("/healthz", lambda _: JSONResponse({"status": "ok"})),
        *proxy.routes(),
        Mount("/", StaticFiles(directory=PAGE, follow_symlink=True)),
    ]
    middleware = [Middleware(PageHeaders, form_action="'self'"), Middleware(GZipMiddleware, compresslevel=5)]
    return Starlette(routes=routes, middleware=middleware, exception_handlers={404: proxy.not_found})


class PageServer(Service):
    """Raises OSError if the port is taken. Port 0 picks a free one."""

    def __init__(self, host: str, port: int, orchestrator_port: int, launcher_token: str = "") -> None:
        self.host = host
        self.port = _usable_port(host, port)
        self._proxy = Proxy(_LOOPBACK.get(host, host), orchestrator_port, PAGE / "unavailable.html", launcher_token)
        self._server = http_server(
            with_problem_list(page_app(self._proxy), launcher_token),
            address=host,
            port=self.port,
            http1_settings=HTTP1Settings(header_read_timeout=HEADER_TIMEOUT_MS),
        )

    async def _start_parts(self, stack: contextlib.AsyncExitStack) -> None:
        """Returns when the server accepts connections. A stop waits for the requests in progress."""
        stack.push_async_callback(self._proxy.close)
        group = await stack.enter_async_context(asyncio.TaskGroup())
        group.create_task(self._server.serve())
        stack.callback(self._server.stop)
        connect = partial(asyncio.open_connection, self.host, self.port)
        _, writer = await retry(connect, on=ConnectionRefusedError, within_s=_START_S_MAX)
        writer.close()
        log.info("serving", address=self.host, port=self.port)


def _usable_port(host: str, port: int) -> int:
    # Granian would silently share a port that is in use, and get only half of the requests.
    with listen(host, port) as probe:
        return int(probe.getsockname()[1])
