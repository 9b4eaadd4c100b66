"""Follows docs/learn/exercises.md: runs its commands, presses its buttons, and looks for what its answers quote."""

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from assignments.marking.mistakes import MISTAKES
from assignments.marking.watchdog import mark_in_child
from bookstore.launcher.system import QUEUE_NODES
from bookstore.testing.running import RunningSystem
from tests.faults.model.rules import Rule
from tests.faults.model.saving import save_counterexample
from tests.faults.model.scenarios import explore_without, world_without
from tests.support.chromium import needs_chromium, new_page, save_screenshot
from tests.support.lab.saved import opened, save, steps_of

# Not in CI: it runs the course's marker for each exercise.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow, needs_chromium]

ROOT = Path(__file__).parents[3]
EXERCISES = dict(
    re.findall(r"^## (\d)\. (.*?)</details>", (ROOT / "docs/learn/exercises.md").read_text(), re.MULTILINE | re.DOTALL)
)
# What the last step of each saved file shows.
ENDINGS = {
    "3-broken": (".ring .role", ["leader, term 1", "follower, term 1", "leader, term 1"]),
    "3-restored": (".ring .role", ["leader, term 1", "follower, term 1", "candidate, term 1"]),
    "4-broken": (".logs td:nth-of-type(2)[data-entry=committed]", ["1", "2", "2"]),
    "4-restored": (".logs td:nth-of-type(2)[data-entry=committed]", ["2", "2"]),
    "5-broken": ("#progress ul li", ["A committed has charged 9.1", "A aborted holds nothing 9.1"]),
    "6-broken": ("#progress ul li", ["A committed has charged 9.2", "A aborted holds nothing 9.1"]),
}


@pytest.fixture
def page(browser: Browser, system: RunningSystem) -> Iterator[Page]:
    page = new_page(browser, viewport={"width": 1280, "height": 720}, reduced_motion="reduce")
    page.goto(system.state.lab)
    expect(page.locator("[data-role=follower]")).to_have_count(6)
    yield page
    page.context.close()


def quoted(text: str) -> list[str]:
    found = re.findall(r"`(.+?)`", text)
    assert found
    return found


def buttons_of(page: Page, number: str) -> list[Locator]:
    """Returns the buttons that the exercise's numbered instructions name."""
    instructions = " ".join(re.findall(r"^\d\. .*", EXERCISES[number], re.MULTILINE))
    return [page.get_by_role("button", name=name, exact=True) for name in re.findall(r"\*\*(.+?)\*\*", instructions)]


def sentences_between(page: Page, event: str, last: str) -> str:
    page.get_by_role("combobox", name="Follow").select_option("Queue")
    page.locator("#events").get_by_role("button", name=event).click()
    sentences = ""
    for _ in range(200):
        page.keyboard.press("ArrowRight")
        sentences += page.locator("#sentence").inner_text() + "\n"
        if last in sentences:
            return sentences
    raise AssertionError(sentences)


@pytest.mark.system
def test_exercise_1(page: Page, browser: Browser, tmp_path: Path) -> None:
    time_out, elect, save_button = buttons_of(page, "1")
    refused, timeout_now, granted = quoted(EXERCISES["1"])
    name = page.locator("#order_queue [data-role=follower]").first.get_attribute("id")
    node = page.locator(f"#{name}")
    term = int(node.locator(".term").inner_text())
    node.click()
    time_out.click()
    expect(page.locator("#events span")).to_contain_text(
        [f"{name} becomes a follower in term {term}", f"{name} starts a pre-vote", "run out by force"]
    )
    node.click()
    elect.click()
    expect(node.locator(".role")).to_have_text(f"leader, term {term + 1}")
    expect(save_button).to_be_visible()
    with opened(browser, save(page, tmp_path)) as replay:
        pre_vote = sentences_between(replay, "run out by force", "is asked to start")
        responses = set(re.findall(rf"(\S+) sends (PreVoteResponse .*) to {name}", pre_vote))
        assert responses == {(peer, refused) for peer in QUEUE_NODES if peer != name}
        election = sentences_between(replay, "is asked to start", f"{name} becomes leader")
        assert f"{name} receives {timeout_now}" in election
        assert f"{name} receives {granted}" in election


