"""The timeline turns the processes' shared file into numbered events, with bounded memory and no unnoticed gap."""
# ruff: noqa: ASYNC240

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from lab import order_events, recording_file, timeline as timeline_module
from lab.board import Board
from lab.timeline import EVENTS_LOST, Timeline
from utils.observe import recording
from utils.observe.recording import Happened, MessageReceived, MessageSent, Recorder, StateChanged

ATTEMPT = {"order_id": "a1", "epoch": 1, "attempt": 1}


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "recording" / "events.jsonl"


@contextlib.asynccontextmanager
async def running(timeline: Timeline) -> AsyncIterator[Timeline]:
    task = asyncio.create_task(timeline.run())
    await asyncio.sleep(0)
    try:
        yield timeline
    finally:
        task.cancel()
        await asyncio.wait((task,))


@pytest.fixture
async def timeline(path: Path) -> AsyncIterator[Timeline]:
    async with running(Timeline(path)) as timeline:
        yield timeline


def whats(events: Any) -> list[str]:
    return [event.get("what") or event.get("message") or event["role"] for event in events]


def with_events(*events: recording.Event) -> Timeline:
    timeline = Timeline()
    for event in events:
        timeline.add(event)
    return timeline


async def test_processes_record_only_while_the_timeline_runs(path: Path) -> None:
    path.parent.mkdir()
    path.write_text('{"kind":"happened","what":"left by a killed lab"}\n')
    timeline = Timeline(path)
    assert not path.exists()
    async with running(timeline):
        assert path.stat().st_mode & 0o077 == 0
        Recorder(str(path), "a").record(Happened("one"))
        timeline.note("b", "two")
        assert [(event["number"], event["node"]) for event in timeline.events] == [(1, "a"), (2, "b")]
    assert (list(path.parent.iterdir()), list(timeline.events), timeline.number) == ([], [], 2)
    assert not Recorder(str(path), "a").is_on()


async def test_a_write_that_began_before_the_file_was_replaced_keeps_its_place(
    timeline: Timeline, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recording_file, "REPLACE_BYTES", 1)
    recorder = Recorder(str(path), "a")
    late = os.open(path, os.O_WRONLY | os.O_APPEND)
    recorder.record(Happened("first"))
    timeline.catch_up()
    assert path.stat().st_size == 0
    os.write(late, b'{"kind":"happened","what":"cause"}\n')
    os.close(late)
    recorder.record(Happened("effect"))
    timeline.catch_up()
    assert whats(timeline.events) == ["first", "cause", "effect"]


@pytest.mark.parametrize("line", [b'{"kind":"hap', b"\xff\n", b"[1]\n", b'{"kind":"state"}\n', b'{"kind":"new"}\n'])
async def test_a_torn_or_foreign_line_is_a_gap(timeline: Timeline, path: Path, line: bytes) -> None:
    with path.open("ab") as file:
        file.write(line)
    timeline.catch_up()
    for what in ("next", "last"):
        Recorder(str(path), "a").record(Happened(what))
    timeline.catch_up()
    assert whats(timeline.events) == [EVENTS_LOST, *(["next"] if line.endswith(b"\n") else []), "last"]


