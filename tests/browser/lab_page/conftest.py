"""Opens the lab's page in a real browser, with the sample data of tests/support/lab/scenes.py."""

from collections.abc import Iterable, Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support.chromium import new_page
from tests.support.lab import scenes
from tests.support.lab.fake_lab import FakeLab, lab
from tests.support.lab.scenes import NEW, OLD
from utils.observe.recording import Event

__all__ = ["lab"]

SCREENS = {"desktop": (1440, 900), "phone": (390, 844)}


@pytest.fixture
def trace() -> dict[str, Any]:
    return scenes.trace()


@pytest.fixture
def page(browser: Browser, lab: FakeLab, request: pytest.FixtureRequest) -> Iterator[Page]:
    width, height = SCREENS[getattr(request, "param", "desktop")]
    page = new_page(browser, viewport={"width": width, "height": height})
    defects: list[str] = []
    page.on("pageerror", lambda error: defects.append(str(error)))
    page.on("console", lambda message: defects.append(message.text) if message.type == "error" else None)
    lab.processes |= {process["name"]: lab.processes["order_queue_1"] for process in scenes.scene()["processes"]}
    lab.put(scenes.scene())
    lab.record(scenes.beginning())
    page.goto(lab.url)
    expect(page.locator(f"#{OLD} .role")).to_have_text("leader, term 4")
    lab.record(scenes.election())
    expect(page.locator(f"#{NEW}-log .commit")).to_have_text("1,260")
    yield page
    page.context.close()
    assert defects == []


def go_to(page: Page, event: str) -> None:
    page.locator("#events").get_by_role("button", name=event).click()


def show_last(page: Page, lab: FakeLab, events: Iterable[Event]) -> None:
    """Records the events, and pauses at the last one."""
    lab.record(events)
    page.get_by_role("button", name="Live").click()
    expect(page.locator("#moment")).to_have_value(str(lab.board.timeline.number))
    page.get_by_role("button", name="Pause", exact=True).click()