@pytest.mark.system
def test_exercise_2(page: Page) -> None:
    choose, run, next_button, save_button, diagram = buttons_of(page, "2")
    in_doubt, holds, *relations = quoted(EXERCISES["2"])
    choose.click()
    run.click()
    expect(page.locator("#experiment-state")).to_have_text("Done.")
    expect(next_button).to_be_enabled()
    cards = [page.locator("#payment li").first.text_content() for step in steps_of(page) if "crashes" in step]
    assert f"{in_doubt} {holds}" in cards[0]
    with page.expect_download():
        save_button.click()
    diagram.click()
    first_votes = page.locator(".order-row", has_text="votes yes, first attempt").locator(".order-relation")
    for event, relation in zip(("asks for votes, second attempt", "decides to commit"), relations, strict=True):
        page.locator(".order-row", has_text=event).click()
        expect(first_votes).to_have_text([relation] * 2)


@pytest.mark.parametrize("number", list(EXERCISES)[2:])
def test_a_guarantee_breaks_without_its_rule_and_holds_with_it(browser: Browser, tmp_path: Path, number: str) -> None:
    commands = re.findall(r"^\$ \.venv/bin/python (.*)", EXERCISES[number], re.MULTILINE)
    answers = re.findall(r"^\| (?:broken|restored) \|(.*)", EXERCISES[number], re.MULTILINE)
    for command, answer in zip(commands, answers, strict=True):
        arguments = [argument.replace("build/", f"{tmp_path}/") for argument in shlex.split(command)]
        output = subprocess.check_output([sys.executable, *arguments], cwd=ROOT, text=True)
        assert [words for words in quoted(answer) if words not in output] == [], output
    for name in (name for name in ENDINGS if name.startswith(number)):
        with opened(browser, tmp_path / f"{name}.html") as page:
            for place, _ in enumerate(steps_of(page), 1):
                save_screenshot(page, f"lab-exercise-{name}-{place}")
            assert ("is broken" in page.locator("#experiment-step").inner_text()) is name.endswith("broken")
            selector, texts = ENDINGS[name]
            expect(page.locator(selector)).to_have_text(texts)


@pytest.mark.parametrize("rule", Rule)
def test_every_counterexample_of_the_model_can_be_replayed(browser: Browser, tmp_path: Path, rule: Rule) -> None:
    world = world_without(rule)
    example = explore_without(rule, world).counter_example
    save_counterexample(tmp_path / "trace.html", rule, world, example)
    with opened(browser, tmp_path / "trace.html") as page:
        *steps, verdict = steps_of(page)
    assert len(steps) == len(example.trace)
    assert example.fault.what in verdict


@pytest.mark.parametrize(
    ("name", "selector", "texts"),
    [
        ("merge_overwrites", ".order-text", [f"your clock: [{it}]" for it in ("1 0 0", "2 0 0", "2 1 0", "1 2 0")]),
        ("votes_twice", ".ring .role", ["leader, term 1", "follower, term 1", "leader, term 1"]),
        ("accepts_a_lower_prepare", *ENDINGS["6-broken"]),
    ],
)
def test_the_counterexample_of_an_assignment_ends_with_the_harm(
    browser: Browser, tmp_path: Path, name: str, selector: str, texts: list[str]
) -> None:
    mistake = MISTAKES[name]
    verdict = mark_in_child(mistake.assignment, mistake.write(tmp_path), tmp_path / "run.html")
    with opened(browser, tmp_path / "run.html") as page:
        expect(page.locator(selector)).not_to_have_text(texts)
        *steps, last = steps_of(page)
        expect(page.locator(selector)).to_have_text(texts)
    assert tuple(steps) == verdict.steps
    assert verdict.message in last
