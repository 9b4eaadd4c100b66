"""Tests the lab's page in a real browser, with sample data."""

import pytest
from playwright.sync_api import Page, expect

from lab.faults.fault import Fault, FaultKind, check
from lab.faults.in_protocols import messages_of
from tests.browser.lab_page.conftest import SCREENS, go_to, show_last
from tests.support.chromium import needs_chromium, save_screenshot, violations
from tests.support.lab import scenes
from tests.support.lab.fake_lab import CLUSTERS, FakeLab
from tests.support.lab.scenes import NEW, OLD, VOTER
from tests.support.waiting import eventually
from utils.cluster.topology import ProcessState, cluster_of
from utils.observe.recording import StateChanged

# Not in CI: drawing the lab takes much CPU time. In CI, tests/e2e/test_readme.py and the Compose step use the lab's
# page.
pytestmark = [pytest.mark.not_in_ci, needs_chromium]


def log_of(page: Page, node: str) -> list[str]:
    """Returns each drawn entry as its term and the first letters of its look."""
    looks = "(cells) => cells.map((cell) => `${cell.textContent} ${cell.dataset.entry.slice(0, 3)}`.trim())"
    return list(page.locator(f"#{node}-log [data-entry]").evaluate_all(looks))


def timer_of(page: Page, node: str) -> int:
    """Returns the percentage of the election timer that is left."""
    return int((page.locator(f"#{node} .timer").get_attribute("stroke-dasharray") or "").split()[0])


def everything(page: Page) -> None:
    expect(page.locator("#promise-charges")).to_contain_text("broken")
    expect(page.locator("#counts")).to_contain_text("1,204")


def a_step(page: Page) -> None:
    go_to(page, "becomes a candidate")
    for _ in range(3):
        page.get_by_role("button", name="Step forward").click()
    expect(page.locator("#messages button")).to_have_count(2)


def a_process(page: Page) -> None:
    page.locator("#order_queue_1").click()
    expect(page.get_by_role("dialog")).to_contain_text("Now partitioned: no packets.")


@pytest.mark.parametrize("page", SCREENS, indirect=True)
def test_every_state_fits_the_screen_and_is_accessible(page: Page, request: pytest.FixtureRequest) -> None:
    screen = request.node.callspec.params["page"]
    for reach in (everything, a_step, a_process):
        reach(page)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        for scheme in ("light", "dark"):
            page.emulate_media(color_scheme=scheme)
            save_screenshot(page, f"lab-{reach.__name__}-{screen}-{scheme}", full_page=True)
            assert violations(page) == []
        page.keyboard.press("Escape")


def test_a_process_is_offered_its_own_crash_points(page: Page) -> None:
    for name in ("order_queue_1", "order_executor_1", "db-node1", "payment-service"):
        page.locator(f"#{name}").click()
        options = page.locator("#point option").evaluate_all("(options) => options.map((option) => option.value)")
        for point in options:
            check(Fault(FaultKind.DIE_AT, name, 3, point=point))
        assert options
        expect(page.locator("#message option")).to_have_text(list(messages_of(cluster_of(name))))
        page.keyboard.press("Escape")
    page.locator("#suggestions").click()
    expect(page.get_by_role("button", name="Let it die there")).to_have_count(0)


def test_postgresql_is_offered_no_network_fault(page: Page, lab: FakeLab) -> None:
    lab.put({"processes": [ProcessState("postgres", 15432, 4712, healthy=True, restarts=0)]})
    page.locator("#postgres").click()
    expect(page.get_by_role("dialog").get_by_role("button")).to_have_text(
        ["Kill it", "Keep it down", "Pause it", "Close"]
    )


