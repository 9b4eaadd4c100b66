"""Runs every experiment in Chromium against a real bookstore, and checks what the page draws and says."""

import itertools
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from bookstore.testing.running import RunningSystem
from lab.experiments import SCENARIOS
from tests.browser.lab.diagram import check_paths
from tests.support.chromium import needs_chromium, new_page, save_screenshot, violations
from tests.support.lab.invariants import check_frames
from tests.support.lab.logs import Logs
from tests.support.lab.saved import frames_of, opened, picture_of, save, steps_of
from tests.support.lab.sentences import check_sentences
from tests.support.waiting import eventually
from utils.cluster.topology import NODE_PREFIXES

# Not in CI: it needs shops of its own, and waits for the faults of every experiment.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_chromium, pytest.mark.timeout(600)]

# What the participants' cards must show while a step has these words.
PHASES = {"vote to commit the": "prepared", "are in doubt": "in doubt", "have committed": "committed"}


@pytest.fixture(scope="module")
def system(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningSystem]:
    """At DEBUG, the services log the events A to F, and a killed process loses no line."""
    settings = {"LOG_LEVEL": "DEBUG", "EXECUTOR_ELECTION": request.param}
    with RunningSystem(tmp_path_factory.mktemp("experiments"), settings) as system:
        yield system


@pytest.fixture
def page(browser: Browser, system: RunningSystem) -> Iterator[Page]:
    eventually(lambda: all(process.healthy for process in system.state.processes), "all processes are healthy", 120)
    # Without slow motion, Next pauses at the step's event immediately.
    page = new_page(browser, viewport={"width": 1280, "height": 720}, reduced_motion="reduce")
    errors: list[Exception] = []
    page.on("pageerror", lambda error: errors.append(error))  # noqa: PLW0108 Playwright cannot wrap a builtin
    page.add_init_script(path=Path(__file__).with_name("probe.js"))
    page.goto(system.state.lab)
    page.evaluate("keepFrames()")
    for cluster in NODE_PREFIXES:
        expect(page.locator(f"#{cluster} [data-role=leader]")).to_have_count(1)
    yield page
    page.context.close()
    assert not errors


@pytest.mark.parametrize(
    ("system", "name"),
    [*(("raft", name) for name in SCENARIOS if name != "bully"), ("bully", "bully"), ("bully", "payment")],
    indirect=["system"],
    scope="module",
)
def test_an_experiment_draws_and_says_only_what_happened(
    page: Page, system: RunningSystem, name: str, tmp_path: Path
) -> None:
    page.locator(f"#experiment-{name}").click()
    page.get_by_role("button", name="Run it").click()
    state = page.locator("#experiment-state")
    expect(state.get_by_text("Done.").or_(state.get_by_text("Failed."))).to_be_visible()
    assert state.inner_text() == "Done.", page.locator("#experiment-failure").inner_text()
    progress = page.evaluate("progress")

    sentences, pictures = read_steps(page, progress)
    expect(page.locator("#experiment-theory")).to_be_visible()

    changes = json.loads(page.evaluate("frameChanges()"))
    numbers = {event["number"] for event, _ in changes}
    assert numbers >= set(range(progress["first_event"], progress["steps"][-1]["events"][-1] + 1))
    check_frames(changes)
    comparison = page.evaluate("compareWithDom()")
    assert comparison["drawn"]
    assert not comparison["differences"]

    # A killed process shows in its log only when it has restarted.
    eventually(lambda: all(process.healthy for process in system.state.processes), "all processes are healthy", 120)
    check_sentences(sentences, Logs.read(system.data_directory / "logs", progress["started_ms"], progress["order_id"]))

    diagram = read_diagram(page, progress)
    span = (progress["first_event"], progress["steps"][-1]["events"][-1])
    with opened(page.context.browser, save(page, tmp_path)) as replay:
        frames = frames_of(replay, *span)
        assert len(frames) == span[1] - span[0] + 1
        assert frames == frames_of(page, *span)
        assert [picture_of(replay) for _ in steps_of(replay)] == pictures
        assert read_diagram(replay, progress) == diagram


@pytest.mark.parametrize("system", ["raft"], indirect=True)
def test_a_stopped_experiment_says_so_and_its_steps_can_still_be_read(page: Page) -> None:
    page.locator("#experiment-majority").click()
    page.get_by_role("button", name="Run it").click()
    # After the pre-votes, this experiment waits until the shop gives up on a request.
    is_told = "progress.state === 'running' && progress.steps.some(({ text }) => text.includes('pre-vote'))"
    eventually(lambda: page.evaluate(is_told), "the pre-votes are told", 120)
    page.get_by_role("button", name="End all faults").click()
    expect(page.locator("#experiment-failure")).to_contain_text("stopped")
    steps = list(steps_of(page))
    assert "pre-vote" in steps[-1]
    for _ in itertools.takewhile(lambda step: "are killed" not in step, reversed(steps)):
        page.locator("#experiment-back").click()
    expect(page.locator("#experiment-step")).to_contain_text("are killed")
    expect(page.locator("#order_queue button[data-condition=down]")).to_have_count(2)
    expect(page.locator("#experiment-theory")).to_be_hidden()
    assert violations(page, "#experiments") == []
    page.get_by_role("button", name="All experiments").click()
    expect(page.locator("#order_queue button[data-condition=up]")).to_have_count(3)


def read_steps(page: Page, progress: dict[str, Any]) -> tuple[list[str], list[object]]:
    """Returns each step's sentence and picture. The run is over, but the page must still be at its first step."""
    sentences, pictures, steps = [], [], progress["steps"]
    for place, step in enumerate(steps, 1):
        expect(page.locator("#experiment-count")).to_have_text(f"Step {place} of {len(steps)}")
        assert page.evaluate("[recording.mode, recording.shown.event.number]") == ["paused", step["events"][-1]]
        sentences.append(page.locator("#experiment-step").inner_text())
        expect(page.locator("#experiment-step")).to_be_in_viewport(ratio=1)
        pictures.append(picture_of(page))
        check_cards(page, sentences[-1], progress["order_id"])
        save_screenshot(page, f"lab-experiment-{progress['name']}-{place}")
        if place < len(steps):
            page.locator("#experiment-next").click()
    return sentences, pictures


def read_diagram(page: Page, progress: dict[str, Any]) -> str:
    page.get_by_role("button", name="Show the order's diagram").click()
    expect(page.locator("#order-history-heading")).to_contain_text(progress["order_id"][:8])
    diagram = page.locator(".space-time").inner_html()
    save_screenshot(page.locator(".space-time"), f"lab-experiment-{progress['name']}-diagram")
    check_paths(page)
    page.keyboard.press("Escape")
    return diagram


def check_cards(page: Page, sentence: str, order_id: str) -> None:
    for words, phase in PHASES.items():
        if words in sentence:
            assert page.locator(f"#progress [data-key='{order_id}'] strong").all_inner_texts() == [phase] * 2
    if told := re.search(r"Event (\w) .*(\[.*\])", sentence):
        assert page.locator("#verification [data-latest=true]").inner_text().split() == [told[1], *told[2].split()]
