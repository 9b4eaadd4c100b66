"""No button on a book's page discards what was typed or chosen in another part of it."""

import io
from unittest import mock

import pytest

from bookstore.shop.books import browsing, catalogue
from bookstore.shop.errors import UnavailableError
from tests.support.back_office.book_pages import kelp, png, store_covers, stored
from tests.support.back_office.local_office import LocalOffice


@pytest.fixture(autouse=True)
def covers(office: LocalOffice) -> None:
    store_covers(office)


def cover(office: LocalOffice) -> str:
    return catalogue.get_book(office.shop, "Kelp", include_removed=True).details.cover


@pytest.mark.parametrize("button", ["Save", "Upload cover", "Remove cover", "Remove from sale"])
def test_every_button_saves_the_text_the_stock_and_the_cover(office: LocalOffice, button: str) -> None:
    page = office.submit(kelp(office), "Upload cover", image=png())
    earlier = cover(office)
    page = office.submit(page, button, description="Wet.", copies="8", image=png("teal"))
    assert (page.status, page.value("description"), page.value("copies")) == (200, "Wet.", "8")
    assert cover(office) not in ("", earlier)


def test_a_mistake_in_one_part_loses_nothing_in_the_others(office: LocalOffice) -> None:
    page = office.submit(kelp(office), "Save", description="Wet.", copies="8", image=(io.BytesIO(b"<svg/>"), "a.svg"))
    assert (page.status, page.value("description"), page.value("copies")) == (422, "Wet.", "8")
    page = office.submit(page, "Remove from sale", price="cheap", image=png())
    assert (page.status, page.value("description"), bool(cover(office))) == (422, "Wet.", True)
    assert "Kelp On sale" in page.text
    office.submit(page, "Save", price="9")
    assert [stored(office)[name] for name in ("description", "copies", "price")] == ["Wet.", "8", "9.00"]


def test_an_outage_keeps_the_text_and_asks_for_the_image_again(office: LocalOffice) -> None:
    page = kelp(office)
    with mock.patch.object(browsing, "book_with_id", side_effect=UnavailableError("the database is down")):
        page = office.submit(page, "Save", description="Wet.", image=png())
    assert "Choose “a.png” again" in page.text
    office.submit(page, "Try again", image=png())
    assert (stored(office)["description"], bool(cover(office))) == ("Wet.", True)


def test_the_cover_and_the_status_can_be_changed_without_the_other_fields(office: LocalOffice) -> None:
    path = kelp(office).path
    assert "Uploaded a cover" in office.post(f"{path}/cover", image=png()).text
    assert "Removed the cover" in office.post(f"{path}/cover", clear="on", cover_seen=cover(office)).text
    assert "Kelp Removed" in office.post(f"{path}/remove").text
    assert "Kelp On sale" in office.post(f"{path}/restore").text