def test_everything_works_by_keyboard_and_only_changes_are_drawn(page: Page, lab: FakeLab) -> None:
    page.locator("#db-node1").press("Enter")
    page.get_by_label("The fault lasts").select_option("30 s")
    page.get_by_role("button", name="Pause it").press("Enter")
    expect(page.get_by_role("dialog")).to_have_count(0)
    page.locator("#db-node1").press("Enter")
    page.get_by_role("button", name="Partition it there").press("Enter")
    page.get_by_role("button", name="One order").press("Enter")
    page.get_by_role("button", name="End all faults").press("Enter")
    eventually(lambda: len(lab.requests) >= 4, "the lab has received four requests")
    partition = Fault(FaultKind.PARTITION, "db-node1", 30, point="database-prepare-before-service")
    assert lab.requests == [Fault(FaultKind.PAUSE, "db-node1", 30), partition, "order", "heal"]

    page.get_by_role("button", name="Pause", exact=True).press("Enter")
    page.evaluate("""() => {
        window.changed = 0;
        new MutationObserver((changes) => (window.changed += changes.length))
            .observe(document.querySelector("main"), { subtree: true, childList: true, characterData: true });
    }""")
    lab.put({"queue": scenes.scene()["queue"] | {"ended": 1_222}})
    expect(page.locator("#queue-summary")).to_contain_text("1,222 completed")
    page.get_by_role("button", name="Pause", exact=True).press("Enter")
    assert page.evaluate("window.changed") == 1


def test_a_lecture_needs_no_scrolling(page: Page) -> None:
    logs = (f"#{cluster}-logs" for cluster in CLUSTERS)
    for part in (
        "header",
        "#experiments",
        "#payment-service",
        *logs,
        "section.legend",
        "#events",
        "#details",
        "#latest",
    ):
        box = page.locator(part).bounding_box()
        assert box
        assert box["y"] + box["height"] <= SCREENS["desktop"][1], part


def test_the_nodes_stay_in_view_with_the_selected_event_on_a_small_screen(page: Page) -> None:
    page.set_viewport_size({"width": 1280, "height": 720})
    go_to(page, "becomes a candidate")
    for part in page.locator(".ring, #events [data-shown=true], #sentence").all():
        expect(part).to_be_in_viewport(ratio=0.99)
    expect(page.locator("#events [data-shown=true]")).to_contain_text("becomes a candidate")


def test_bully_is_drawn_in_its_own_words_and_is_offered_only_its_own_faults(page: Page, lab: FakeLab) -> None:
    show_last(page, lab, scenes.bully_election())
    expect(page.locator("#order_executor h2")).to_contain_text("Bully")
    expect(page.locator("#order_executor .role")).to_have_text(["follower, epoch 4", "leader, epoch 5", "was follower"])
    expect(page.locator("#order_executor .term")).to_have_text(["1", "2", "✕"])
    go_to(page, "order_executor_1 starts an election")
    sentences = []
    for _ in range(13):
        page.keyboard.press("ArrowRight")
        sentences.append(page.locator("#sentence").inner_text().replace("order_executor_", ""))
        assert page.locator("#messages [data-current=true]").count() == (
            "sends" in sentences[-1] or "receives" in sentences[-1]
        )
    assert sentences == [
        "1 sends Election to 2",
        "2 receives Election from 1",
        "2 starts an election",
        "2 sends Answer to 1",
        "1 receives Answer from 2",
        "1 waits for an announcement",
        "2 makes itself the leader",
        "2 sends Coordinator (announcement) to 1",
        "1 receives Coordinator (announcement) from 2",
        "1 follows 2",
        "2 has raised the epoch in the database to 5",
        # The repeated announcement counts as a heartbeat, so it is no step.
        *["2 now knows epoch 5"] * 2,
    ]
    faults = page.get_by_role("dialog").locator(".faults button:visible")
    anywhere = ["Kill it", "Keep it down", "Pause it", "Partition it", "One-way partition", "Slow network"]
    page.locator("#order_executor_1").click()
    expect(faults).to_have_text(anywhere)
    page.keyboard.press("Escape")
    page.locator("#order_executor_2").click()
    expect(faults).to_have_text(
        [*anywhere, "Drop the next one", "Let it die there", "Freeze it there", "Partition it there"]
    )
    expect(page.locator("#message option")).to_have_text(["Vote", "Acknowledgement"])


