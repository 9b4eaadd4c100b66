"""Tests how the page shows participants and log entries, also on a projector."""

import itertools
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from order_executor.order_clock import COUNTS_PER_EPOCH
from tests.browser.lab_page.conftest import show_last
from tests.support.chromium import needs_chromium, violations
from tests.support.lab import scenes
from tests.support.lab.fake_lab import CLUSTERS, FakeLab
from tests.support.lab.scenes import NEW, OLD, VOTER
from utils.observe.recording import Event

pytestmark = [pytest.mark.slow, needs_chromium]

LEADER = "order_executor_1"
NODES = {"database": "db-node1", "payment": "payment-service"}
ATTEMPT = {"order_id": scenes.ORDER_ID, "epoch": 4, "attempt": 1}


def exchange(name: str, **fields: Any) -> list[Event]:
    """Returns a message between the leader and each participant."""
    events: list[Event] = []
    for participant, node in NODES.items():
        link = (LEADER, node) if name in ("Prepare", "Decide") else (node, LEADER)
        events += scenes.message(4_000, *link, name, participant=participant, **ATTEMPT | fields)
    return events


def prepare(**fields: Any) -> list[Event]:
    return exchange("Prepare", books=2, authorise=True, **fields)


def test_each_participant_shows_its_state_and_what_it_holds(page: Page, lab: FakeLab) -> None:
    nothing, held = ("holds nothing",) * 2, ("holds the money", "holds 2 copies")
    abort = [*exchange("Decide", commit=False), *exchange("Acknowledgement", done=True)]
    for events, phase, holdings, attempt in (
        (prepare(), "working", nothing, 1),
        (exchange("Vote", vote="commit"), "prepared", held, 1),
        ([scenes.happened(4_000, LEADER, "fault began", fault="pause")], "in doubt", held, 1),
        ([scenes.happened(4_000, LEADER, "fault ended", fault="pause"), *abort], "aborted", nothing, 1),
        ([*prepare(attempt=2), *exchange("Vote", vote="commit", attempt=2)], "prepared", held, 2),
        # The first attempt's messages arrive again, and are fenced off.
        ([*prepare(), *exchange("Vote", vote="refused"), *abort], "prepared", held, 2),
        ([*exchange("Resolve", attempt=2), *exchange("Decide", commit=True, attempt=2)], "in doubt", held, 2),
        (exchange("Acknowledgement", done=True, attempt=2), "committed", ("has charged", "sold 2 copies"), 2),
    ):
        show_last(page, lab, events)
        expect(page.locator("#progress ul li")).to_have_text([f"4f1d2c3b {phase} {it} 4.{attempt}" for it in holdings])
        is_over = phase in ("aborted", "committed")
        expect(page.locator("#payment-service .role")).to_have_text("running" if is_over else phase)


def test_an_inquiry_ends_the_doubt_without_an_acknowledgement(page: Page, lab: FakeLab) -> None:
    resolved = scenes.happened(4_000, "db-node1", "resolved", participant="database", commit=False, **ATTEMPT)
    show_last(page, lab, [*prepare(), *exchange("Vote", vote="commit"), *exchange("Resolve"), resolved])
    expect(page.locator("#progress ul strong")).to_have_text(["in doubt", "aborted"])


def loaded(participant: str, *orders: dict[str, Any]) -> Event:
    return scenes.happened(4_000, "lab", "in doubt loaded", participant=participant, orders=orders)


def test_a_late_page_shows_the_loaded_orders_in_doubt_until_they_end(page: Page, lab: FakeLab) -> None:
    order = {**ATTEMPT, "epoch": 3, "order_number": "000-037"}
    rows = page.locator("#progress ul li")
    show_last(page, lab, [loaded("database", order | {"books": 2}), loaded("payment", order | {"authorise": True})])
    expect(rows).to_have_text([f"000-037 in doubt holds {it} 3.1" for it in ("the money", "2 copies")])
    # Payment's Decide is older than the recording, so its acknowledgement does not show the outcome.
    decide = scenes.message(4_000, LEADER, "db-node1", "Decide", participant="database", commit=True, **order)
    ends = [*decide, *exchange("Acknowledgement", done=True, epoch=3), loaded("database"), loaded("payment")]
    show_last(page, lab, ends)
    expect(rows).to_have_text(["000-037 committed sold 2 copies 3.1"])


