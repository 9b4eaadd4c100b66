"""The list of problems of a process that serves HTTP instead of gRPC. `status` reads it.

| who asks for PATH | the response |
|---|---|
| a program on this machine | a JSON array of texts, even while the application is broken or overloaded |
| anybody else, or a proxy that names its client | the application's 404, because the texts name source files |

Under `make up`, the launcher's token is required instead, because other accounts and a tunnel's visitors are local too.
The same callers can read at TIMEOUTS_PATH how much the process's timeouts have grown, which is no problem in itself.
"""

import json
from collections.abc import Awaitable, Callable
from typing import Any, Final

from utils.api import launcher_token
from utils.observe import bugs
from utils.runtime import endless_loops
from utils.runtime.delays import Growth

PATH: Final = "/internal/problems"
TIMEOUTS_PATH: Final = "/internal/timeouts"
_LOOPBACK: Final = ("127.0.0.1", "::1", "::ffff:127.0.0.1")

_Application = Callable[..., Awaitable[None]]
_Send = Callable[[dict[str, Any]], Awaitable[None]]


def with_problem_list(app: _Application, token: str = "", problem: Callable[[], str] = str) -> _Application:
    """Wraps an ASGI application. An exception that escapes from it joins the list, and the server logs it.

    `problem` adds one more text, as in `RpcServer.report_problem`.
    """

    async def serve(scope: dict[str, Any], receive: object, send: _Send) -> None:
        if scope["path"] == PATH and _may_read(scope, token):
            await _send_json(send, [*filter(None, [problem()]), *endless_loops.problems(), *bugs.problems()])
            return
        try:
            await app(scope, receive, send)
        except Exception as error:
            bugs.record(error)
            raise

    return serve


def with_timeout_growth(app: _Application, token: str, growth: Callable[[], Awaitable[Growth | None]]) -> _Application:
    """Wraps an ASGI application. TIMEOUTS_PATH returns the fields of the result of `growth` in JSON, or null."""

    async def serve(scope: dict[str, Any], receive: object, send: _Send) -> None:
        if scope["path"] == TIMEOUTS_PATH and _may_read(scope, token):
            found = await growth()
            await _send_json(send, found and found._asdict())
        else:
            await app(scope, receive, send)

    return serve


def _may_read(scope: dict[str, Any], token: str) -> bool:
    if token:
        return launcher_token.is_in(scope["headers"], token)
    host, _ = scope["client"]
    return host in _LOOPBACK and b"x-forwarded-for" not in dict(scope["headers"])


async def _send_json(send: _Send, body: object) -> None:
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"application/json")]})
    await send({"type": "http.response.body", "body": json.dumps(body).encode()})