def test_a_partitioned_leaders_log_diverges_and_is_repaired(page: Page, lab: FakeLab) -> None:
    faulty = page.locator(f"#{OLD}, #order_executor_3, #db-node3")
    expect(faulty.locator(".note")).to_have_text(["partitioned for 3 s", "paused for 2 s", "down for 2 s"])
    expect(faulty.locator(".role")).to_have_text(["leader, term 4", "follower, term 4", "was follower"])
    expect(page.locator("#order_queue caption")).to_have_text(
        "Log indices 1,199\N{EN DASH}1,203 and 1,257\N{EN DASH}1,260"
    )
    assert log_of(page, OLD) == ["4 com"] * 2 + ["4 con"] * 3 + [""] * 5
    assert log_of(page, NEW) == ["4 com"] * 2 + ["5 com"] * 3 + [""] + ["5 com"] * 4
    expect(page.locator("#order_queue td.commit")).to_have_text(["1,200", "1,260", "1,260"])
    # Neither leader lags, although the old one's log is shorter.
    expect(page.locator("#order_queue td.lag")).to_have_text(["", "", ""])
    expect(page.locator("#order_queue-elections")).to_have_text("term 5 node 2 won with 2 of 3 votes (from 2, 3)")

    lab.record([scenes.state(3_300, OLD, "follower", last_index=1_203)])
    expect(page.locator("#order_queue td.lag")).to_have_text(["60", "", ""])
    lab.record(scenes.repair())
    expect(page.locator(f"#{OLD} .role")).to_have_text("follower, term 5")
    assert log_of(page, OLD) == log_of(page, NEW)
    expect(page.locator(f"#{OLD}-log [data-repaired=true]")).to_have_text(["5", "5", "5"])
    expect(page.locator("#order_queue-elections")).to_have_text("term 5 node 2 won with 2 of 3 votes (from 2, 3)")
    expect(page.locator("#events")).to_contain_text(f"{OLD} deletes its conflicting entries 1,201\N{EN DASH}1,203")
    go_to(page, "deletes its conflicting entries")
    page.keyboard.press("ArrowRight")
    expect(page.locator("#sentence")).to_contain_text("appends entries 1,201\N{EN DASH}1,260")


def test_an_election_is_stepped_through_message_by_message(page: Page) -> None:
    sentence = page.locator("#sentence")
    go_to(page, f"{OLD} is partitioned")
    assert timer_of(page, NEW) == 75
    page.keyboard.press("ArrowRight")
    assert log_of(page, OLD)[-4:] == ["4 com", "4 unc", "4 unc", "4 unc"]
    page.keyboard.press("ArrowRight")
    expect(page.locator("#fate")).to_contain_text("Lost")
    expect(page.locator("#messages [data-lost=true]")).to_have_count(1)

    # The database's heartbeat and its response are steps only on request.
    page.keyboard.press("ArrowRight")
    expect(sentence).to_have_text("db-node3 is killed and kept down")
    assert timer_of(page, NEW) == 25
    page.get_by_label("Step through").select_option("Every message")
    page.keyboard.press("ArrowLeft")
    expect(sentence).to_have_text("db-node1 receives AppendEntriesResponse (success) from db-node2")

    page.get_by_role("combobox", name="Follow").select_option("Queue")
    for text, votes in (
        (f"{NEW} becomes a candidate in term 5", "1 of 3 votes"),
        (f"{NEW} sends RequestVote to {OLD}", "1 of 3 votes"),
        (f"{NEW} sends RequestVote to {VOTER}", "1 of 3 votes"),
        (f"{VOTER} receives RequestVote from {NEW}", "1 of 3 votes"),
        (f"{VOTER} moves to term 5, votes for {NEW}", "1 of 3 votes"),
        (f"{VOTER} sends RequestVoteResponse (granted) to {NEW}", "1 of 3 votes"),
        (f"{NEW} receives RequestVoteResponse (granted) from {VOTER}", "2 of 3 votes"),
        (f"{NEW} becomes leader in term 5", ""),
    ):
        page.keyboard.press("ArrowRight")
        assert (sentence.inner_text(), page.locator(f"#{NEW} .note").inner_text()) == (text, votes)
    expect(page.locator(f"#{OLD} .note")).to_have_text("partitioned for 0 s")
    page.locator("#messages").get_by_role("button", name="sends RequestVote to").press("Enter")
    expect(page.locator("#fields div")).to_have_text(["term5", "last_log_index1200", "last_log_term4"])


