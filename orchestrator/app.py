"""The Flask application: routes, CORS and JSON error responses."""

import re
import time
from collections.abc import Callable, Sequence
from typing import Any

from flask import Blueprint, Flask, Response, g, make_response, request
from flask.ctx import AppContext
from flask_cors import CORS
from werkzeug.exceptions import HTTPException, InternalServerError

from orchestrator.api.responses import error_response, json_response, problem_response
from orchestrator.checkout import Ticket
from orchestrator.model.problems import OUTCOME_IS_UNKNOWN_AFTER_BUG, OrderUnconfirmed, Problem
from orchestrator.routes import Routes
from orchestrator.web.canned import METRIC_LABELS, PROBLEM
from utils.api.origins import OWN_ORIGIN, accept_own_origin, origin_patterns
from utils.api.wsgi import ARRIVED_AT
from utils.observe import metrics, tracing
from utils.observe.logging import get_logger

log = get_logger()

_CODES = {404: "not_found", 405: "method_not_allowed"}
_METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"})
_HEALTH_PATHS = frozenset({"/healthz", "/readyz", "/readyz/checkout"})
# A route that starts with one of these is logged only for a server error.
_QUIET_PREFIXES = (*_HEALTH_PATHS, "/books", "/shop", "/quote", "/v2/shop", "/v2/quote", "/v2/checkout/check")


def create_app(
    routes: Routes, *others: Blueprint, cors_origins: Sequence[str], shop_url: Callable[[], str] = str
) -> Flask:
    """Browsers may call the application from pages served by `cors_origins`, or at the shop's own address."""
    app = _Application(__name__, static_folder=None)
    # Flask would otherwise redirect similar paths, such as those with a double slash.
    app.url_map.strict_slashes = False
    app.url_map.merge_slashes = False
    for blueprint in (routes.blueprint(), *others):
        app.register_blueprint(blueprint)
    CORS(
        app,
        origins=origin_patterns([*cors_origins, OWN_ORIGIN]),
        allow_headers=["Content-Type", "Idempotency-Key", "Prefer", "traceparent"],
        expose_headers=["Location", "Preference-Applied", "Retry-After", "Settings-Version"],
        max_age=600,
    )
    app.wsgi_app = accept_own_origin(app.wsgi_app, shop_url)  # type: ignore[method-assign, assignment]
    app.register_error_handler(Problem, problem_response)
    app.register_error_handler(HTTPException, _http_error)
    app.register_error_handler(Exception, _defect)
    # Flask logs an exception of an error handler or of `_finish` itself, and then raises this one.
    app.register_error_handler(InternalServerError, lambda _: _response_after_bug())
    app.before_request(_begin)
    app.after_request(_finish)
    return app


class _Application(Flask):
    def ensure_sync(self, func: Callable[..., Any]) -> Callable[..., Any]:
        """No view or hook is a coroutine, so Flask need not inspect each of them for each request."""
        return func

    def full_dispatch_request(self, *ctx: AppContext) -> Response:
        """Wraps the request, including its error handling, in a tracing span. Flask passes `ctx` from 3.2 on."""
        # Do not trace health checks or requests refused by edge.py, because they would flood the traces.
        if not tracing.is_on() or request.path in _HEALTH_PATHS or PROBLEM in request.environ:
            return super().full_dispatch_request(*ctx)
        route = request.url_rule and _route()
        attributes: dict[str, Any] = {"http.request.method": _method(), "http.route": route}
        with tracing.request(f"{_method()} {route or ''}".rstrip(), request.headers.get("traceparent", ""), attributes):
            response = super().full_dispatch_request(*ctx)
            if tracing.here():
                attributes["url.scheme"], attributes["url.path"] = request.scheme, _traced_path(response)
                attributes["http.response.status_code"] = response.status_code
                attributes["bookstore.order_id"] = g.get("order_id")
            return response


def _method() -> str:
    """Returns OpenTelemetry's label for the HTTP method. Unknown methods share one label, to bound cardinality."""
    return request.method if request.method in _METHODS else "_OTHER"


def _route() -> str:
    """Returns the route template, such as /v2/orders/<order_id>."""
    return str(request.url_rule)


def _traced_path(response: Response) -> str:
    """Returns the path without order ids, and without parts that named nothing, which may hold whatever was typed."""
    if request.url_rule is None:
        return "/REDACTED"
    if response.status_code in (200, 304) and "order_id" not in (request.view_args or {}):
        return request.path
    return re.sub("<[^>]*>", "REDACTED", _route())


def _http_error(error: HTTPException) -> Response:
    """Converts Flask's own errors, such as 404 and 405, to JSON."""
    status = error.code or 500
    code = _CODES.get(status, "bad_request" if status < 500 else "internal")
    headers = {name: value for name, value in error.get_headers() if name in {"Allow", "Retry-After"}}
    return json_response(error_response(code, error.description or error.name), status=status, headers=headers)


def _defect(error: Exception) -> Response:
    # The traceback cannot leak card data: it omits local variables, and no exception contains request values.
    log.error("a request failed", exc_info=error, method=request.method, route=_route())
    return _response_after_bug()


def _response_after_bug() -> Response:
    """A customer whose order may exist needs its id, and must not be led to order again.

    This calls none of the functions that build the other responses, because the bug may be in one of them.
    """
    ticket: Ticket | None = g.get("ticket")
    if ticket is None or not ticket.may_have_order:
        error = {"code": "internal", "message": "Something went wrong on our side; your request was not rejected."}
        return make_response({"error": error}, 500)
    error = {"code": OrderUnconfirmed.code, "message": OUTCOME_IS_UNKNOWN_AFTER_BUG}
    headers = {"Location": f"/v2/orders/{ticket.order_id}", "Retry-After": str(OrderUnconfirmed.retry_after_s)}
    return make_response({"error": error, "orderId": ticket.order_id}, OrderUnconfirmed.status, headers)


def _begin() -> None:
    # The latency includes the wait for a slot or a thread. Otherwise an overloaded shop would look fast.
    g.began_at = request.environ.get(ARRIVED_AT) or time.monotonic()
    # The edge (edge.py) has its refusals rendered here, so that all error responses have the same format.
    if (problem := request.environ.get(PROBLEM)) is not None:
        raise problem


def _finish(response: Response) -> Response:
    # Nothing is cacheable: order states, stock and errors can all change at any moment.
    response.headers.setdefault("Cache-Control", "no-store")
    duration_s = time.monotonic() - g.get("began_at", time.monotonic())
    route = _route()
    status = response.status_code
    labels: dict[str, Any] = request.environ.get(METRIC_LABELS, {})
    labels.update({"http.request.method": _method(), "http.route": route, "http.response.status_code": status})
    metrics.record("http.server.request.duration", duration_s, labels)
    # Requests that edge.py refuses are logged only as a count, so that a flood does not fill the log.
    if PROBLEM in request.environ:
        return response
    is_quiet = route.startswith(_QUIET_PREFIXES) or request.blueprint in ("covers", "pages", "brand")
    if not is_quiet or status >= 500:
        fields = {"method": request.method, "route": route, "status": status, "order_id": g.get("order_id")}
        log.info("response sent", **fields, duration_ms=round(duration_s * 1_000, 1))
    return response
