"""The back office on an in-process queue and database, with a client that fills in forms as a browser does."""

import contextlib
import secrets
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

from flask.testing import FlaskClient
from werkzeug.serving import make_server
from werkzeug.test import TestResponse

from bookstore.back_office import faults
from bookstore.back_office.app import connect, create_app
from bookstore.back_office.config import BackOfficeConfig
from bookstore.back_office.database_store import DatabaseStore
from bookstore.back_office.pages import orders as orders_page, today
from bookstore.back_office.store import Store
from bookstore.shop import connection
from bookstore.shop.checks import health
from tests.support.bookstore.local_database import LocalDatabase
from tests.support.bookstore.local_queue import KEY, LocalQueue
from tests.support.html_page import HtmlPage
from tests.support.speed import PATIENCE
from tests.support.waiting import TIMEOUT_S


class Page(HtmlPage):
    """A response. `html` is its source."""

    def __init__(self, response: TestResponse) -> None:
        self.response, self.status = response, response.status_code
        self.html = response.get_data().decode(errors="replace")
        response.close()
        super().__init__(self.html if response.mimetype == "text/html" else "", response.request.path)


class _Client(FlaskClient):
    def resolve_redirect(self, response: TestResponse, buffered: bool = False) -> TestResponse:
        """A browser sends the form again after a 307. Werkzeug would send only what the view has left unread."""
        if response.status_code == 307:
            response.request.input_stream.seek(0)
        return super().resolve_redirect(response, buffered)


class LocalOffice:
    """Every request follows redirects. Paths start with /office."""

    def __init__(self, config: BackOfficeConfig, shop: connection.Shop, database: LocalDatabase, queue: LocalQueue):
        self.config, self.shop, self.database, self.queue = config, shop, database, queue
        self.now_s: float | None = None
        self.store: Store | DatabaseStore = (
            DatabaseStore(shop, config.order_id_key, self._clock)
            if config.state == "database"
            else Store(config.directory, self._clock)
        )
        self.app = create_app(config, shop, self.store)
        self.app.test_client_class = _Client
        self.client = self.app.test_client()

    def _clock(self) -> float:
        return self.now_s or time.time()

    def log_in(self) -> None:
        """Starts a session without the cost of a password hash."""
        with self.client.session_transaction("/office/") as session:
            session["_user_id"] = self.store.start_session("Owner")

    def get(self, path: str, **query: Any) -> Page:
        return Page(self.client.get(path, query_string=query or None, follow_redirects=True))

    def submit(self, page: Page, button: str, /, **typed: Any) -> Page:
        """Sends the form that has this button. A value of None unticks a box, and a file is (stream, name)."""
        form = page.form(button)
        pressed = form.buttons[button]
        fields = form.fields | ({pressed["name"]: pressed.get("value", "")} if "name" in pressed else {}) | typed
        fields = {name: value for name, value in fields.items() if value is not None}
        action = pressed.get("formaction", form.action)
        if form.method == "get":
            return self.get(action, **fields)
        return Page(self.client.post(action, data=fields, follow_redirects=True))

    def post(self, path: str, /, **fields: Any) -> Page:
        """Sends fields with a valid CSRF token and a new form token."""
        tokens = {"csrf_token": self.get("/office/missing").value("csrf_token"), "form_token": secrets.token_hex(16)}
        return Page(self.client.post(path, data=tokens | fields, follow_redirects=True))

    def activity(self) -> list[str]:
        """Returns the activity log, oldest first."""
        return [entry.what for entry in reversed(self.store.activity(1_000))]

    @contextlib.contextmanager
    def in_browser(self, browser: Any, width: int = 1280, **options: Any) -> Iterator[Any]:
        """Serves the back office, and yields a logged-in Playwright page: `page.goto("/office/")`."""
        server = make_server("127.0.0.1", 0, self.app, threaded=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        origin, name = f"http://127.0.0.1:{server.port}", self.app.config["SESSION_COOKIE_NAME"]
        context = browser.new_context(base_url=origin, viewport={"width": width, "height": 800}, **options)
        if cookie := self.client.get_cookie(name, path="/office"):
            context.add_cookies([{"name": name, "value": cookie.value, "domain": "127.0.0.1", "path": "/office"}])
        try:
            yield context.new_page()
        finally:
            context.close()
            server.shutdown()
            server.server_close()


@contextlib.contextmanager
def local_office(folder: Path, **settings: Any) -> Iterator[LocalOffice]:
    """Yields a back office in which nobody is logged in. `settings` are fields of BackOfficeConfig."""
    database, queue, nodes = LocalDatabase(), LocalQueue(folder), ("127.0.0.1:1",)
    config = BackOfficeConfig(data_dir=str(folder), order_id_key=KEY, db_nodes=nodes, order_queue=nodes, **settings)
    with (
        mock.patch("bookstore.connection.DatabaseClient", database.client),
        mock.patch("bookstore.connection.ClusterChannel", return_value=queue),
        # The addresses are placeholders, so Today must not probe them.
        mock.patch.object(faults, "_nodes", return_value=health.Nodes()),
        mock.patch.object(today, "_WAIT_S", TIMEOUT_S * PATIENCE),
        mock.patch.object(orders_page, "_COUNT_WAIT_S", TIMEOUT_S * PATIENCE),
        connect(config) as shop,
    ):
        yield LocalOffice(config, shop, database, queue)
