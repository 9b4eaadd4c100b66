"""BACK_OFFICE_STATE=database: several instances, and outages of the database. test_login.py has the login's rules."""

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from argon2 import PasswordHasher, profiles

from bookstore.back_office import database_store, login
from bookstore.back_office.database_store import DatabaseStore
from bookstore.back_office.rings import Ring
from bookstore.backup.restore import restored_database
from bookstore.shop.errors import UnavailableError
from tests.support.back_office.local_office import LocalOffice, local_office
from tests.support.bookstore.local_database import lose_response, run
from tests.unit.back_office.logging_in import is_logged_in, log_in, new_browser, open_link, set_password
from utils.db_client.keys import OFFICE_PREFIX
from utils.raft.errors import NotLeaderError


@pytest.fixture
def office(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalOffice]:
    """A back office in which the owner has just set the password."""
    monkeypatch.setattr(login, "_hasher", PasswordHasher.from_parameters(profiles.CHEAPEST))
    with local_office(tmp_path, state="database") as office:
        set_password(office)
        yield office


def another_instance(office: LocalOffice) -> LocalOffice:
    """Returns a new back office of the same shop. Its browser has a copy of the owner's cookie."""
    other = LocalOffice(office.config, office.shop, office.database, office.queue)
    cookie = office.client.get_cookie(office.app.config["SESSION_COOKIE_NAME"], path="/office")
    assert cookie is not None
    other.client.set_cookie(cookie.key, cookie.value, path="/office")
    return other


@contextlib.contextmanager
def outage(office: LocalOffice) -> Iterator[mock.Mock]:
    """Yields a mock that counts the calls to the database."""
    with mock.patch.object(office.database.consensus, "_require_leader") as calls:
        calls.side_effect = NotLeaderError(None, None)
        yield calls


def sync(office: LocalOffice) -> None:
    """Does what the server's thread does every few seconds."""
    assert isinstance(office.store, DatabaseStore)
    office.store.rings.sync()


def test_a_new_instance_has_the_password_the_session_and_the_activity(office: LocalOffice) -> None:
    other = another_instance(office)
    assert is_logged_in(other)
    new_browser(other)
    assert "Changed the password." in log_in(other).text


def test_a_logout_and_a_new_password_hold_on_every_instance(office: LocalOffice) -> None:
    other = another_instance(office)
    assert is_logged_in(other)
    office.submit(office.get("/office/activity/"), "Log out")
    assert not is_logged_in(other)
    log_in(other)
    set_password(office, password="a newer password")
    assert "The password is incorrect." in log_in(other).text


def test_a_link_that_two_instances_use_concurrently_works_once(office: LocalOffice) -> None:
    other, link = another_instance(office), office.store.new_link()
    other.store.is_link(link)
    transact = office.shop.run

    def overtake(call: Any, *arguments: Any, **options: Any) -> Any:
        if call == office.shop.database.transact:
            patch.stop()
            assert other.store.set_password(link, "first")
        return transact(call, *arguments, **options)

    (patch := mock.patch.object(office.shop, "run", overtake)).start()
    assert not office.store.set_password(link, "second")
    assert office.store.password_hash() == "first"


@pytest.mark.parametrize("is_remembered", [True, False])
def test_a_refund_form_that_is_sent_again_to_a_new_instance_refunds_once(
    office: LocalOffice, is_remembered: bool
) -> None:
    page = office.get(f"/office/orders/{(number := office.queue.paid_order())}/refund")
    page = office.submit(page, "Refund", extent="part", amount="3", reason="Torn.")
    with contextlib.nullcontext() if is_remembered else outage(office):
        assert "Refunded £3.00" in office.submit(page, "Yes, refund £3.00").text
    text = another_instance(office).submit(page, "Yes, refund £3.00").text
    assert ("This form had already been sent" if is_remembered else "nothing was done") in text
    assert office.queue.bill(number).refunded_cents == 300


def test_the_owner_logs_in_and_out_during_an_outage_and_the_database_learns_of_it(office: LocalOffice) -> None:
    first_browser = another_instance(office)
    with outage(office):
        office.submit(office.get("/office/activity/"), "Log out")
        assert "The password is incorrect." in log_in(office, "a guess").text
        assert "Logged out." in log_in(office).text
    sync(office)
    assert not is_logged_in(first_browser)
    assert is_logged_in(other := another_instance(office))
    assert other.activity() == ["Changed the password.", "Logged out.", "Logged in."]


def test_a_login_with_a_replaced_password_ends_with_the_outage(office: LocalOffice) -> None:
    set_password(another_instance(office), password="a newer password")
    new_browser(office)
    with outage(office):
        log_in(office)
    sync(office)
    assert not is_logged_in(office)


def test_the_password_is_not_set_during_an_outage(office: LocalOffice) -> None:
    page = open_link(office)
    with outage(office):
        assert set_password(office, page, "a newer password").status == 503
    assert set_password(office, page, "a newer password").path == "/office/"


def test_an_instance_that_starts_during_an_outage_says_so_and_offers_nothing(office: LocalOffice) -> None:
    link, other = open_link(office).path, another_instance(office)
    with outage(office):
        pages = [other.get("/office/activity/"), other.get(link)]
        stranger = another_instance(office)
        new_browser(stranger)
        for page in (*pages, stranger.get("/office/login")):
            assert (page.status, page.forms) == (503, [])
            assert "the shop's database is not responding" in page.text
    sync(other)
    assert is_logged_in(other)


def test_a_long_outage_costs_one_timeout_and_bounded_memory_and_keys(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(database_store, "_ACTIVITY", Ring(prefix := f"{OFFICE_PREFIX}short:", 120))
    office = another_instance(office)
    office.store.record("Mia", "Before.")
    with outage(office) as calls:
        for number in range(300):
            office.store.record("\0" * 2_000, f"{number:<2000}".replace(" ", "\0"), "\0" * 2_000)
        assert calls.call_count == 1
    sync(office)
    assert [int(what.strip("\0")) for what in another_instance(office).activity()] == list(range(180, 300))
    assert sum(key.startswith(prefix) for key in office.database.machine.keyspace.stored) == 120


def test_an_entry_whose_response_is_lost_is_written_once(office: LocalOffice) -> None:
    office.database.faults = [lose_response]
    office.store.record("Mia", "Sold a copy.")
    sync(office)
    assert office.activity() == another_instance(office).activity() == ["Changed the password.", "Sold a copy."]


def test_a_restore_brings_back_the_password_but_no_session_or_link(office: LocalOffice) -> None:
    link, machine = office.store.new_link(), office.database.machine
    machine.restore(restored_database(machine.snapshot(), is_live=False))
    restored = another_instance(office)
    assert not is_logged_in(restored)
    assert not restored.store.is_link(link)
    assert "Changed the password." in log_in(restored).text


def test_a_wrong_key_is_reported_and_a_link_still_works(office: LocalOffice) -> None:
    store = DatabaseStore(office.shop, "another ORDER_ID_KEY")
    with pytest.raises(UnavailableError, match="stored with another ORDER_ID_KEY"):
        store.password_hash()
    assert store.set_password(store.new_link(), "new")
    assert store.password_hash() == "new"


def test_the_records_are_encrypted_and_not_listed(office: LocalOffice, capsys: pytest.CaptureFixture[str]) -> None:
    assert b"argon2" not in office.database.machine.snapshot()
    office.database.seed("Emma")
    capsys.readouterr()
    for options in ((), ("--stale",)):
        run("db", "list", *options)
        listed = capsys.readouterr().out
        assert ("stock:Emma" in listed, OFFICE_PREFIX in listed) == (True, False)
