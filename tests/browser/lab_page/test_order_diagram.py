"""Tests an order's space-time diagram in a real browser, with fixed orders."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.browser.lab.diagram import check_paths
from tests.browser.lab_page import order_scenes
from tests.browser.lab_page.order_scenes import ORDER_ID, Scene
from tests.support.chromium import needs_chromium, new_page, save_screenshot, violations
from tests.support.lab.fake_lab import FakeLab

# Not in CI: drawing the diagrams takes much CPU time. In CI, tests/e2e/test_event_history.py checks the events that
# they show.
pytestmark = [pytest.mark.not_in_ci, needs_chromium]

FIRST, SECOND = "first attempt (term 4)", "second attempt (term 5)"
AGAIN = "payment-service receives Decide again, and has already committed"

# Reads each arrow from the picture: its first row's text, the lanes at which it bends, and its last row's text.
ARROWS = """() => {
    const all = (selector) => [...document.querySelectorAll(selector)];
    const lanes = all(".order-lane").map((lane, n) => [lane.x1.baseVal.value, all(".order-host")[n].textContent]);
    const lane = ({ x }) => lanes.toSorted((a, b) => Math.abs(a[0] - x) - Math.abs(b[0] - x))[0][1];
    const rows = all(".order-row");
    const text = ({ y }) => rows[Math.floor(y / rows[0].offsetHeight)].querySelector(".order-text").textContent;
    return all(".order-arrow").map((arrow) => {
        const bends = [...arrow.getAttribute("d").matchAll(/([0-9.]+),[0-9.]+ L/g)].map(([, x]) => lane({ x }));
        const [first, last] = [0, arrow.getTotalLength()].map((length) => text(arrow.getPointAtLength(length)));
        return [first, ...new Set(bends), last];
    });
}"""


@pytest.fixture(scope="module")
def page(browser: Browser) -> Iterator[Page]:
    lab = FakeLab({})
    page = new_page(browser, viewport={"width": 1440, "height": 900})
    defects: list[str] = []
    page.on("pageerror", lambda error: defects.append(str(error)))
    page.goto(lab.url)
    yield page
    page.context.close()
    lab.close()
    assert defects == []


def show(page: Page, scene: Scene) -> None:
    page.evaluate("document.getElementById('order-history').close()")
    page.unroute_all(behavior="wait")
    page.route(f"**/orders/{ORDER_ID}", lambda route: route.fulfill(json=scene.trace))
    page.route(f"**/orders/{ORDER_ID}/recorded", lambda route: route.fulfill(json={"events": scene.recorded}))
    page.evaluate("async (id) => (await import('./js/order_history.js')).showOrderHistory(id)", ORDER_ID)
    expect(page.locator(".space-time")).to_be_visible()


def rows(page: Page) -> list[str]:
    """Returns each row as a person reads it: its text, its clock, and its relation to the selected event."""
    return [" ".join(text.split()) for text in page.locator(".order-row").all_inner_texts()]


def arrows_to(page: Page, text: str) -> list[list[str]]:
    return [arrow[:-1] for arrow in page.evaluate(ARROWS) if arrow[-1] == text]


SCENES = {
    "undecided": order_scenes.leader_dies_before_deciding,
    "decided": order_scenes.leader_dies_after_deciding,
    "repeated": lambda: order_scenes.payment_dies_after_charging(retries=3),
    "paused": order_scenes.fraud_detection_is_paused,
}


@pytest.mark.parametrize("is_recorded", [True, False])
@pytest.mark.parametrize("name", SCENES)
def test_happened_before_holds_exactly_where_the_diagram_has_a_path(page: Page, name: str, is_recorded: bool) -> None:
    scene = SCENES[name]()
    if not is_recorded:
        scene.recorded.clear()
    show(page, scene)
    check_paths(page)


def test_a_dead_leaders_attempt_is_drawn_from_the_recording(page: Page) -> None:
    show(page, order_scenes.leader_dies_before_deciding())
    assert rows(page)[7:] == [
        "order_queue_1 commits the order to the queue [1 3 2 1 1 0 0 0 0]",
        f"order_executor_1 asks for votes, {FIRST} [1 3 2 1 1 1 0 0 0]",
        f"db-node1 votes yes, {FIRST} [1 3 2 1 1 1 0 1 0]",
        "order_executor_1 receives the vote of database",
        f"payment-service votes yes, {FIRST} [1 3 2 1 1 1 0 0 1]",
        "order_executor_1 receives the vote of payment",
        "order_executor_1 crashes before it records the decision",
        "0.7 s pass",
        "order_executor_2 becomes the leader in term 5",
        f"order_executor_2 asks for votes, {SECOND} [1 3 2 1 1 0 1 0 0]",
        f"db-node1 votes yes, {SECOND} [1 3 2 1 1 1 1 2 0]",
        f"payment-service votes yes, {SECOND} [1 3 2 1 1 1 1 0 2]",
        f"order_executor_2 decides to commit, {SECOND} [1 3 2 1 1 1 2 2 2]",
        f"db-node1 commits, {SECOND} [1 3 2 1 1 1 2 3 2]",
        f"payment-service commits, {SECOND} [1 3 2 1 1 1 2 2 3]",
        "order_queue_1 records the result [1 3 2 1 2 1 2 3 3]",
    ]
    assert arrows_to(page, f"db-node1 votes yes, {FIRST}") == [[f"order_executor_1 asks for votes, {FIRST}"]]
    expect(page.locator(".order-attempts tbody th")).to_have_text(
        [f"{FIRST}, led by order_executor_1", f"{SECOND}, led by order_executor_2"]
    )
    expect(page.locator("#order-list li")).to_have_count(len(rows(page)))
    expect(page.get_by_role("link", name="ShiViz")).to_have_attribute("href", f"orders/{ORDER_ID}?format=shiviz")


def test_without_a_recording_the_lost_prepare_is_a_gap_without_a_clock(page: Page) -> None:
    scene = order_scenes.leader_dies_before_deciding()
    scene.recorded.clear()
    show(page, scene)
    assert rows(page)[7:12] == [
        "order_queue commits the order to the queue [1 3 2 1 1 0 0 0 0]",
        f"The Prepare of the {FIRST} was not stored",
        f"database votes yes, {FIRST} [1 3 2 1 1 0 0 1 0]",
        f"payment votes yes, {FIRST} [1 3 2 1 1 0 0 0 1]",
        f"order_executor asks for votes, {SECOND} [1 3 2 1 1 0 1 0 0]",
    ]
    assert arrows_to(page, f"database votes yes, {FIRST}") == [
        ["order_queue commits the order to the queue", "executor term 4"]
    ]
    expect(page.get_by_role("dialog")).to_contain_text("no recording")


def test_a_new_leader_delivers_the_decision_that_it_finds(page: Page) -> None:
    show(page, order_scenes.leader_dies_after_deciding())
    assert rows(page)[11:18] == [
        f"order_executor_1 decides to commit, {FIRST} [1 3 2 1 1 2 0 1 1]",
        "order_executor_1 crashes after it records the decision",
        "0.7 s pass",
        "order_executor_2 becomes the leader in term 5",
        "order_executor_2 finds the decision in its log",
        "order_executor_2 sends Decide to database",
        f"db-node1 commits, {FIRST} [1 3 2 1 1 2 0 2 1]",
    ]
    assert arrows_to(page, f"db-node1 commits, {FIRST}") == [["order_executor_2 sends Decide to database"]]
    found = arrows_to(page, "order_executor_2 finds the decision in its log")
    assert found == [[f"order_executor_1 decides to commit, {FIRST}"]]
    expect(page.locator(".order-log")).to_have_count(1)


def test_a_repeated_decide_causes_no_second_commit(page: Page) -> None:
    show(page, order_scenes.payment_dies_after_charging(retries=3))
    assert rows(page)[13:] == [
        f"payment-service commits, {FIRST} [1 3 2 1 1 2 1 2]",
        "The Acknowledgement from payment-service does not arrive",
        "payment-service crashes after it charges the customer",
        "order_executor_1 repeats Decide to payment; it does not arrive (3 times)",
        "payment-service restarts",
        "order_executor_1 repeats Decide to payment",
        AGAIN,
        "order_queue_1 records the result [1 3 2 1 2 2 2 2]",
    ]
    assert arrows_to(page, "order_queue_1 records the result") == [
        [f"db-node1 commits, {FIRST}", "executor 1"],
        [AGAIN, "executor 1"],
    ]


def test_a_call_that_the_channel_repeats_arrives_again(page: Page) -> None:
    show(page, order_scenes.payment_dies_after_charging(retries=0))
    assert rows(page)[15:18] == [
        "payment-service crashes after it charges the customer",
        "payment-service restarts",
        AGAIN,
    ]
    assert arrows_to(page, AGAIN) == [[f"order_executor_1 decides to commit, {FIRST}"]]


def test_two_checks_that_do_not_wait_for_each_other_are_marked_as_concurrent(page: Page) -> None:
    show(page, order_scenes.two_checks_are_concurrent())
    check_paths(page)
    page.locator(".order-row", has_text="C: the means of payment").click()
    assert rows(page)[2:7] == [
        "B: the user data is checked [1 2 0 0 0 0 0 0] before",
        "D: the user is checked for fraud [1 2 1 0 0 0 0 0] concurrent",
        "The order waits 0.6 s for C",
        "C: the means of payment is checked [1 3 0 0 0 0 0 0] selected",
        "E: the means of payment is checked for fraud [1 3 2 0 0 0 0 0] after",
    ]


def test_a_pause_shows_the_wait_for_event_d(page: Page) -> None:
    show(page, order_scenes.fraud_detection_is_paused())
    assert rows(page)[:14] == [
        "fraud_detection is paused",
        "orchestrator receives the checkout (abandoned run)",
        "A: the items are checked (abandoned run)",
        "B: the user data is checked (abandoned run)",
        "The order waits 2.3 s for D",
        "orchestrator receives the checkout [1 0 0 0 0 0 0 0]",
        "A: the items are checked [1 1 0 0 0 0 0 0]",
        "B: the user data is checked [1 2 0 0 0 0 0 0]",
        "The order waits 0.6 s for D",
        "fraud_detection resumes",
        "D: the user is checked for fraud [1 2 1 0 0 0 0 0]",
        "C: the means of payment is checked [1 3 1 0 0 0 0 0]",
        "E: the means of payment is checked for fraud [1 3 2 0 0 0 0 0]",
        "F: books are suggested [1 3 2 1 0 0 0 0]",
    ]
    band, lane = page.locator(".order-outage"), page.locator(".order-lane").nth(2)
    assert band.get_attribute("x1") == lane.get_attribute("x1")
    row_height = page.locator(".order-row").first.evaluate("(row) => row.offsetHeight")
    assert [float(band.get_attribute(end) or "") // row_height for end in ("y1", "y2")] == [0, 9]


def test_a_rejected_order_has_only_its_own_lanes_and_its_reason_stays_text(page: Page) -> None:
    scene = Scene()
    scene.verify("A")
    scene.reject("<b>The name</b> is missing.")
    show(page, scene)
    expect(page.locator(".order-host")).to_have_text(["orchestrator", "transaction verification", "queue"])
    assert rows(page)[-1] == "order_queue records that verification rejected the order [1 1 1]"
    expect(page.get_by_role("dialog")).to_contain_text("<b>The name</b> is missing.")


def test_a_selection_marks_the_other_events_by_word_and_shape(page: Page) -> None:
    show(page, order_scenes.leader_dies_before_deciding())
    page.get_by_text(f"db-node1 votes yes, {FIRST}", exact=True).click()
    relations = page.locator(".order-relation")
    # The new leader knows nothing of the first votes, so its Prepare is concurrent with them although it is later.
    expected = [*["before"] * 9, "selected", "concurrent", "concurrent", "after", "concurrent", *["after"] * 4]
    expect(relations).to_have_text(expected)
    expect(page.locator(".order-selection [role=status]")).to_have_text(
        "9 events happened before [1 3 2 1 1 1 0 1 0], 5 after it, and 3 concurrently."
    )
    shapes = page.locator(".order-rows [data-mark]").evaluate_all(
        "(marks) => marks.map((mark) => [mark.dataset.mark, mark.getAttribute('d')])"
    )
    shape_of = dict(shapes)
    assert {"before", "concurrent", "after"} <= shape_of.keys()
    assert len(set(shape_of.values())) == len(shape_of), "two kinds of mark look the same"

    for scheme, width in (("dark", 390), ("light", 1440)):
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size({"width": width, "height": 900})
        save_screenshot(page, f"lab-order-{scheme}")
        assert page.get_by_role("dialog").evaluate("(dialog) => dialog.scrollWidth <= dialog.clientWidth")
        assert violations(page, "#order-history") == []

    page.get_by_role("button", name="Clear the selection").click()
    expect(relations).to_have_text([""] * len(expected))


def test_the_keyboard_selects_and_a_growing_order_keeps_the_selection(page: Page) -> None:
    scene = order_scenes.enqueued()
    show(page, scene)
    page.get_by_role("region", name="Space-time diagram").focus()
    for key in ("Tab", "Space", "ArrowDown", "Enter"):
        page.keyboard.press(key)
    relations = page.locator(".order-relation")
    expect(relations).to_have_text(["before", "selected", *["after"] * 6])
    order_scenes.finish(scene)
    expect(relations).to_have_text(["before", "selected", *["after"] * 13])
    page.keyboard.press("ArrowDown")
    expect(relations).to_have_text(["before", "before", "selected", *["after"] * 12])
