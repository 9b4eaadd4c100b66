"""Runs a row through the interface that users call, and checks that it has succeeded."""

import resource
import shlex
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import httpx2

from benchmarks.features.rows import PREVIOUS, Command, Form, Request, Rest, Row, SlowStep, Up
from benchmarks.features.samples import Samples
from benchmarks.features.shop import TIMEOUT_S, FilledShop
from bookstore.shop.errors import ShopError
from tests.support.html_page import HtmlPage

PASSWORD: Final = "the benchmark's password"
SET_PASSWORD: Final = Form(
    "/office/password/{password_token}",
    fields={"password": PASSWORD, "repeated": PASSWORD},
    slow_step=SlowStep.PASSWORD_HASH,
)
LOG_IN: Final = Form("/office/login", fields={"password": PASSWORD}, slow_step=SlowStep.PASSWORD_HASH)
# A page that says one of these has left out a part, or has not done what its form asked.
_EXCUSES: Final = ("is not responding", "had already been sent", "no changes to save", "no longer available")
_QUOTED_LENGTH: Final = 400

Timer = Callable[[], AbstractContextManager[object]]


class FailedError(Exception):
    """A command or a request has not done its job."""


# What a row can raise because of the shop. Making a sample raises the last three.
ERRORS: Final = (
    FailedError,
    httpx2.HTTPError,
    subprocess.SubprocessError,
    TimeoutError,
    ShopError,
    RuntimeError,
    AssertionError,
)


def run(shop: FilledShop, row: Row, timer: Timer = nullcontext) -> None:
    """Runs one round of the row, with only its call inside `timer`. Raises FailedError."""
    samples = Samples(shop)
    if row.target.startswith("/office") and _get(shop, LOG_IN.target).status_code == 200:
        _step(shop, LOG_IN, samples, nullcontext)
    _step(shop, row, samples, timer)


def set_password(shop: FilledShop) -> None:
    _step(shop, SET_PASSWORD, Samples(shop), nullcontext)


def children_cpu_ms() -> float:
    """Returns the CPU time of this process's children that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1_000 * (used.ru_utime + used.ru_stime)


def _step(shop: FilledShop, row: Row, samples: Samples, timer: Timer) -> None:
    for step in row.before:
        _step(shop, step, samples, nullcontext)
    if isinstance(row, Up):
        shop.stop()
        with timer():
            shop.start()
        return
    if isinstance(row, Command):
        output = _command(shop, row, samples, timer)
    else:
        assert isinstance(row, Request)
        output = _request(shop, row, samples, timer)
    if (wanted := row.shows.format_map(samples)) not in output:
        raise FailedError(f"{row.label} does not show “{wanted}”: {output[:_QUOTED_LENGTH]}")


def _command(shop: FilledShop, row: Command, samples: Samples, timer: Timer) -> str:
    words = [word.format_map(samples) for word in shlex.split(row.target)]
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(shop.data_directory), *words]
    typed = row.typed.format_map(samples)
    with timer():
        done = subprocess.run(command, input=typed, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode:
        raise FailedError(f"{row.label} exited with {done.returncode}: {(done.stdout + done.stderr)[-_QUOTED_LENGTH:]}")
    return done.stdout + done.stderr


def _request(shop: FilledShop, row: Request, samples: Samples, timer: Timer) -> str:
    path = row.target.format_map(samples)
    url = shop.rest_url + path if isinstance(row, Rest) else _url(shop, path)
    request = shop.http.build_request(row.method, url, **_content(shop, row, path, samples))
    with timer():
        response = shop.http.send(request)
        # The counter's payment passes its form on to the sale.
        while response.status_code == 307 != row.status and response.next_request:
            response = shop.http.send(response.next_request)
    _require_status(row, response, row.status)
    if response.status_code == 303:
        response = _get(shop, response.headers["Location"], follow_redirects=True)
        _require_status(row, response, 200)
    text = _text(response)
    if response.url.path == LOG_IN.target and row.target not in (LOG_IN.target, "/office/logout"):
        raise FailedError(f"{row.label} led to the login")
    if excuse := next((excuse for excuse in _EXCUSES if excuse in text), None):
        raise FailedError(f"{row.label} says “{excuse}”")
    samples.previous, samples.previous_html = response.url.path, response.text if _is_html(response) else ""
    return text


def _content(shop: FilledShop, row: Request, path: str, samples: Samples) -> dict[str, Any]:
    if isinstance(row, Rest):
        return {"json": samples[row.body] if row.body else None, "headers": _filled(row.headers, samples)}
    if not isinstance(row, Form):
        return {}
    if row.on == PREVIOUS:
        page = HtmlPage(samples.previous_html, samples.previous)
    else:
        response = _get(shop, row.on.format_map(samples) or path, follow_redirects=True)
        _require_status(row, response, 200)
        page = HtmlPage(response.text, response.url.path)
    action = row.form_of.format_map(samples) or path
    shown = next((form for form in page.forms if form.method == "post" and _is_same_page(form.action, action)), None)
    if shown is None:
        raise FailedError(f"{page.path} has no form for {row.label}: {page.text[:_QUOTED_LENGTH]}")
    files = {name: (Path(file).name, Path(file).read_bytes()) for name, file in _filled(row.files, samples).items()}
    buttons = [button for button in shown.buttons.values() if button.get("name") == row.press]
    pressed = {row.press: buttons[0].get("value", "")} if buttons else {}
    return {"data": shown.fields | pressed | _filled(row.fields, samples), "files": files or None}


def _filled(texts: Mapping[str, str], samples: Samples) -> dict[str, str]:
    return {name: text.format_map(samples) for name, text in texts.items()}


def _is_same_page(first: str, second: str) -> bool:
    return urlsplit(first).path.removesuffix("/") == urlsplit(second).path.removesuffix("/")


def _url(shop: FilledShop, path: str) -> str:
    return (shop.office_url if path.startswith("/office") else shop.page_url) + path


def _get(shop: FilledShop, path: str, *, follow_redirects: bool = False) -> httpx2.Response:
    return shop.http.get(_url(shop, path), follow_redirects=follow_redirects)


def _require_status(row: Request, response: httpx2.Response, status: int) -> None:
    if response.status_code != status:
        quoted = _text(response)[:_QUOTED_LENGTH]
        raise FailedError(f"{row.label} got {response.status_code} from {response.url.path}: {quoted}")


def _is_html(response: httpx2.Response) -> bool:
    return response.headers.get("Content-Type", "").startswith("text/html")


def _text(response: httpx2.Response) -> str:
    """Returns what a person reads on a page, without its menu, or else the whole body."""
    if not _is_html(response):
        return response.text
    return HtmlPage(response.text[max(0, response.text.find("<main")) :], response.url.path).text
