"""Tests saving with sample data. tests/browser/lab/test_experiments.py saves real runs."""

from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from docs.builder.lab_site import link_to_index
from tests.browser.lab_page.conftest import show_last
from tests.support.chromium import needs_chromium
from tests.support.lab import scenes
from tests.support.lab.fake_lab import FakeLab
from tests.support.lab.saved import frames_of, opened, picture_of, save

pytestmark = [pytest.mark.slow, needs_chromium]


def test_a_saved_file_replays_across_a_gap_and_keeps_texts_as_texts(
    page: Page, browser: Browser, lab: FakeLab, trace: dict[str, Any], tmp_path: Path
) -> None:
    trace["reasons"] = [{"message": "A Private Title is sold out."}]
    why = "</script><b>$& it</b>"
    show_last(page, lab, [scenes.happened(4_000, "suggestions", "fault failed", why=why)])
    # A full recording drops events in the same way. These include the partition's beginning.
    page.evaluate("""async () => {
        window.recording = (await import("./js/recording.js")).recording;
        recording.entries.splice(9, 10);
    }""")
    file = save(page, tmp_path)
    assert [text for text in ("A Private Title", trace["confirmationCode"]) if text in file.read_text()] == []
    with opened(browser, file) as replay:
        assert frames_of(replay, 1, 100) == frames_of(page, 1, 100) != []
        replay.clock.install()
        replay.get_by_role("button", name="Replay slowly").click()
        replay.clock.fast_forward(600_000)
        expect(replay.locator("#sentence")).to_have_text(f"suggestions did not get its fault: {why}")
        assert picture_of(replay) == picture_of(page)
        expect(replay.locator("header button:visible")).to_have_text(["←", "Pause", "→", "Replay slowly", "Projector"])
        replay.locator("#latest button").click()
        expect(replay.locator(".space-time")).to_contain_text("F: books are suggested")


def test_only_a_page_of_the_site_links_to_its_index(page: Page, browser: Browser, lab: FakeLab, tmp_path: Path) -> None:
    show_last(page, lab, scenes.bully_election())
    file = save(page, tmp_path)
    with opened(browser, file) as replay:
        expect(replay.get_by_role("link")).to_have_count(0)
    link_to_index(file)
    with opened(browser, file) as replay:
        expect(replay.get_by_role("link", name="All experiments")).to_have_attribute("href", "index.html")
