"""The back office on an in-process queue and database, with a client that fills in forms as a browser does."""

import contextlib
import secrets
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from html.parser import HTMLParser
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
from tests.support.speed import PATIENCE
from tests.support.waiting import TIMEOUT_S


@dataclass
class Form:
    action: str
    method: str
    fields: dict[str, list[str]] = field(default_factory=dict)
    # Maps the text of each button to its attributes.
    buttons: dict[str, dict[str, str]] = field(default_factory=dict)


class Page(HTMLParser):
    """A response. `text` is what a person reads, with single spaces, and `html` is the source."""

    def __init__(self, response: TestResponse) -> None:
        super().__init__()
        self.response, self.status, self.path = response, response.status_code, response.request.path
        self.html = response.get_data().decode(errors="replace")
        response.close()
        self.forms: list[Form] = []
        self._form = Form("", "")
        self._words: list[str] = []
        self._opened: dict[str, tuple[dict[str, str], int]] = {}
        if response.mimetype == "text/html":
            self.feed(self.html)
        self.text = " ".join("".join(self._words).split())

    def form(self, button: str) -> Form:
        found = [form for form in self.forms if button in form.buttons]
        assert found, f"no button {button!r} among {[list(form.buttons) for form in self.forms]}: {self.text}"
        return found[0]

    def value(self, name: str) -> str:
        """Returns the value of the first field with this name."""
        return next(form.fields[name][0] for form in self.forms if name in form.fields)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        self._words.append("" if tag in ("a", "strong", "em", "code", "span") else " ")
        self._opened[tag] = (given, len(self._words))
        if tag == "form":
            self._form = Form(given.get("action") or self.path, given.get("method", "get"))
            self.forms.append(self._form)
        elif tag == "input" and "name" in given and given.get("type") != "file":
            if given.get("type") not in ("checkbox", "radio") or "checked" in given:
                self._form.fields.setdefault(given["name"], []).append(given.get("value", ""))
        elif tag == "option" and "select" in self._opened:
            name = self._opened["select"][0].get("name", "")
            if "selected" in given or name not in self._form.fields:
                self._form.fields[name] = [given.get("value", "")]

    def handle_endtag(self, tag: str) -> None:
        given, start = self._opened.pop(tag, ({}, 0))
        if tag == "button":
            self._form.buttons.setdefault(" ".join("".join(self._words[start:]).split()), given)
        elif tag == "textarea":
            self._form.fields[given["name"]] = ["".join(self._words[start:]).removeprefix("\n")]
        elif tag == "form":
            self._form = Form("", "")

    def handle_data(self, data: str) -> None:
        self._words.append(data)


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
        mock.patch.object(connection, "DatabaseClient", database.client),
        mock.patch.object(connection, "ClusterChannel", return_value=queue),
        # The addresses are placeholders, so Today must not probe them.
        mock.patch.object(faults, "_nodes", return_value=health.Nodes()),
        mock.patch.object(today, "_WAIT_S", TIMEOUT_S * PATIENCE),
        mock.patch.object(orders_page, "_COUNT_WAIT_S", TIMEOUT_S * PATIENCE),
        connect(config) as shop,
    ):
        yield LocalOffice(config, shop, database, queue)
