import argparse
import sqlite3
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from argon2 import PasswordHasher, profiles

from bookstore.back_office import command as cli, login
from bookstore.back_office.store import FILE_NAME, LINK_LIFETIME_S, SESSION_LIFETIME_S, Store
from bookstore.cli import hints
from tests.support.back_office.local_office import LocalOffice, Page, local_office
from tests.support.wording import Containing
from tests.unit.back_office.logging_in import (
    ACTIVITY,
    PASSWORD,
    is_logged_in,
    log_in,
    new_browser,
    open_link,
    set_password,
)

with_a_file = pytest.mark.parametrize("office", ["file"], indirect=True)


@pytest.fixture(params=["file", "database"])
def office(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalOffice]:
    """A new back office, in which nobody is logged in."""
    monkeypatch.setattr(login, "_hasher", PasswordHasher.from_parameters(profiles.CHEAPEST))
    with local_office(tmp_path, state=request.param) as office:
        yield office


def test_there_is_no_default_password(office: LocalOffice) -> None:
    assert office.get("/").text == Containing("no password", "bookstore back-office link")
    token = open_link(office).value("csrf_token")
    assert office.client.post("/office/login", data={"csrf_token": token, "password": ""}).status_code == 422
    assert not is_logged_in(office)


def test_a_link_can_be_opened_often_but_sets_the_password_once(office: LocalOffice) -> None:
    path = open_link(office).path
    assert set_password(office, office.get(path)).text == Containing("password is saved", "logged in")
    assert is_logged_in(office)
    assert "This link has expired" in office.post(path, password="x" * 12, repeated="x" * 12).text
    new_browser(office)
    assert log_in(office, name="Mia <b>").path == ACTIVITY
    assert "Logged in. Mia <b>, from 127.0.0.1" in office.get(ACTIVITY).text


def test_a_link_ends_after_an_hour_or_with_the_next_link(office: LocalOffice) -> None:
    first, second = open_link(office), open_link(office)
    assert set_password(office, first).status == 410
    office.now_s = time.time() + LINK_LIFETIME_S
    assert set_password(office, second).status == 410
    assert office.store.password_hash() == ""


def test_a_bad_new_password_does_not_use_up_the_link(office: LocalOffice) -> None:
    page = set_password(office, password="too short")
    assert "must have at least 12 characters" in page.text
    page = office.submit(page, "Set password", password=PASSWORD, repeated="a typing error")
    assert "The two passwords differ." in page.text
    assert PASSWORD not in page.html
    set_password(office, page)
    assert is_logged_in(office)


def test_a_reset_ends_the_old_password_and_every_session(office: LocalOffice) -> None:
    set_password(office)
    earlier = office.client
    new_browser(office)
    set_password(office, password="caf\N{LATIN SMALL LETTER E WITH ACUTE} and croissants")
    office.client = earlier
    assert "The password is incorrect." in log_in(office).text
    assert log_in(office, "cafe\N{COMBINING ACUTE ACCENT} and croissants").path == ACTIVITY


def test_a_copy_of_the_cookie_is_worthless_after_logging_out(office: LocalOffice) -> None:
    set_password(office)
    cookie = office.client.get_cookie(office.app.config["SESSION_COOKIE_NAME"], path="/office")
    assert cookie is not None
    assert "You are logged out." in office.submit(office.get(ACTIVITY), "Log out").text
    office.client.set_cookie(cookie.key, cookie.value, path="/office")
    assert not is_logged_in(office)


def test_a_login_that_overlaps_a_reset_gets_no_session(office: LocalOffice) -> None:
    set_password(office)
    checked = office.store.password_hash()
    office.store.set_password(office.store.new_link(), "another hash")
    assert office.store.session_name(office.store.start_session("Mia", checked)) == ""


def test_a_session_expires(office: LocalOffice) -> None:
    set_password(office)
    office.now_s = time.time() + SESSION_LIFETIME_S
    assert not is_logged_in(office)


@pytest.mark.parametrize(("first", "same"), [("192.0.2.1", "192.0.2.1"), ("2001:db8::1", "2001:db8::2")])
@with_a_file
def test_guessing_is_throttled_without_locking_the_owner_out(office: LocalOffice, first: str, same: str) -> None:
    set_password(office)
    new_browser(office, first)
    assert [log_in(office, "a guess").status for _ in range(6)] == [422] * 5 + [429]
    new_browser(office, same)
    assert "too many failed attempts: try again in" in log_in(office).text
    new_browser(office, "192.0.2.2")
    assert log_in(office).path == ACTIVITY
    # The owner may share an address with the stranger.
    new_browser(office, same)
    set_password(office)
    assert is_logged_in(office)


@pytest.mark.parametrize("wanted", ["https://example.org/office/", "//example.org", "/office/../books", "/office/\n"])
@with_a_file
def test_the_login_leads_only_to_the_back_office(office: LocalOffice, wanted: str) -> None:
    office.log_in()
    assert office.client.get("/office/login", query_string={"next": wanted}).location == "/office/"


@with_a_file
def test_the_file_is_private_and_holds_no_password_or_link(office: LocalOffice, tmp_path: Path) -> None:
    set_password(office)
    link, file = office.store.new_link(), tmp_path / FILE_NAME
    assert file.stat().st_mode & 0o777 == 0o600
    assert not [secret for secret in (PASSWORD, link) if secret.encode() in file.read_bytes()]


def test_the_cookie_of_an_https_shop_is_sent_only_over_https(tmp_path: Path) -> None:
    with local_office(tmp_path, url="https://books.example.org") as office:
        cookie = open_link(office).response.headers["Set-Cookie"]
    assert {"Secure", "HttpOnly", "Path=/office", "SameSite=Lax"} <= set(cookie.split("; "))


def run_link_command(monkeypatch: pytest.MonkeyPatch, folder: Path) -> None:
    """Runs the command as in the back office's container."""
    monkeypatch.setenv("DATA_DIR", str(folder))
    monkeypatch.setenv("BACK_OFFICE_URL", "https://books.example.org/")
    monkeypatch.setattr(hints, "DATA_DIRECTORY", folder / "no shop")
    parser = argparse.ArgumentParser()
    cli.add_parser(parser.add_subparsers())
    arguments = parser.parse_args(["back-office", "link"])
    arguments.run(hints.DATA_DIRECTORY.resolve(), arguments)


@with_a_file
def test_the_command_prints_a_link_that_works(
    office: LocalOffice, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    run_link_command(monkeypatch, tmp_path)
    set_password(office, office.get(capsys.readouterr().out.strip().removeprefix("https://books.example.org")))
    assert is_logged_in(office)


def test_the_command_explains_a_file_that_it_cannot_use(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Store(tmp_path)
    with closing(sqlite3.connect(tmp_path / FILE_NAME)) as database:
        database.execute("PRAGMA user_version = 2")
    with pytest.raises(SystemExit, match="A later version of the program wrote it"):
        run_link_command(monkeypatch, tmp_path)
    (tmp_path / FILE_NAME).write_text("damaged" * 100)
    with pytest.raises(SystemExit, match="If it is damaged, move it away"):
        run_link_command(monkeypatch, tmp_path)


@with_a_file
def test_an_expired_login_form_does_not_echo_the_password(office: LocalOffice) -> None:
    set_password(office)
    office.client.environ_base["HTTP_SEC_FETCH_SITE"] = "same-origin"
    page = Page(office.client.post("/office/login", data={"password": PASSWORD}))
    assert (page.status, PASSWORD in page.html) == (400, False)