def test_a_probe_a_split_vote_and_a_skipped_term_are_drawn_and_told(page: Page, lab: FakeLab) -> None:
    lab.record(scenes.split_vote())
    events = page.locator("#events")
    expect(events).to_contain_text("db-node1 moves to term 6, skips term 5")
    expect(events).to_contain_text("db-node2 has no majority in term 5 (a split vote with db-node3), starts a pre-vote")
    go_to(page, "db-node3 recovers as a follower in term 4, and reads voted_for db-node1 from its disk")
    expect(page.locator("#db-node3 .note")).to_have_text("vote on disk: 1")
    go_to(page, "db-node1 is killed")
    assert timer_of(page, "db-node2") == 96
    go_to(page, "db-node2 probes its leader db-node1 and is refused, so its election timer jumps from 375 to 100 ms")
    assert timer_of(page, "db-node2") == 25
    expect(page.locator("#db-node2 .note")).to_have_text("probe refused")
    expect(page.locator("#message-title")).to_have_text("Probe (refused)")


def test_a_reloaded_page_lists_no_recovery_without_its_fault(page: Page, lab: FakeLab) -> None:
    lab.record([*scenes.repair(), *(scenes.happened(4_100, "suggestions", what) for what in ("exited", "started"))])
    expect(page.locator("#events span")).to_contain_text(["suggestions has restarted", "is no longer partitioned"])
    page.reload()
    expect(page.locator("#events span")).to_have_text(
        ["order_executor_3 is paused", "db-node3 is killed and kept down"]
    )


def test_slow_motion_runs_on_the_recordings_clock_and_waits_for_messages(page: Page) -> None:
    page.clock.install(time=0)
    page.clock.pause_at(3_600)
    go_to(page, f"{OLD} is partitioned")
    page.get_by_role("button", name="Replay slowly").click()
    page.clock.run_for(2_100)
    # A tenth of that time has passed: 90 ms are left of the timer's 400, give or take one picture.
    assert timer_of(page, NEW) in (22, 23)
    expect(page.locator("#db-node3 .note")).to_have_text("down for 0 s")
    # The RequestVote took 1.5 ms, but is on its way for much longer than 15 ms.
    page.clock.run_for(1_400)
    expect(page.locator("#sentence")).to_have_text(f"{NEW} sends RequestVote to {VOTER}")
    page.clock.run_for(400)
    expect(page.locator(f"#{VOTER} .note")).to_have_text("voted for 2")
    page.clock.fast_forward(60_000)
    expect(page.locator("#mode")).to_have_text("Live.")


def test_an_order_from_the_shop_can_be_followed(page: Page, lab: FakeLab) -> None:
    row = page.locator("#latest li", has_text="000-037")
    expect(row.locator("span")).to_have_text(["2 books", "in the queue"])
    expect(row.get_by_role("button")).to_have_attribute("title", "000-037 (77aa0c1e)")
    expect(page.locator("#queue li").last).to_have_text("1 book, no. 000-079")
    lab.record(scenes.repair())
    expect(row.locator(".state")).to_have_text("approved in 2.0 s")
    expect(page.locator("#latest [data-state=rejected]")).to_have_text("rejected: The payment was declined.")
    row.get_by_role("button").click()
    expect(page.get_by_role("dialog")).to_contain_text(f"Order {scenes.SHOP_ORDER_ID[:8]}")
    page.keyboard.press("Escape")
    page.get_by_label("Position in the recording").press("Home")
    expect(row).to_have_count(0)


def test_an_order_from_before_the_recording_is_listed_but_a_replay_shows_no_later_one(page: Page, lab: FakeLab) -> None:
    ids = (scenes.SHOP_ORDER_ID, "e" * 32)
    lab.put({"completed": [{"id": order_id, "books": 3, "outcome": "approved"} for order_id in ids]})
    recorded, earlier = (page.locator(f"#latest li[data-key='{order_id}']") for order_id in ids)
    expect(earlier.locator("span")).to_have_text(["3 books", "approved"])
    expect(recorded).to_have_count(1)
    page.get_by_label("Position in the recording").press("Home")
    expect(recorded).to_have_count(0)
    earlier.get_by_role("button").click()
    expect(page.get_by_role("dialog")).to_contain_text("no recording")


def test_each_count_says_which_orders_it_covers(page: Page) -> None:
    expect(page.get_by_role("region", name="simulated orders only")).to_contain_text("1,223 accepted")
    expect(page.get_by_role("region", name="all orders")).to_contain_text("1,221 completed since the shop was created")
    expect(page.locator("section:has(#counts)")).to_contain_text("do not count")