async def test_a_full_or_deleted_file_is_a_gap_and_recording_resumes(
    timeline: Timeline, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module, limit in ((recording, "BYTES_MAX"), (recording_file, "BYTES_MAX"), (recording_file, "REPLACE_BYTES")):
        monkeypatch.setattr(module, limit, 10)
    Recorder(str(path), "a").record(Happened("fills the file"))
    assert not Recorder(str(path), "a").is_on()
    timeline.catch_up()
    assert Recorder(str(path), "a").is_on()
    path.unlink()
    timeline.catch_up()
    assert Recorder(str(path), "a").is_on()
    assert whats(timeline.events) == ["fills the file", EVENTS_LOST, EVENTS_LOST]


def test_a_process_does_not_write_through_a_link(tmp_path: Path) -> None:
    (tmp_path / "log").touch()
    (tmp_path / "link").symlink_to(tmp_path / "log")
    Recorder(str(tmp_path / "link"), "a").record(Happened("one"))
    assert (tmp_path / "log").read_bytes() == b""


def test_identical_messages_are_paired_one_to_one_and_lost_ones_stay_unpaired() -> None:
    def sent(peer: str) -> MessageSent:
        return MessageSent("PreVote", {"term": 2}, peer, node="a")

    def received() -> MessageReceived:
        return MessageReceived("PreVote", {"term": 2}, "a", node="b")

    restart = Happened("started", node="b")
    timeline = with_events(received(), sent("b"), restart, sent("b"), sent("b"), sent("c"), received(), received())
    assert [event.get("sent") for event in timeline.events if event["kind"] == "received"] == [None, 5, 4]


def test_a_call_that_the_next_leader_receives_again_has_the_same_origin() -> None:
    fields = ATTEMPT | {"participant": "database"}
    timeline = with_events(
        MessageSent("Prepare", fields, node="x"), *(MessageReceived("Prepare", fields, node=db) for db in "12")
    )
    assert [(event["sent"], event["peer"]) for event in list(timeline.events)[1:]] == [(1, "x"), (1, "x")]


def test_a_repeated_state_is_dropped_unless_its_timer_or_its_process_restarted() -> None:
    def states(**fields: Any) -> list[StateChanged]:
        return [StateChanged(node="a", term=1, at_ms=at_ms, **fields) for at_ms in (1, 2)]

    timer = states(role="follower", timeout_ms=300, timer_ms=300)
    timeline = with_events(*timer, *states(role="leader"), Happened("started", node="a"), *states(role="leader"))
    assert whats(timeline.events) == ["follower", "follower", "leader", "started", "leader"]


async def test_a_node_is_silent_only_if_no_fault_explains_it(
    timeline: Timeline, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(timeline_module, "SILENT_AFTER_S", 0)
    for node in ("paused", "dead", "unexplained"):
        timeline.add(StateChanged("leader", 1, node=node))
    timeline.note("paused", "fault began")
    timeline.note("dead", "exited")
    silent = await timeline.first(lambda event: event.get("what") == "silent", after=0)
    timeline.add(StateChanged("leader", 1, node="unexplained"))
    assert silent["node"] == "unexplained"
    assert whats(timeline.since(silent["number"])) == ["heard again"]


async def test_first_skips_old_events_and_waits_for_a_new_one() -> None:
    timeline = with_events(Happened("x"), Happened("x"))
    assert (await timeline.first(lambda event: event["what"] == "x", after=1))["number"] == 2
    waiting = asyncio.create_task(timeline.first(lambda event: event["what"] == "x", after=2))
    for what in "yxx":
        await asyncio.sleep(0)
        timeline.note("a", what)
    assert (await waiting)["number"] == 4


async def test_a_page_gets_the_present_then_each_event_and_is_told_if_it_falls_behind(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(timeline_module, "EVENTS_MAX", 3)
    board = Board()
    timeline = board.timeline
    timeline.add(StateChanged("follower", 1, node="a"))
    timeline.add(StateChanged("candidate", 2, node="a"))
    timeline.note("a", "fault began")
    async with contextlib.aclosing(board.changes()) as page:
        assert whats((await anext(page))["recorded"]) == ["candidate", "fault began"]
        for what in "123":
            timeline.note("a", what)
        assert whats((await anext(page))["recorded"]) == ["1", "2", "3"]
        timeline.note("a", "fault ended")
        for term in range(3, 9):
            timeline.add(StateChanged("leader", term, node="a"))
        skipped = (await anext(page))["recorded"]
    assert whats(skipped) == ["fault ended", EVENTS_LOST, "leader"]
    assert ([event["number"] for event in skipped], skipped[-1]["term"], len(timeline.events)) == ([7, 8, 13], 8, 3)


def test_an_order_has_the_faults_and_leaders_of_its_lifetime() -> None:
    timeline = with_events(
        Happened("fault began", node="over"),
        Happened("fault ended", node="over"),
        Happened("fault began", node="a"),
        StateChanged("follower", 1, node="b"),
        Happened("accepted", {"order_id": "a1"}),
        Happened("accepted", {"order_id": "other"}),
        StateChanged("leader", 2, node="b"),
        StateChanged("leader", 2, commit_index=1, node="b"),
        Happened("exited", node="c"),
    )
    assert whats(timeline.orders.of("a1")) == ["fault began", "accepted", "leader", "exited"]
    timeline.note("q", "completed", order_id="a1")
    timeline.note("c", "started")
    timeline.note("next leader", "completed", order_id="a1")
    assert whats(timeline.orders.of("a1"))[-2:] == ["exited", "completed"]


def test_only_the_latest_orders_are_kept_each_with_its_first_and_last_events(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(order_events, "ORDERS_MAX", 1)
    monkeypatch.setattr(order_events, "EVENTS_PER_ORDER_MAX", 4)
    timeline = with_events(*(Happened(what, {"order_id": order}) for order in ("old", "new") for what in "123456"))
    assert (timeline.orders.of("old"), whats(timeline.orders.of("new"))) == ([], list("1256"))
