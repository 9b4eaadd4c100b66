"""Logging in and out, and setting the password with a one-time link. There is no default password."""

import ipaddress
import math
import re
import threading
import time
import unicodedata
from dataclasses import dataclass
from typing import Final

from argon2 import PasswordHasher
from argon2.exceptions import VerificationError
from flask import Blueprint, Flask, current_app, flash, g, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue
from flask_login import LoginManager, UserMixin, current_user, login_user
from limits import RateLimitItemPerMinute
from limits.storage import MemoryStorage
from limits.strategies import MovingWindowRateLimiter
from werkzeug import Response

from bookstore.back_office import forms
from bookstore.back_office.config import PREFIX
from bookstore.back_office.context import office, record
from bookstore.back_office.display import count
from utils.observe.logging import get_logger

log = get_logger()
blueprint = Blueprint("login", __name__)

PASSWORD_LENGTH_MIN: Final = 12
NAME_LENGTH_MAX: Final = 40
# The limit is per client address. A limit for all clients together would let a stranger lock the owner out.
ATTEMPTS: Final = RateLimitItemPerMinute(5, 5)
_hasher = PasswordHasher()
# A hash needs 64 MB, so only one is computed at a time.
_hashing = threading.Lock()


@dataclass
class SignedInUser(UserMixin):  # type: ignore[misc]
    """`id` is the token of the session, so a cookie is worthless once the store has ended that session."""

    id: str
    name: str


def install(app: Flask) -> None:
    manager = LoginManager(app, add_context_processor=False)
    manager.session_protection = None
    manager.user_loader(
        lambda token: SignedInUser(token, name) if (name := office().store.session_name(token)) else None
    )
    app.extensions["login_attempts"] = MovingWindowRateLimiter(MemoryStorage())
    app.register_blueprint(blueprint, url_prefix=PREFIX)


def to_login() -> ResponseReturnValue:
    if request.method == "POST":
        # Without a login the form is not even read. Unlike a redirect, a page lets the browser keep it for a reload.
        if forms.is_from_own_page():
            return render_template("session_ended.html"), 403
        return redirect(url_for("login.index", unsaved=1), 303)
    # A query can hold a customer's email address, so only the path is passed on.
    wanted = request.path if request.method == "GET" and request.path != f"{PREFIX}/" else None
    return redirect(url_for("login.index", next=wanted), 303)


@blueprint.get("/login")
def index() -> ResponseReturnValue:
    return redirect(_next_page(), 303) if current_user.is_authenticated else _login_page()


@blueprint.post("/login")
def log_in() -> ResponseReturnValue:
    # This comes first, so that an attempt is not counted if the password cannot be read.
    stored = office().store.password_hash()
    attempts, client = current_app.extensions["login_attempts"], _client_network()
    # The attempt is counted before the password is checked, so that concurrent guesses cannot exceed the limit.
    if not attempts.hit(ATTEMPTS, client):
        wait_s = max(1, math.ceil(attempts.get_window_stats(ATTEMPTS, client).reset_time - time.time()))
        forms.show_error(f"there were too many failed attempts: try again in {count(math.ceil(wait_s / 60), 'minute')}")
        return _login_page(), 429, {"Retry-After": str(wait_s)}
    with _hashing:
        try:
            is_right = bool(stored) and _hasher.verify(stored, _password())
        except VerificationError:
            is_right = False
        # The session starts under the lock and names the hash, so that a concurrent reset of the password ends it too.
        if is_right:
            _start_session(stored)
    if not is_right:
        log.warning("a login failed")
        forms.show_error("the password is incorrect", "password")
        return _login_page()
    record("Logged in.")
    return redirect(_next_page(), 303)


@blueprint.get("/password/<token>")
def password(token: str) -> ResponseReturnValue:
    """Only shows the form, because mail and chat programs open links to make previews."""
    if not office().store.is_link(token):
        return render_template("password.html", is_valid=False), 410
    return render_template("password.html", is_valid=True, length_min=PASSWORD_LENGTH_MIN)


@blueprint.post("/password/<token>")
def set_password(token: str) -> ResponseReturnValue:
    if len(_password()) < PASSWORD_LENGTH_MIN:
        forms.show_error(f"the password must have at least {PASSWORD_LENGTH_MIN} characters", "password")
    elif _password() != _password("repeated"):
        forms.show_error("the two passwords differ", "repeated")
    if "errors" in g or not office().store.is_link(token):
        return password(token)
    with _hashing:
        if not office().store.set_password(token, password_hash := _hasher.hash(_password())):
            return password(token)
        _start_session(password_hash)
    record("Changed the password.")
    flash("Your password is saved, and you are logged in.")
    return redirect(f"{PREFIX}/", 303)


@blueprint.post("/logout")
def log_out() -> Response:
    if current_user.is_authenticated:
        office().store.end_session(current_user.id)
        record("Logged out.")
    session.clear()
    flash("You are logged out.")
    return redirect(url_for("login.index"), 303)


def _login_page() -> str:
    return render_template("login.html", has_password=bool(office().store.password_hash()))


def _password(field: str = "password") -> str:
    # Keyboards encode the same accented letter in different ways.
    return unicodedata.normalize("NFKC", request.form.get(field, ""))


def _start_session(password_hash: str) -> None:
    current_app.extensions["login_attempts"].clear(ATTEMPTS, _client_network())
    name = "".join(filter(str.isprintable, forms.text("name")))[:NAME_LENGTH_MAX].strip() or "Owner"
    # This also discards the CSRF token, which someone else may have known before the login.
    session.clear()
    session.permanent = True
    login_user(SignedInUser(office().store.start_session(name, password_hash), name))


def _next_page() -> str:
    wanted = request.args.get("next", "")
    return wanted if re.fullmatch(rf"{PREFIX}(/[\w-]+)+/?", wanted) else f"{PREFIX}/"


def _client_network() -> str:
    """Returns the client's address, or its /64 network for IPv6, because one client has all of those addresses."""
    address = request.remote_addr or ""
    return str(ipaddress.ip_network((address, 64), strict=False)) if ":" in address else address
