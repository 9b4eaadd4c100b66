"""Saves a recording, and opens a saved file as a student does."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from playwright.sync_api import Browser, Page, expect

from tests.support.chromium import new_page


def save(page: Page, directory: Path) -> Path:
    with page.expect_download() as download:
        page.get_by_role("button", name="Save", exact=True).click()
    path = directory / download.value.suggested_filename
    download.value.save_as(path)
    return path


@contextmanager
def opened(browser: Browser, path: Path) -> Iterator[Page]:
    """The file must cause no error, and must request nothing but itself."""
    page = new_page(browser, viewport={"width": 1280, "height": 720}, reduced_motion="reduce", offline=True)
    defects: list[str] = []
    page.on("pageerror", lambda error: defects.append(str(error)))
    page.on("console", lambda message: defects.append(message.text) if message.type == "error" else None)
    page.on("request", lambda request: request.url.startswith(("data:", path.as_uri())) or defects.append(request.url))
    page.goto(path.as_uri())
    assert defects == []
    page.evaluate("async () => { window.recording = (await import('lab/recording.js')).recording; }")
    yield page
    page.context.close()
    assert defects == []


def steps_of(page: Page) -> Iterator[str]:
    """Yields the narration from the shown step to the last one. The page stays at each step meanwhile."""
    while True:
        expect(page.locator("#mode")).to_contain_text("Paused")
        yield page.locator("#experiment-step").inner_text()
        if page.locator("#experiment-next").get_attribute("aria-disabled") == "true":
            return
        page.locator("#experiment-next").click()


def frames_of(page: Page, first: int, last: int) -> list[str]:
    """Returns a digest of each frame, with order ids as short as in a saved file."""
    return page.evaluate(
        """([first, last]) => Promise.all(recording.entries
            .filter(({ event }) => event.number >= first && event.number <= last)
            .map(async ({ frame }) => {
                const sorted = (_, value) =>
                    value?.constructor === Object
                        ? Object.fromEntries(Object.keys(value).sort().map((key) => [key, value[key]])) : value;
                const json = JSON.stringify(frame, sorted).replace(/([0-9a-f]{8})[0-9a-f]{24}/g, "$1");
                const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(json));
                return `${frame.number} ${new Uint32Array(digest)[0]}`;
            }))""",
        [first, last],
    )


def picture_of(page: Page) -> list[object]:
    """Returns the narration, the text of the stage, the timers, and the look of each log entry."""
    return [
        page.locator("#experiment-step, #services, #clusters, #progress, #mode").all_inner_texts(),
        page.locator(".timer").evaluate_all("(all) => all.map((timer) => timer.getAttribute('stroke-dasharray'))"),
        page.locator(".logs td").evaluate_all("(all) => all.map((cell) => [cell.title, { ...cell.dataset }])"),
    ]
