"""Walks every route of the back office, so a new page is covered without a new test."""

import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.back_office.local_office import LocalOffice, Page, local_office

PUBLIC = {"root", "static", "login.index", "login.log_in", "login.password", "login.set_password", "login.log_out"}
SAFE = {"GET", "HEAD", "OPTIONS"}


def routes(office: LocalOffice, value: object = 1) -> Iterator[tuple[str, str, str]]:
    """Yields the endpoint, method and path of every route, with `value` for each variable in the path."""
    urls = office.app.url_map.bind("localhost")
    for rule in office.app.url_map.iter_rules():
        # A converter that accepts only numbers or certain words gets one of those.
        values = {
            name: 1 if hasattr(converter, "num_convert") else min(getattr(converter, "items", [value]))
            for name, converter in rule._converters.items()
        }
        for method in sorted(rule.methods or ()):
            yield rule.endpoint, method, urls.build(rule.endpoint, values, method)


def watch_views(office: LocalOffice) -> list[str]:
    """Replaces every view. Returns the list to which a view adds its endpoint when it is reached."""
    reached: list[str] = []
    for endpoint in office.app.view_functions:
        office.app.view_functions[endpoint] = lambda name=endpoint, **_: reached.append(name) or ""
    return reached


def send(office: LocalOffice, method: str, path: str, **options: Any) -> Page:
    return Page(office.client.open(path, method=method, **options))


def test_no_page_is_reached_without_a_login_even_with_a_csrf_token(tmp_path: Path) -> None:
    with local_office(tmp_path) as office:
        token = office.get(f"/office/password/{office.store.new_link()}").value("csrf_token")
        reached = watch_views(office)
        for endpoint, method, path in routes(office):
            page = send(office, method, path, data={"csrf_token": token, "form_token": secrets.token_hex(16)})
            if endpoint not in PUBLIC:
                assert (page.status, page.response.location.partition("?")[0]) == (303, "/office/login"), path
        assert set(reached) == PUBLIC


def test_no_form_is_processed_without_the_csrf_token_of_its_session(office: LocalOffice) -> None:
    own = office.get("/office/activity").value("csrf_token")
    link = f"/office/password/{office.store.new_link()}"
    strangers = Page(office.app.test_client().get(link)).value("csrf_token")
    reached = watch_views(office)
    changing = [route for route in routes(office) if route[1] not in SAFE]
    for token in ("", "wrong", strangers):
        for _, method, path in changing:
            page = send(office, method, path, data={"csrf_token": token, "form_token": secrets.token_hex(16)})
            assert (page.status, "This form has expired" in page.text) == (400, True), path
    assert reached == []
    for _, method, path in changing:
        send(office, method, path, data={"csrf_token": own, "form_token": secrets.token_hex(16)})
    assert reached == [endpoint for endpoint, _, _ in changing]


def test_opening_a_page_changes_nothing_and_never_crashes(office: LocalOffice) -> None:
    office.database.seed("Emma")
    number = office.queue.paid_order("prepayment")

    def state() -> object:
        return office.database.machine.snapshot(), office.queue.record(number), office.activity()

    before = state()
    for value in (number, "Emma", "<b>unknown</b>"):
        for _, method, path in routes(office, value):
            if method == "GET":
                page = office.get(path)
                assert page.status != 500, path
                assert "<b>unknown" not in page.html, path
    assert state() == before


def test_no_page_is_served_under_a_foreign_host_name(office: LocalOffice) -> None:
    reached = watch_views(office)
    for _, method, path in routes(office):
        assert send(office, method, path, headers={"Host": "localhost.example.org"}).status == 400
    assert reached == []


@pytest.mark.parametrize(
    ("host", "status"),
    [("books.example.org", 200), ("BOOKS.example.org:443", 200), ("[::1]:8083", 200), ("example.org", 400), ("", 400)],
)
def test_the_public_address_and_loopback_are_served(tmp_path: Path, host: str, status: int) -> None:
    with local_office(tmp_path, url="https://books.example.org") as office:
        assert send(office, "GET", "/office/login", environ_overrides={"HTTP_HOST": host}).status == status


def test_pages_are_not_cached_or_framed_and_run_no_inline_script(office: LocalOffice) -> None:
    headers = office.get("/office/activity").response.headers
    assert headers["Cache-Control"] == "no-store"
    policy = headers["Content-Security-Policy"].split("; ")
    assert {"script-src 'self'", "form-action 'self'", "frame-ancestors 'none'"} <= set(policy)
