"""Builds the Flask application, and guards every route: host, size, login, CSRF token, form token."""

import importlib
import pkgutil
import tempfile
from typing import IO, Any, Final
from urllib.parse import urlsplit

from flask import Blueprint, Flask, Request, abort, current_app, g, redirect, request
from flask.typing import ResponseReturnValue
from flask_login import current_user
from flask_wtf.csrf import CSRFProtect
from werkzeug import Response

from bookstore.back_office import activity, display, error_pages, forms, login, pages
from bookstore.back_office.config import LOGIN_BYTES_MAX, PREFIX, BackOfficeConfig
from bookstore.back_office.context import Office, config
from bookstore.back_office.database_store import DatabaseStore
from bookstore.back_office.store import SESSION_LIFETIME_S, Store
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from utils.api.web_page import HOST, security_headers

FORM_BYTES_MAX: Final = 4_000_000
_FORM_FIELDS_MAX: Final = 10_000
_LOOPBACK: Final = ("localhost", "127.0.0.1", "[::1]")
_HEADERS: Final = security_headers(form_action="'self'")


class _Request(Request):
    def _get_file_stream(self, *_: Any, **__: Any) -> IO[bytes]:
        # A container's /tmp is smaller than a large book list. The file has no name, so a crash leaves nothing behind.
        return tempfile.TemporaryFile(dir=config().directory)


def connect(config: BackOfficeConfig) -> Shop:
    return Shop(
        database_nodes=config.db_nodes,
        queue_nodes=config.order_queue,
        suggestions_node=config.suggestions,
        payment_node=config.payment_service,
        customers=CustomerData(config.order_id_key, config.delivery_key),
    )


def create_app(config: BackOfficeConfig, shop: Shop, store: Store | DatabaseStore) -> Flask:
    app = Flask(__name__, static_url_path=f"{PREFIX}/static")
    app.request_class = _Request
    app.url_map.strict_slashes = False
    app.extensions["back_office"] = Office(config, shop, store)
    app.config.update(
        SECRET_KEY=store.cookie_key(),
        # Browsers share cookies between the ports of a host, so each shop on one machine needs its own name.
        SESSION_COOKIE_NAME=f"back_office_{urlsplit(config.origin).port or 'session'}",
        SESSION_COOKIE_PATH=PREFIX,
        SESSION_COOKIE_SAMESITE="Lax",
        SESSION_COOKIE_SECURE=config.origin.startswith("https:"),
        SESSION_REFRESH_EACH_REQUEST=False,
        PERMANENT_SESSION_LIFETIME=SESSION_LIFETIME_S,
        MAX_FORM_MEMORY_SIZE=FORM_BYTES_MAX,
        MAX_FORM_PARTS=_FORM_FIELDS_MAX,
        # `_guard` checks the token, after the login. It lasts as long as its session, and no page sends a referrer.
        WTF_CSRF_CHECK_DEFAULT=False,
        WTF_CSRF_TIME_LIMIT=None,
        WTF_CSRF_SSL_STRICT=False,
    )
    CSRFProtect(app)
    for part in (login, display, error_pages):
        part.install(app)
    for blueprint in (activity.blueprint, *_page_blueprints()):
        app.register_blueprint(blueprint, url_prefix=PREFIX + (blueprint.url_prefix or ""))
    app.add_url_rule("/", "root", lambda: redirect(f"{PREFIX}/"))
    app.before_request(_guard)
    app.after_request(forms.finish)
    app.after_request(_add_headers)
    app.teardown_request(forms.release)
    return app


def _page_blueprints() -> list[Blueprint]:
    found = pkgutil.iter_modules(pages.__path__, f"{pages.__name__}.")
    modules = [importlib.import_module(module.name) for module in found]
    return list(dict.fromkeys(module.blueprint for module in modules if hasattr(module, "blueprint")))


def _guard() -> ResponseReturnValue | None:
    """Every route needs a login unless it is named here, so a new page cannot forget it."""
    if not _is_our_host(request.headers.get("Host", "")):
        # Otherwise a website could reach the back office through a name of its own (DNS rebinding).
        message = "The back office is not served under this host name. Its address is set by BACK_OFFICE_URL.\n"
        return message, 400, {"Content-Type": "text/plain"}
    if request.endpoint in ("static", "root") or not f"{request.path}/".startswith(f"{PREFIX}/"):
        return None
    is_public = request.blueprint == "login"
    if not is_public and not current_user.is_authenticated:
        return login.to_login()
    g.has_menu = not is_public
    if request.method in ("GET", "HEAD", "OPTIONS") or request.endpoint is None:
        return None
    if request.content_length is None:
        # Without a length, a form that was cut short would look complete.
        abort(411)
    view = current_app.view_functions[request.endpoint]
    request.max_content_length = LOGIN_BYTES_MAX if is_public else getattr(view, "bytes_max", FORM_BYTES_MAX)
    current_app.extensions["csrf"].protect()
    return None if is_public else forms.skip_if_sent()


def _is_our_host(header: str) -> bool:
    host, ours = HOST.fullmatch(header.lower()), HOST.fullmatch(urlsplit(config().origin).netloc)
    return host is not None and ours is not None and host[1] in (*_LOOPBACK, ours[1])


def _add_headers(response: Response) -> Response:
    # Pages show customers' addresses, which must not stay in the browser's cache.
    for name, value in {**_HEADERS, "Cache-Control": "no-store", "X-Robots-Tag": "noindex"}.items():
        response.headers.setdefault(name, value)
    return response
