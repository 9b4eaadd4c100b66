"""Tests what the frame does for every form, on a page that exists only here."""

import io
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from unittest import mock

import pytest
from flask import render_template_string, request
from flask.typing import ResponseReturnValue
from structlog.testing import capture_logs

from bookstore.back_office import activity, context, forms
from bookstore.shop.errors import InvalidInputError, UnavailableError
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.waiting import TIMEOUT_S, eventually
from tests.support.wording import Containing
from utils.settings.schema import ShopSettings

TEMPLATE = """{% extends "base.html" %}{% import "macros.html" as ui %}{% block content %}
{% call ui.form("/office/other") %}
  {{ ui.field("note", "Note", "untouched", id="other") }} <button>Other</button>
{% endcall %}
{% call ui.form("/office/sell") %}
  {{ ui.field("copies", "Copies", 1) }} {{ ui.textarea("note", "Note") }} {{ ui.checkbox("gift", "Gift", true) }}
  {{ ui.select("paper", "Paper", [(1, "Red"), (2, "Blue")]) }} <button>Sell</button>
{% endcall %}{{ 1250|money }} {{ 1900000000000|moment }}{% endblock %}"""
DOWN = UnavailableError("no leader served /bookstore.v1.DatabaseService/Read", code="unavailable")


@dataclass
class Till:
    page: Page
    # The form token of each attempt to sell.
    keys: list[str] = field(default_factory=list)
    on_sale: Callable[[], object] = lambda: None


@pytest.fixture
def till(office: LocalOffice) -> Till:
    @office.app.route("/office/sell", methods=["GET", "POST"])
    @forms.upload_limit(5_000_000)
    def sell() -> ResponseReturnValue:
        if request.method == "POST":
            try:
                copies = forms.whole_number("copies", 1, 9)
            except InvalidInputError as error:
                forms.show_error(error)
            else:
                till.keys.append(forms.form_token())
                till.on_sale()
                return forms.done(f"Sold {copies}.", "/office/sell?q=ada@example.com&mode=gift")
        return render_template_string(TEMPLATE)

    till = Till(office.get("/office/sell"))
    return till


def test_a_form_that_is_sent_twice_acts_once(office: LocalOffice, till: Till) -> None:
    second_page = office.submit(till.page, "Sell")
    assert "Sold 1." in second_page.text
    repeated = office.submit(till.page, "Sell")
    assert "This form had already been sent" in repeated.text
    # The search was not stored, because it may name a customer.
    assert repeated.response.request.query_string == b"mode=gift"
    office.submit(second_page, "Sell", copies=2)
    assert office.activity() == ["Sold 1.", "Sold 2."]


def test_a_double_click_waits_for_the_first_request(office: LocalOffice, till: Till) -> None:
    may_finish = threading.Event()
    till.on_sale = lambda: may_finish.wait(TIMEOUT_S)
    with ThreadPoolExecutor(2) as threads:
        clicks = [threads.submit(office.submit, till.page, "Sell") for _ in range(2)]
        eventually(lambda: any(lock._cond._waiters for lock in list(forms._locks.values())), "one request waits")
        may_finish.set()
    assert [click.result().status for click in clicks] == [200, 200]
    assert office.activity() == ["Sold 1."]


def test_an_error_keeps_what_was_typed_in_that_form_only(office: LocalOffice, till: Till) -> None:
    note = '\n</textarea><script>"&amp;'
    page = office.submit(till.page, "Sell", copies='"><b>', note=note, gift=None, paper=2)
    assert page.status == 422
    assert 'id="copies-error">Enter a whole number from 1 to 9.' in page.html
    typed = {name: values for name, values in page.form("Sell").fields.items() if not name.endswith("_token")}
    assert typed == {"copies": ['"><b>'], "note": [note], "paper": ["2"]}
    assert page.form("Other").fields["note"] == ["untouched"]
    assert "Sold 3." in office.submit(page, "Sell", copies=3).text


def test_after_a_lost_response_the_form_is_offered_again_with_the_same_key(office: LocalOffice, till: Till) -> None:
    till.on_sale = mock.Mock(side_effect=[DOWN, None])
    page = office.submit(till.page, "Sell", copies=4)
    assert page.status == 503
    assert page.text == Containing("not responding", "may not have been saved")
    assert "leader" not in page.text
    assert "Sold 4." in office.submit(page, "Try again").text
    assert till.keys[0] == till.keys[1]


def test_a_defect_logs_its_place_but_not_its_data(office: LocalOffice, till: Till) -> None:
    till.on_sale = mock.Mock(side_effect=KeyError("ada@example.com"))
    with capture_logs() as lines:
        page = office.submit(till.page, "Sell")
    assert (page.status, "Something went wrong" in page.text) == (500, True)
    assert "in sell" in str(lines)
    assert "ada@" not in str(lines) + page.html


def test_a_file_above_the_limit_of_its_form_is_refused(office: LocalOffice, till: Till) -> None:
    def upload(size: int) -> str:
        return office.submit(till.page, "Sell", file=(io.BytesIO(bytes(size)), "list.csv")).text

    assert upload(5_000_001) == Containing("too large", "nothing was changed", "5 MB")
    assert "Sold 1." in upload(4_500_000)


def test_pages_keep_the_currency_and_time_zone_while_the_database_is_down(office: LocalOffice, till: Till) -> None:
    tokyo = ShopSettings(name="Tsundoku", currency="JPY", time_zone="Asia/Tokyo")
    with mock.patch.object(context, "read_settings", side_effect=[tokyo, DOWN]) as read:
        for _ in range(3):
            text = office.get("/office/sell").text
            assert "Tsundoku" in text
            assert text.endswith("¥1,250 18 Mar 2030, 02:46")
    # The third page did not wait for the database again.
    assert read.call_count == 2


def test_the_activity_log_has_pages_with_the_newest_first(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(activity, "PAGE_SIZE", 2)
    for title in ("Emma", "Dune", "<i>Ulysses"):
        office.store.record("Mia", f"Added {title}.", f"/office/books/{title}")
    assert [entry.what for entry in office.store.activity(9, link="/office/books/Dune")] == ["Added Dune."]
    newest = office.get("/office/activity/")
    assert newest.text.index("Added <i>Ulysses. Mia") < newest.text.index("Added Dune.")
    assert "Emma" not in newest.text
    assert 'href="/office/activity/?before=2" rel="next"' in newest.html
    assert office.get("/office/activity/", before=2).text.endswith("Added Emma. Mia Newest")


def test_a_form_can_be_sent_again_after_its_session_has_ended(office: LocalOffice, till: Till) -> None:
    office.submit(till.page, "Log out")
    office.client.environ_base["HTTP_SEC_FETCH_SITE"] = "same-origin"
    page = office.submit(till.page, "Sell", copies=4)
    assert (page.status, page.path, page.forms) == (403, "/office/sell", [])
    assert "nothing was saved" in page.text
    office.log_in()
    # A reload sends the same fields.
    page = office.submit(till.page, "Sell", copies=4)
    assert office.activity() == ["Logged out."]
    assert "Sold 4." in office.submit(page, "Try again").text


def test_a_form_from_another_site_is_never_offered_again(office: LocalOffice, till: Till) -> None:
    office.client.environ_base["HTTP_SEC_FETCH_SITE"] = "same-site"
    assert "Try again" not in office.submit(till.page, "Sell", csrf_token="").html
    office.submit(till.page, "Log out")
    page = office.submit(till.page, "Sell")
    assert (page.path, "nothing was saved" in page.text) == ("/office/login", True)
