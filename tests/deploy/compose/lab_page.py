"""Uses the lab of a Compose project in a browser."""

import contextlib
import re
from collections.abc import Iterator

import httpx
from playwright.sync_api import Browser, Page, expect

from tests.support.chromium import new_page
from tests.support.compose import READY_TIMEOUT_S, Compose
from tests.support.waiting import eventually
from utils.cluster.topology import NODE_PREFIXES


def working_link(log: str) -> str | None:
    """Returns the log's last link to the lab, if it works."""
    links = re.findall(r"http://localhost:8082/\S+/", log)
    try:
        return links[-1] if links and httpx.get(links[-1], timeout=60, trust_env=False).is_success else None
    except httpx.TransportError:
        return None


@contextlib.contextmanager
def open_lab(browser: Browser, compose: Compose) -> Iterator[Page]:
    page = new_page(browser, viewport={"width": 1280, "height": 720}, reduced_motion="reduce")
    try:
        page.goto(eventually(lambda: working_link(compose("logs", "lab")), "the lab has a link", READY_TIMEOUT_S))
        for cluster in NODE_PREFIXES:
            expect(page.locator(f"#{cluster} [data-role=leader]")).to_have_count(1)
        expect(page.locator("#services .role")).to_have_text(["running"] * 5, timeout=READY_TIMEOUT_S * 1_000)
        yield page
    finally:
        page.context.close()


def keep_down(page: Page, node: str) -> None:
    page.locator(f"#{node}").click()
    page.get_by_label("The fault lasts").select_option("60")
    page.get_by_role("button", name="Keep it down").click()
    expect(page.locator(f"#{node}")).to_have_attribute("data-condition", "down")


def run_experiment(page: Page, name: str) -> None:
    page.locator(f"#experiment-{name}").click()
    page.get_by_role("button", name="Run it").click()
    state = page.locator("#experiment-state")
    expect(state.get_by_text("Done.").or_(state.get_by_text("Failed."))).to_be_visible(timeout=600_000)
    assert state.inner_text() == "Done.", page.locator("#experiment-failure").inner_text()
