"""The owner's private note on an order."""

from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.shop.customers import CustomerData
from tests.support.back_office.local_office import LocalOffice
from tests.unit.back_office.order_pages import opened, press

NOTE = "Her brother collects it.\n</textarea><b>Ring first.</b>"


def test_only_the_owner_sees_a_note_until_it_is_erased(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order()
    assert (page := press(office, number, "Save note", note=NOTE)).value("note") == NOTE
    assert "private note: Her brother collects it.\n      </textarea>" in queue.output("show", number)
    queue.output("export", file := queue.folder / "orders.csv")
    for elsewhere in (
        queue.record(number),
        office.activity(),
        office.get("/office/orders/slips").html,
        file.read_bytes(),
    ):
        assert "brother" not in str(elsewhere)
    queue.output("ship", number)
    queue.output("erase", "ada@example.com")
    assert "not saved, because the customer's data was erased" in office.submit(page, "Save note").text
    assert queue.record(number).note == b""


def test_a_stale_edit_shows_both_texts(office: LocalOffice) -> None:
    stale = opened(office, number := office.queue.order())
    office.queue.output("note", number, "Theirs")
    page = office.submit(stale, "Save note", note="Mine")
    assert (page.status, page.value("note"), "The saved note Theirs" in page.text) == (409, "Mine", True)
    office.submit(page, "Save note")
    assert office.queue.output("note", number, "").endswith("is deleted.\n  the earlier note was: Mine\n")


def test_neither_a_payment_nor_a_lost_response_makes_an_edit_stale(office: LocalOffice) -> None:
    page = opened(office, number := office.queue.order())
    press(office, number, "Record payment")
    office.queue.lose = "SetNote"
    assert [office.submit(page, "Save note", note="Mine").status for _ in range(2)] == [503, 200]


@pytest.mark.parametrize("text", ["x" * 2_001, "a\x1b[2Jb"], ids=["long", "control"])
def test_a_refused_note_keeps_its_text(office: LocalOffice, text: str) -> None:
    page = press(office, office.queue.order(), "Save note", note=text)
    assert (page.status, page.value("note")) == (422, text)


def test_a_note_opens_only_as_the_note_of_its_order(office: LocalOffice) -> None:
    press(office, number := office.queue.order(), "Save note", note=NOTE)
    record, customers = office.queue.record(number), office.shop.require_customers()
    assert customers.note(replace(record, order_id="f" * 32)) is None
    assert customers.delivery(replace(record, delivery=record.note)) is None


def test_a_note_with_another_key_can_only_be_deleted(office: LocalOffice) -> None:
    page = press(office, number := office.queue.order(), "Save note", note=NOTE)
    office.shop.customers = CustomerData("the key of another shop")
    assert "encrypted with another key" in (page := office.submit(page, "Save note", note="New")).text
    assert f"Deleted the note of order {number}." in office.submit(page, "Delete note").text


@pytest.mark.parametrize(
    ("user", "options", "author"), [("mia", (), "mia"), ("mia", ("--operator", "Tom"), "Tom"), (KeyError, (), "owner")]
)
def test_the_history_says_who_ran_the_erase_command(
    office: LocalOffice, user: object, options: tuple[str, ...], author: str
) -> None:
    queue = office.queue
    first, second = queue.paid_order(), queue.paid_order()
    queue.output("pack")
    for number, whose in ((first, f"--order={first}"), (second, "ada@example.com")):
        with mock.patch("getpass.getuser", side_effect=[user]):
            queue.output("erase", whose, *options)
        assert f"By {author}" in office.get(f"/office/orders/{number}").text.partition("personal data was erased.")[2]
