"""The lab's web application: static files, the event stream, and the HTTP API."""

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

import httpx2
import msgspec
from sse_starlette import EventSourceResponse
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles
from starlette.types import ASGIApp, Receive, Scope, Send

from lab import verification_steps
from lab.board import Board
from lab.customers import Customers
from lab.experiments import Experiments
from lab.faults.fault import Fault, check
from lab.faults.injector import Faults
from lab.player import PAGE, player_html
from utils.api.web_page import PageHeaders
from utils.rpc.errors import ServiceError

_BODY_BYTES_MAX: Final = 1_000
_LOCAL_HOST: Final = re.compile(r"(localhost|127\.0\.0\.1|\[::1\])(:[0-9]+)?")
_OLD_LINK: Final = (
    "The lab gets a new link each time it starts. `make up` prints the current one. "
    "With Compose, it is the last link in `docker compose logs lab`."
)


class SameSiteOnly:
    """Rejects cross-origin requests, and requests with a foreign Host header.

    The Host check stops DNS rebinding, in which another site points its own name at 127.0.0.1. Any port is
    accepted, because a tunnel may have another one than the lab.
    """

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            headers = Request(scope).headers
            host = headers.get("Host", "")
            origin = headers.get("Origin")
            if not _LOCAL_HOST.fullmatch(host) or origin not in (None, f"http://{host}"):
                refusal = Response("Open the link that `make up` or `docker compose up` prints.", 403)
                await refusal(scope, receive, send)
                return
        await self._app(scope, receive, send)


@dataclass(frozen=True)
class Views:
    """The HTTP handlers. They raise ValueError (status 400) for an unknown process, action or experiment."""

    board: Board
    faults: Faults
    customers: Customers
    experiments: Experiments
    shop: httpx2.AsyncClient

    async def events(self, request: Request) -> Response:
        async def parts() -> AsyncIterator[dict[str, str]]:
            async for changes in self.board.changes():
                yield {"data": msgspec.json.encode(changes).decode()}

        return EventSourceResponse(parts(), ping=5)

    async def fault(self, request: Request) -> Response:
        fault = msgspec.json.decode(await _body(request), type=Fault)
        if fault.process not in self.faults.processes:
            raise ValueError(f"there is no process {fault.process!r}")
        check(fault)
        self.faults.begin(fault)
        return Response(status_code=202)

    async def heal(self, request: Request) -> Response:
        self.experiments.stop()
        self.faults.heal()
        return Response(status_code=202)

    async def customer_action(self, request: Request) -> Response:
        actions: Mapping[str, Callable[[], Any]] = {
            "order": self.customers.order,
            "contest": self.customers.contest,
            "stream": self.customers.stream,
            "stop": self.customers.stop_stream,
        }
        action = actions.get(request.path_params["action"])
        if action is None:
            raise ValueError(f"the customer actions are: {', '.join(actions)}")
        done = action()
        if isinstance(done, Awaitable):
            await done
        return Response(status_code=202)

    async def experiment(self, request: Request) -> Response:
        name = request.path_params["name"]
        if name not in self.experiments.actions:
            raise ValueError(f"there is no experiment {name!r}")
        self.experiments.start(name)
        return Response(status_code=202)

    async def order_history(self, request: Request) -> Response:
        """Returns an order's event history, or its ShiViz export with ?format=shiviz."""
        order_id = request.path_params["order_id"]
        if not order_id.replace("-", "").isalnum():
            raise ValueError("this is not an order id")
        what = "clock?format=shiviz" if request.query_params.get("format") == "shiviz" else "trace"
        response = await self.shop.get(f"/v2/orders/{order_id}/{what}")
        return Response(response.content, response.status_code, media_type=response.headers["Content-Type"])

    async def order_events(self, request: Request) -> Response:
        """Returns an order's recorded events, with the faults, restarts and new leaders among them."""
        self.board.timeline.catch_up()
        return JSONResponse({"events": self.board.timeline.orders.of(request.path_params["order_id"])})


def lab_app(token: str, views: Views) -> Starlette:
    """All routes are under /TOKEN/, so only someone who has the link can use them."""
    routes = [
        Route("/events", views.events),
        Route("/faults", views.fault, methods=["POST"]),
        Route("/heal", views.heal, methods=["POST"]),
        Route("/customers/{action}", views.customer_action, methods=["POST"]),
        Route("/experiments/{name}", views.experiment, methods=["POST"]),
        Route("/orders/{order_id}", views.order_history),
        Route("/orders/{order_id}/recorded", views.order_events),
        Route("/player", lambda _: Response(player_html(), media_type="text/plain")),
        Route(
            f"/js/{verification_steps.FILE_NAME}",
            lambda _: Response(verification_steps.script(), media_type="text/javascript"),
        ),
        Mount("/", StaticFiles(directory=PAGE, html=True, follow_symlink=True)),
    ]

    async def not_found(request: Request, error: Exception) -> Response:
        return PlainTextResponse("Not Found" if request.url.path.startswith(f"/{token}/") else _OLD_LINK, 404)

    return Starlette(
        routes=[Mount(f"/{token}", routes=routes)],
        middleware=[Middleware(SameSiteOnly), Middleware(PageHeaders)],
        exception_handlers={
            404: not_found,
            ValueError: _refuse,
            ServiceError: _unavailable,
            httpx2.HTTPError: _unavailable,
        },
    )


async def _body(request: Request) -> bytes:
    body = b""
    async for part in request.stream():
        body += part
        if len(body) > _BODY_BYTES_MAX:
            raise ValueError("the body is too long")
    return body


async def _refuse(request: Request, error: Exception) -> Response:
    return JSONResponse({"error": str(error)}, 400)


async def _unavailable(request: Request, error: Exception) -> Response:
    return JSONResponse({"error": "The shop is temporarily unavailable."}, 503)
