"""Forms that act once, and that keep what was typed after an error.

Every form carries a random token. A POST that ends in a redirect has succeeded, and uses the token up.

| what happens | outcome |
|---|---|
| The form is sent twice, even concurrently. | The second request waits, and is sent where the first one led. |
| Two buttons of a list are pressed. | With `once_for_each`, each button has a token of its own, so both act. |
| The shop refuses the input. | The page shows the error and the typed values. The token stays valid. |
| The shop needs a confirmation. | A page asks for it, and sends the form again with the field `confirm`. |
| The shop's response is lost, or this process dies. | The form keeps its token, which is also the idempotency key. |
"""

import contextlib
import hashlib
import re
import secrets
import sqlite3
import threading
from collections.abc import Callable
from typing import Any, Final, TypeVar
from urllib.parse import unquote, urlsplit
from weakref import WeakValueDictionary

from flask import abort, current_app, flash, g, redirect, request
from werkzeug import Response

from bookstore.back_office.context import office, record
from bookstore.operation.confirmation import UnconfirmedError
from bookstore.shop import owner_money
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError, ShopError, UnavailableError

UNAVAILABLE: Final = "A part of the shop is not responding."
_UNCERTAIN: Final = f"{UNAVAILABLE} Your change may not have been saved. Try again: it will not be made twice."
_STATUSES: Final = {InvalidInputError: 422, NotFoundError: 404, RefusedError: 409}
_DUPLICATE_WAIT_S: Final = 60.0
_View = TypeVar("_View", bound=Callable[..., Any])
_locks: WeakValueDictionary[str, threading.Semaphore] = WeakValueDictionary()
_locks_guard = threading.Lock()


def form_token() -> str:
    """Returns the token of the posted form: 32 hexadecimal digits. Pass it to the shop as the idempotency key."""
    token = request.form.get("form_token", "")
    if not re.fullmatch(r"[0-9a-f]{32}", token):
        abort(400)
    names = getattr(current_app.view_functions.get(request.endpoint or ""), "buttons", ())
    pressed = [f"{name}={request.form[name]}" for name in names if name in request.form]
    return hashlib.sha256(" ".join([token, *pressed]).encode()).hexdigest()[:32] if pressed else token


def once_for_each(*buttons: str) -> Callable[[_View], _View]:
    """Makes each value of the buttons with these names a request of its own. Put it below the route's decorator."""
    return _marked("buttons", buttons)


def upload_limit(bytes_max: int) -> Callable[[_View], _View]:
    """Lets a view accept a larger request than other forms. Put it below the route's decorator."""
    return _marked("bytes_max", bytes_max)


def _marked(name: str, value: object) -> Callable[[_View], _View]:
    def mark(view: _View) -> _View:
        setattr(view, name, value)
        return view

    return mark


def done(message: str, location: str, *, link: str = "") -> Response:
    """Ends a successful POST: records `message` in the activity log, and shows it on the page at `location`."""
    record(message, link)
    flash(message)
    return redirect(location, 303)


def show_error(error: ShopError | str, field: str = "") -> None:
    """Makes the page that is rendered next show the error: at the top, and beside `field` or `error.argument`.

    Raises an UnconfirmedError again, because it has a page of its own.
    """
    if isinstance(error, UnconfirmedError):
        raise error
    if isinstance(error, str):
        error = InvalidInputError(error)
    g.setdefault("errors", []).append((field or error.argument, error_text(error)))
    g.error_status = status_of(error)


def error_text(error: ShopError) -> str:
    """Returns the error as a sentence for the owner."""
    if isinstance(error, UnavailableError) and error.code:
        # The message comes from a service, and describes nodes and leaders.
        return _UNCERTAIN if request.method == "POST" else UNAVAILABLE
    # The library's own messages can quote what was typed, which must stay as it is.
    text = owner_money.with_amounts(str(error)) if error.code else str(error)
    return text[:1].upper() + text[1:] + ("" if text.endswith((".", "?", "!")) else ".")


def status_of(error: ShopError) -> int:
    return next((_STATUSES[kind] for kind in type(error).__mro__ if kind in _STATUSES), 503)


def text(name: str) -> str:
    """Returns a posted field, without surrounding space and with Unix line ends."""
    return request.form.get(name, "").replace("\r\n", "\n").strip()


def whole_number(name: str, minimum: int = 0, maximum: int = 1_000_000) -> int:
    """Returns a posted number. Raises InvalidInputError for the field."""
    if not re.fullmatch(r"[+-]?[0-9]{1,18}", text(name)) or not minimum <= int(text(name)) <= maximum:
        raise InvalidInputError(f"enter a whole number from {minimum:,} to {maximum:,}", argument=name)
    return int(text(name))


def open_form(action: str) -> str:
    """Starts a form in a template, and returns its token. The form that was just posted keeps its token."""
    g.in_posted_form = request.method == "POST" and unquote(urlsplit(action).path) in ("", request.path)
    keeps_token = g.in_posted_form and not g.get("renews_token")
    return (keeps_token and request.form.get("form_token")) or secrets.token_hex(16)


def renew_token() -> None:
    """Makes the next attempt a new request: the posted token is neither kept nor used up."""
    g.renews_token = True
    g.pop("form_key", None)


def is_from_own_page() -> bool:
    """Returns whether the browser vouches that a page of the back office sent this request. No page can forge that."""
    return request.headers.get("Sec-Fetch-Site") == "same-origin"


def close_form() -> str:
    g.in_posted_form = False
    return ""


def typed(name: str, default: object = "") -> object:
    """Returns what was typed into a field of the form that is being rendered, or else `default`."""
    return request.form.get(name, default) if g.get("in_posted_form") else default


def is_ticked(name: str, value: str, default: bool) -> bool:
    return value in request.form.getlist(name) if g.get("in_posted_form") else default


def field_error(name: str) -> str:
    return " ".join(text for field, text in g.get("errors", ()) if field == name) if g.get("in_posted_form") else ""


def skip_if_sent() -> Response | None:
    """Runs before a POST. Holds the form's lock until `release`, so that a duplicate waits for the outcome."""
    key = f"{form_token()} {request.path}"
    with _locks_guard:
        lock = _locks.setdefault(key, threading.Semaphore())
    if not lock.acquire(timeout=_DUPLICATE_WAIT_S):
        raise UnavailableError("this form is still being processed: try again in a moment")
    g.form_lock = lock
    if location := office().store.form_location(key):
        flash("This form had already been sent, so it was not processed again.", "notice")
        return redirect(location, 303)
    g.form_key = key
    return None


def finish(response: Response) -> Response:
    if response.status_code == 200:
        response.status_code = g.get("error_status", 200)
    if "form_key" in g and response.status_code in (302, 303):
        # The text of a search can be a customer's email address, which must not reach the disk.
        location = re.sub(r"(?<=[?&])q=[^&#]*&?", "", response.headers["Location"])
        # If the disk is full, the idempotency key still protects the change, which has been made.
        with contextlib.suppress(sqlite3.Error):
            office().store.remember_form(g.form_key, location)
    return response


def release(_: BaseException | None) -> None:
    if lock := g.pop("form_lock", None):
        lock.release()
