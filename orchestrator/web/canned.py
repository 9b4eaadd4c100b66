"""Reuses the responses that an overloaded shop sends most often: refusals, and the preflights of checkouts.

The application renders each kind once a second. So a refusal has the same body, language and CORS headers as any other
error, and follows the shop's settings, but nearly always costs only a dictionary lookup.
"""

import asyncio
import re
import time
from typing import Any, Final
from wsgiref.types import WSGIApplication, WSGIEnvironment

from orchestrator.model.problems import Problem
from utils.api.wsgi import ARRIVED_AT, WsgiResponse, environ, run_app
from utils.observe import metrics

# The WSGI environ key that marks a refused request. Its value is the Problem to respond with.
PROBLEM: Final = "bookstore.problem"
# The WSGI environ key of a dictionary to which the application adds the labels of the request's metric.
METRIC_LABELS: Final = "bookstore.metric_labels"
FRESH_S: Final = 1.0
RESPONSES_MAX: Final = 256
_RELEVANT_HEADERS: Final = (b"host", b"origin", b"x-forwarded-proto", b"access-control-request-")
# The refusal is the same for every order and every book.
_ID_IN_PATH: Final = re.compile(rb"^(/v2/orders|/book)/[^/]+")


class CannedResponses:
    """A short-lived cache of responses that the application builds without blocking. Use it from one event loop."""

    def __init__(self, app: WSGIApplication) -> None:
        self._app = app
        self._responses: dict[object, tuple[WsgiResponse, dict[str, Any]]] = {}

    async def get(self, scope: dict[str, Any], problem: Problem | None = None) -> WsgiResponse:
        """Returns the response to the request, or with `problem` its refusal."""
        path = _ID_IN_PATH.sub(rb"\1/any", scope["raw_path"])
        headers = tuple((name, value) for name, value in scope["headers"] if name.startswith(_RELEVANT_HEADERS))
        key = (scope["method"], path, headers, problem and problem.message)
        response = self._reuse(key, scope[ARRIVED_AT])
        if response is not None:
            return response
        # The application sees only what is in the key, so the response has nothing of one visitor's.
        variables = environ({**scope, "raw_path": path, "query_string": b"", "headers": headers}, b"")
        if problem is not None:
            # If a request's body is unread, Granian closes the connection only once nothing references the request. The
            # exception references it through its traceback, and Flask keeps exceptions alive in reference cycles. So
            # drop the traceback, and run the application in a separate task.
            problem.__traceback__ = problem.__context__ = None
            variables[PROBLEM] = problem
        async with asyncio.TaskGroup() as group:
            rendering = group.create_task(self._render(key, variables))
        return rendering.result()

    async def _render(self, key: object, variables: WSGIEnvironment) -> WsgiResponse:
        # Requests that arrive together all miss the cache before the first of their tasks runs.
        response = self._reuse(key, variables[ARRIVED_AT])
        if response is not None:
            return response
        labels: dict[str, Any] = {}
        response = run_app(self._app, variables | {METRIC_LABELS: labels})
        if len(self._responses) < RESPONSES_MAX:
            self._responses[key] = (response, labels)
            asyncio.get_running_loop().call_later(FRESH_S, self._responses.pop, key)
        return response

    def _reuse(self, key: object, arrived_at: float) -> WsgiResponse | None:
        if key not in self._responses:
            return None
        response, labels = self._responses[key]
        # The alert on errors must count every refusal.
        metrics.record("http.server.request.duration", time.monotonic() - arrived_at, labels)
        return response