def test_a_late_page_shows_the_content_of_a_loaded_entry(page: Page, lab: FakeLab) -> None:
    show_last(page, lab, [scenes.happened(4_000, VOTER, "entries loaded", contents=[[1_260, 5, "MarkRecorded"]])])
    expect(page.locator("#order_queue tfoot")).to_have_text("Entry 1,260 · MarkRecorded")


def test_a_disc_labels_its_number_as_the_term(page: Page) -> None:
    assert page.locator(f"#{NEW} .term").evaluate("(it) => getComputedStyle(it, '::before').content") == '"term"'


def test_conflicting_entries_show_their_own_contents(page: Page, lab: FakeLab) -> None:
    created = {OLD: [[1_201, 4, "Enqueue: order 4f1d2c3b"]], NEW: [[1_201, 5, "no-op"], [1_260, 5, "MarkRecorded"]]}
    lab.record(scenes.happened(4_000, node, "entries created", contents=created[node]) for node in created)
    show_last(page, lab, scenes.message(4_000, NEW, VOTER, "AppendEntries", entries=[[1_201, 5]]))
    for node, content in ((OLD, "Enqueue: order 4f1d2c3b"), (VOTER, "no-op")):
        expect(page.locator(f"#{node}-log td").nth(2)).to_have_attribute("title", f"Entry 1,201 · {content}")
    expect(page.locator("#fields dd").first).to_have_text("no-op")
    expect(page.locator("tfoot")).to_have_text(
        ["Entry 1,260 · MarkRecorded", *["Entry 1,200 · content not recorded"] * 2]
    )


def test_a_projector_shows_one_cluster_with_large_text(page: Page, lab: FakeLab) -> None:
    page.set_viewport_size({"width": 1280, "height": 720})
    show_last(page, lab, [*prepare(), *exchange("Vote", vote="commit")])
    parts = ("#experiments", "#details", "#order_executor", "#payment", "#database", "#message-title")
    for part in parts:
        expect(page.locator(part)).to_be_in_viewport(ratio=1)
    page.get_by_role("button", name="Projector").click()
    page.locator("#experiment-before-decision").click()
    expect(page.locator("#clusters > :visible")).to_have_id("order_executor")
    for part in parts:
        expect(page.locator(part)).to_be_in_viewport(ratio=1)
    assert page.locator(f"#{LEADER} .role").evaluate("(role) => parseFloat(getComputedStyle(role).fontSize)") >= 17
    assert violations(page) == []
    page.get_by_role("button", name="Projector").click()
    expect(page.locator("#clusters > :visible")).to_have_count(3)


def test_a_prepare_shows_its_leaders_own_count(page: Page, lab: FakeLab) -> None:
    clock = {"order_queue": 1, "order_executor": 3 * COUNTS_PER_EPOCH + 1}
    show_last(page, lab, scenes.message(4_000, "order_executor_1", "db-node1", "Prepare", clock=clock))
    expect(page.locator("#fields dd")).to_have_text("order_queue 1, order_executor_1 1")


def test_the_name_of_a_vote_covers_no_node(page: Page, lab: FakeLab) -> None:
    links = itertools.product([*CLUSTERS["db_node"], "payment-service"], CLUSTERS["order_executor"])
    events = [event for link in links for event in scenes.message(4_000, *link, "Vote", vote="commit")]
    show_last(page, lab, events)
    for _ in events:
        expect(page.locator("#message-title")).to_be_visible()
        covered = page.locator(".node .disc, .node .labels > :not(:empty)").evaluate_all("""(parts) => {
            const a = document.getElementById("message-title").getBoundingClientRect();
            const overlaps = (b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
            return parts.filter((part) => overlaps(part.getBoundingClientRect())).map((part) => part.textContent);
        }""")
        assert covered == [], page.locator("#sentence").inner_text()
        page.keyboard.press("ArrowLeft")
