"""Tests the lab page against a running bookstore. The guarantees must hold while the page injects real faults."""

from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from bookstore.testing.running import RunningSystem
from tests.support.chromium import needs_chromium, new_page, save_screenshot
from tests.support.lab.saved import opened, save
from tests.support.secrets.marks import report, search
from tests.support.secrets.shopper import Shopper
from tests.support.waiting import eventually

# Not in CI: its faults restart processes of the shared shop. In CI, tests/e2e/test_readme.py kills a leader in the lab.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_chromium]

# The orders of earlier tests are listed too, but without their duration.
RECORDED_APPROVAL = "approved in"
# Counts the messages of a kind that were sent up to the last drop, and never arrived. Heartbeats do not count.
LOST_SINCE_RESTART = """async (message) => {
    const { entries } = (await import("./js/recording.js")).recording;
    const first = entries.findIndex(({ event }) => event.what === "started");
    const last = entries.findLastIndex(({ event }) => event.what === "fault began");
    return entries.slice(first, last).filter(({ event, arrival }) =>
        event.kind === "sent" && event.message === message && event.fields.entry_count !== 0 && !arrival).length;
}"""


@pytest.fixture
def page(browser: Browser, system: RunningSystem) -> Iterator[Page]:
    page = new_page(browser, viewport={"width": 1440, "height": 900})
    page.goto(system.state.lab)
    for cluster in ("order_queue", "order_executor", "db_node"):
        expect(page.locator(f"#{cluster} [data-role=leader]")).to_have_count(1)
    yield page
    page.context.close()


def leader(page: Page, cluster: str) -> tuple[str, int]:
    """Returns the leader that the page shows, and its term."""
    button = page.locator(f"#{cluster} [data-role=leader]")
    return button.get_attribute("id") or "", int(button.locator(".term").inner_text())


def expect_promises(page: Page) -> None:
    for name in ("lost", "stock", "charges"):
        expect(page.locator(f"#promise-{name}")).to_have_attribute("data-state", "kept")


def test_a_killed_leader_is_replaced_and_an_order_is_approved_meanwhile(page: Page) -> None:
    killed, term = leader(page, "order_queue")
    page.locator(f"#{killed}").click()
    page.get_by_role("button", name="Keep it down").click()
    page.get_by_role("button", name="One order").click()
    new_leader = page.locator(f"#order_queue [data-role=leader]:not(#{killed})")
    expect(new_leader).to_have_count(1)
    assert leader(page, "order_queue")[1] > term
    expect(page.locator("#latest .state").first).to_contain_text(RECORDED_APPROVAL)
    page.get_by_role("button", name="End all faults").click()
    expect(page.locator(f"#{killed} .role")).to_contain_text("follower, term")
    expect(page.locator("#order_queue-elections li").first).to_contain_text("won with 2 of 3 votes")
    expect(page.locator("#events")).to_contain_text(f"{killed} is killed and kept down")
    expect_promises(page)
    page.locator("#latest button").first.click()
    expect(page.locator(".space-time").get_by_role("radio")).not_to_have_count(0)
    save_screenshot(page, "lab-live", full_page=True)


def test_a_real_commit_is_stepped_through(page: Page) -> None:
    page.get_by_role("button", name="One order").click()
    expect(page.locator("#latest .state").first).to_contain_text(RECORDED_APPROVAL)
    page.get_by_label("Position in the recording").press("Home")
    page.get_by_label("Step through").select_option("Votes and decisions")
    steps = [""]
    while "as approved" not in steps[-1] and len(steps) < 500:
        page.keyboard.press("ArrowRight")
        steps.append(page.locator("#sentence").inner_text())
    expected = (
        "accepts order", "payment-service receives Prepare", "payment-service sends Vote (commit)",
        "has durably decided to commit", "payment-service receives Decide (commit)",
    )  # fmt: skip
    remaining = iter(steps)
    assert all(any(words in step for step in remaining) for words in expected), steps


@pytest.mark.parametrize(
    ("selector", "message"),
    [
        ("#order_queue [data-role=follower]", "AppendEntries"),
        ("#payment-service", "Decide"),
        ("#order_executor [data-role=leader]", "Vote"),
    ],
)
def test_a_dropped_message_is_lost_and_the_order_still_completes(
    page: Page, system: RunningSystem, selector: str, message: str
) -> None:
    name = page.locator(selector).first.get_attribute("id")
    pids = set()
    for times in (1, 2):
        page.locator(f"#{name}").click()
        page.get_by_label("A message to this process").select_option(message)
        page.get_by_role("button", name="Drop the next one").click()
        events = page.locator("#events")
        expect(events.get_by_text(f"{name} will lose the next incoming {message}")).to_have_count(times)
        page.get_by_role("button", name="One order").click()
        expect(events.get_by_text(f"{name} loses an incoming {message}")).to_have_count(times)
        expect(page.locator("#latest [data-state=approved]", has_text=RECORDED_APPROVAL)).to_have_count(times)
        pids.add(system.state.process(name).pid)
    assert len(pids) == 1, "only the first drop may restart the process"
    assert page.evaluate(LOST_SINCE_RESTART, message) >= 2
    expect_promises(page)


def test_a_saved_recording_has_a_customers_order_but_no_customer_data(
    page: Page, browser: Browser, system: RunningSystem, tmp_path: Path
) -> None:
    with Shopper(system.orchestrator_url) as shop:
        order = shop.checkout("an order", shop.order("card")).json()
    order_id = order["orderId"]
    number = order["orderNumber"]
    code = httpx.get(f"{system.state.lab}orders/{order_id}", trust_env=False, timeout=30).json()["confirmationCode"]
    expect(page.locator("#latest li", has_text=number)).to_contain_text("approved")
    file = save(page, tmp_path)
    assert report(search(file.read_bytes(), shop.marks, "the file")) == ""
    token = system.state.lab.split("/")[-2]
    assert [secret for secret in (order_id, code, token, "Book A") if secret in file.read_text()] == []
    with opened(browser, file) as replay:
        replay.get_by_label("Position in the recording").press("End")
        replay.get_by_role("button", name=number, exact=True).click()
        expect(replay.locator("#order-history-heading")).to_have_text(f"Order {number} ({order_id[:8]})")
        expect(replay.locator(".space-time")).to_contain_text("payment-service commits")


def test_a_leader_cannot_time_out(page: Page) -> None:
    name, _ = leader(page, "db_node")
    page.locator(f"#{name}").click()
    page.get_by_role("button", name="Time out now").click()
    expect(page.locator("#events")).to_contain_text(f"{name} did not get its fault: it is the leader already")


def test_a_fault_ends_when_the_page_is_gone(page: Page, system: RunningSystem) -> None:
    page.locator("#suggestions").click()
    page.get_by_label("The fault lasts").select_option("60 s")
    page.get_by_role("button", name="Keep it down").click()
    eventually(lambda: system.state.process("suggestions").pid is None, "the process is down")
    page.goto("about:blank")
    eventually(lambda: system.state.process("suggestions").healthy, "the process has recovered")


def test_without_the_token_every_path_is_not_found(system: RunningSystem) -> None:
    origin = system.state.lab.rsplit("/", 2)[0]
    for path in ("/", "/events", "/faults"):
        assert httpx.get(origin + path, trust_env=False, timeout=30).status_code == 404