def test_the_stream_button_and_the_latest_order_are_near_the_top(page: Page) -> None:
    for width in (1280, 1024, 390):
        page.set_viewport_size({"width": width, "height": 800})
        for part in (page.get_by_role("button", name="A steady stream"), page.locator("#latest li").first):
            box = part.bounding_box()
            assert box
            assert box["y"] < 300, width


def test_a_tall_screen_shows_six_of_the_latest_orders_whole(page: Page, lab: FakeLab) -> None:
    page.set_viewport_size({"width": 1400, "height": 1000})
    lab.put({"completed": [{"id": digit * 32, "books": 3, "outcome": "approved"} for digit in "123456"]})
    expect(page.locator("#latest li").nth(5)).to_be_in_viewport(ratio=0.99)
    expect(page.locator("#details")).to_be_in_viewport(ratio=0.99)


def test_the_legend_has_the_colours_of_the_committed_entries(page: Page) -> None:
    def colours(part: str) -> set[str]:
        entries = page.locator(f"{part} [data-entry=committed]")
        return set(entries.evaluate_all("(entries) => entries.map((entry) => getComputedStyle(entry).backgroundColor)"))

    assert colours(".legend") == colours(".logs")
    go_to(page, f"{OLD} is partitioned")
    expect(page.locator(f"#{NEW} .role")).to_have_text("follower, term 4")
    assert colours(".legend") == colours(".logs")


def test_the_recording_is_bounded_but_keeps_what_is_shown_and_held(page: Page) -> None:
    kept = page.evaluate("""async () => {
        const { Recording, EVENTS_MAX } = await import("./js/recording.js");
        const recording = new Recording();
        let number = 0;
        const add = (length) => recording.add(Array.from({ length }, () => ({
            kind: "state", node: "db-node1", role: "leader", number: ++number, at_ms: number, last_index: number })));
        add(60_000);
        recording.hold(5_000);
        recording.showAt(59_000);
        add(EVENTS_MAX);
        const shown = [1, 5_000, 20_000, 58_000, 60_000, number].map((each) => {
            recording.showAt(each);
            return recording.shown.frame.nodes["db-node1"].last_index;
        });
        return { shown, isBounded: recording.entries.length <= EVENTS_MAX };
    }""")
    assert kept == {"shown": [5_000, 5_000, 20_000, 58_000, 60_000, 140_000], "isBounded": True}


def test_other_sizes_and_engines_are_drawn(page: Page, lab: FakeLab) -> None:
    five = [f"db-node{number}" for number in range(1, 6)]
    lab.put({"clusters": CLUSTERS | {"order_queue": [NEW], "db_node": five}})
    lab.record([StateChanged("follower", 9, node=name) for name in CLUSTERS["order_executor"]])
    lab.record([scenes.state(5_000, name, "follower") for name in five[3:]])
    lab.record([scenes.happened(5_000, "db-node4", "silent")])
    page.reload()
    expect(page.locator("#db-node4 .note")).to_contain_text("silent for")
    expect(page.locator("#order_executor_1 .role")).to_have_text("follower, term 9")
    expect(page.locator("#order_executor-logs")).to_be_hidden()
    overlaps = page.locator(".ring .node").evaluate_all("""(nodes) => {
        const boxes = nodes.map((node) => node.getBoundingClientRect());
        const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
        return boxes.map((a) => boxes.some((b) => a !== b && overlap(a, b)));
    }""")
    save_screenshot(page, "lab-other-clusters")
    assert overlaps == [False] * 9


@pytest.mark.parametrize(("fault", "end"), [("down", "fault ended"), ("kill", "started"), ("die-at", "started")])
def test_a_killed_node_stays_down_until_it_restarts(page: Page, lab: FakeLab, fault: str, end: str) -> None:
    # The fault is recorded just before the signal is sent, so the node can still record a state.
    killed = [scenes.happened(4_000, VOTER, "fault began", fault=fault), scenes.state(4_001, VOTER, "follower", 5)]
    restarted = [scenes.happened(5_000, VOTER, end, fault=fault), scenes.state(6_000, VOTER, "follower", 5)]
    for events, condition in ((killed, "down"), (restarted, "up")):
        show_last(page, lab, events)
        assert page.locator(f"#{VOTER}").get_attribute("data-condition") == condition
    expect(page.locator("#events").get_by_text(f"{VOTER} recovers")).to_have_count(1)
