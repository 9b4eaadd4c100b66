"""Tests what only a browser decides: which button Enter presses, and which fields and files a button sends."""

import pytest
from playwright.sync_api import Browser, FilePayload, expect

from tests.support.back_office.book_pages import kelp, png, store_covers
from tests.support.back_office.local_office import LocalOffice
from tests.support.chromium import TIMEOUT_MS, needs_chromium

pytestmark = needs_chromium


@pytest.mark.parametrize("has_scripts", [True, False])
def test_the_enter_of_a_scanner_ships_nothing(office: LocalOffice, browser: Browser, has_scripts: bool) -> None:
    numbers = [office.queue.paid_order(), office.queue.paid_order()]
    with office.in_browser(browser, java_script_enabled=has_scripts) as page:
        page.set_default_timeout(TIMEOUT_MS)
        posted: list[str] = []
        page.on("request", lambda request: posted.append(request.url) if request.method == "POST" else None)
        page.goto(f"/office/orders/{numbers[0]}")
        page.get_by_label("Tracking number").press_sequentially("RR0GB\n")
        page.goto("/office/orders/slips")
        page.get_by_text("Add tracking numbers").click()
        page.get_by_label(f"Tracking for {numbers[0]}").focus()
        page.keyboard.type("RR1GB\n\n")
        if not has_scripts:
            page.keyboard.press("Tab")
        page.keyboard.type("RR2GB\n\n")
        expect(page.get_by_label(f"Tracking for {numbers[1]}")).to_be_focused()
        assert posted == []
        page.get_by_role("button", name="Mark 2 orders as shipped").click()
        expect(page.get_by_role("status")).to_contain_text("2 orders")
    sent = [office.queue.record(number).sent for number in numbers]
    assert [each and each.tracking_url for each in sent] == ["RR1GB", "RR2GB"]


def test_a_cover_and_a_description_are_saved_together(office: LocalOffice, browser: Browser) -> None:
    images, path = store_covers(office), kelp(office).path
    with office.in_browser(browser) as page:
        page.set_default_timeout(TIMEOUT_MS)
        page.goto(path)
        for colour, send in (
            ("teal", page.get_by_role("button", name="Upload cover").click),
            ("navy", lambda: page.get_by_label("Title").press("Enter")),
        ):
            page.get_by_label("Description").fill(text := f"A {colour} book.\n\nIt has two paragraphs.")
            image = FilePayload(name="a.png", mimeType="image/png", buffer=png(colour)[0].getvalue())
            page.get_by_label("Cover image").set_input_files(image)
            with page.expect_navigation():
                send()
            for fact in ("“Kelp”", "cover", "Description"):
                expect(page.get_by_role("status")).to_contain_text(fact)
            expect(page.get_by_label("Description")).to_have_value(text)
        page.get_by_label("Description").press_sequentially("!")
        with page.expect_event("dialog") as asked:
            page.once("dialog", lambda dialog: dialog.dismiss())
            page.get_by_role("link", name="Add another copy").click(no_wait_after=True)
        assert (asked.value.type, page.url.endswith(path)) == ("beforeunload", True)
    assert len(images) == 2
