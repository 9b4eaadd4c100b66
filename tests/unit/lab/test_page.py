"""Tests the lab's page in a real browser, with sample data."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, expect

from lab.faults.injector import Fault, FaultKind, check, unavailable_faults
from tests.inside.macos import DARWIN
from tests.support.chromium import SCREENSHOTS, launched_chromium, needs_chromium, new_page
from tests.support.waiting import eventually
from tests.unit.lab import scenes
from tests.unit.lab.conftest import FakeLab
from utils import portability

pytestmark = [pytest.mark.slow, needs_chromium]

SCREENS = {"desktop": (1440, 1000), "phone": (390, 844)}


@pytest.fixture
def trace() -> dict[str, Any]:
    return scenes.trace()


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with launched_chromium() as browser:
        yield browser


@pytest.fixture(params=SCREENS)
def page(browser: Browser, lab: FakeLab, request: pytest.FixtureRequest) -> Iterator[Page]:
    width, height = SCREENS[request.param]
    page = new_page(browser, viewport={"width": width, "height": height})
    defects: list[str] = []
    page.on("pageerror", lambda error: defects.append(str(error)))
    page.on("console", lambda message: defects.append(message.text) if message.type == "error" else None)
    lab.processes |= {process["name"]: lab.processes["order_queue_1"] for process in scenes.scene()["processes"]}
    lab.put(scenes.scene())
    page.goto(lab.url)
    expect(page.locator("#connection")).to_have_text("Live.")
    yield page
    page.context.close()
    assert defects == []


def everything(page: Page) -> None:
    expect(page.locator("#order_queue_2 .role")).to_have_text("leader")
    expect(page.locator("#order_queue_1 .role")).to_contain_text("silent for")
    expect(page.locator("#order_queue_1 .fault")).to_contain_text("partitioned")
    expect(page.locator("#promise-charges")).to_contain_text("broken")
    expect(page.locator("#counts")).to_contain_text("1,204")


def a_process(page: Page) -> None:
    page.locator("#order_queue_1").click()
    expect(page.get_by_role("dialog")).to_contain_text("Now partitioned: no packets.")


def an_order(page: Page) -> None:
    page.locator("#latest button").first.click()
    expect(page.get_by_role("dialog")).to_contain_text("Order Approved, confirmed as PAY-7K2Q9XMD")
    # The diagram shows six messages: one to each verification step except B (the user data check), and one to the
    # queue. It omits a message if a chain of other messages already implies the same ordering.
    expect(page.locator(".space-time .message")).to_have_count(6)


def test_every_state_fits_the_screen_and_is_accessible(page: Page, request: pytest.FixtureRequest) -> None:
    SCREENSHOTS.mkdir(parents=True, exist_ok=True)
    screen = request.node.callspec.params["page"]
    for reach in (everything, a_process, an_order):
        reach(page)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        for scheme in ("light", "dark"):
            page.emulate_media(color_scheme=scheme)
            page.screenshot(path=SCREENSHOTS / f"lab-{reach.__name__}-{screen}-{scheme}.png", full_page=True)
            assert [violation["id"] for violation in Axe().run(page).response["violations"]] == []
        page.keyboard.press("Escape")


@pytest.mark.parametrize("page", ["desktop"], indirect=True)
def test_a_process_is_offered_its_own_crash_points(page: Page) -> None:
    for name in ("order_queue_1", "order_executor_1", "db-node1", "payment-service"):
        page.locator(f"#{name}").click()
        options = page.locator("#point option").evaluate_all("(options) => options.map((option) => option.value)")
        for point in options:
            check(Fault(FaultKind.DIE_AT, name, 3, point=point))
        assert options
        page.keyboard.press("Escape")
    page.locator("#suggestions").click()
    expect(page.get_by_role("button", name="Let it die there")).to_have_count(0)


@pytest.mark.parametrize("page", ["desktop"], indirect=True)
def test_faults_that_need_linux_are_shown_as_unavailable(
    page: Page, lab: FakeLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(portability, "sys", DARWIN)
    lab.put({"unavailable": unavailable_faults()})
    page.locator("#order_queue_2").click()
    disabled = page.get_by_role("dialog").get_by_role("button", disabled=True)
    expect(disabled).to_have_text(["Partition it", "One-way partition", "Slow network"])
    expect(disabled.first).to_have_accessible_description("Unavailable: only Linux can drop the packets of a process.")
    SCREENSHOTS.mkdir(parents=True, exist_ok=True)
    page.screenshot(path=SCREENSHOTS / "lab-unavailable-faults.png")
    assert [violation["id"] for violation in Axe().run(page).response["violations"]] == []


@pytest.mark.parametrize("page", ["desktop"], indirect=True)
def test_everything_works_by_keyboard_and_only_changes_are_drawn(page: Page, lab: FakeLab) -> None:
    page.locator("#db-node1").press("Enter")
    page.get_by_label("The fault lasts").select_option("30 s")
    page.get_by_role("button", name="Pause it").press("Enter")
    expect(page.get_by_role("dialog")).to_have_count(0)
    page.get_by_role("button", name="One order").press("Enter")
    page.get_by_role("button", name="End all faults").press("Enter")
    eventually(lambda: len(lab.requests) >= 3, "the lab has received three requests")
    assert lab.requests == [Fault(FaultKind.PAUSE, "db-node1", 30), "order", "heal"]

    # Remove the fault and the unresponsive node, whose timers would keep changing the page.
    lab.put({"faults": [], "node order_queue_1": scenes.scene()["node order_queue_2"]})
    expect(page.locator("#order_queue_1 .role")).to_have_text("leader")
    expect(page.locator("#order_queue_1 .fault")).to_be_empty()
    page.evaluate("""() => {
        window.changed = 0;
        new MutationObserver((changes) => (window.changed += changes.length))
            .observe(document.querySelector("main"), { subtree: true, childList: true, characterData: true });
    }""")
    lab.put({"queue": scenes.scene()["queue"] | {"ended": 1_222}})
    expect(page.locator("#queue-summary")).to_contain_text("1,222 completed")
    assert page.evaluate("window.changed") == 1


@pytest.mark.parametrize("page", ["desktop"], indirect=True)
def test_the_view_can_be_rewound_and_replayed(page: Page, lab: FakeLab) -> None:
    role = page.locator("#order_queue_2 .role")
    expect(role).to_have_text("leader")
    lab.put({"node order_queue_2": scenes.scene()["node order_queue_3"]})
    lab.put({"queue": scenes.scene()["queue"] | {"ended": 1_222}})
    expect(role).to_have_text("candidate")
    expect(page.locator("#queue-summary")).to_contain_text("1,222 completed")
    page.get_by_label("Go back").press("Home")
    expect(role).to_have_text("leader")
    expect(page.locator("#queue-summary")).to_contain_text("1,221 completed")
    expect(page.locator("#connection")).to_contain_text("Paused")
    page.get_by_role("button", name="Replay slowly").press("Enter")
    expect(page.locator("#connection")).to_contain_text("Slow motion")
    expect(role).to_have_text("candidate")
    expect(page.locator("#connection")).to_have_text("Live.")


@pytest.mark.parametrize("page", ["desktop"], indirect=True)
def test_the_recording_is_kept_while_the_view_is_paused(page: Page, lab: FakeLab) -> None:
    role = page.locator("#order_queue_2 .role")
    expect(role).to_have_text("leader")
    page.clock.install()
    page.clock.fast_forward(60_000)
    page.get_by_role("button", name="Pause the picture").press("Enter")
    page.clock.fast_forward(300_000)
    lab.put({"node order_queue_2": scenes.scene()["node order_queue_3"]})
    lab.put({"queue": scenes.scene()["queue"] | {"ended": 1_222}})
    page.get_by_label("Go back").press("Home")
    expect(page.locator("#connection")).to_have_text(re.compile(r"Paused, 6\d s back"))
    expect(role).to_have_text("leader")
    page.get_by_role("button", name="Pause the picture").press("Enter")
    expect(role).to_have_text("candidate")
