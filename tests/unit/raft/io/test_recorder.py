"""What complete nodes record for the lab, in virtual time."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from lab.pairing import Pairing
from tests.faults.simulation.node import SimulatedNode
from tests.faults.simulation.stage import Stage
from utils.observe import recording

Event = dict[str, Any]


@pytest.fixture
def file(tmp_path: Path) -> Iterator[Path]:
    path = tmp_path / "events.jsonl"
    path.touch()
    recording.start(str(path), "")
    yield path
    recording.start("", "")


def recorded(file: Path, node: SimulatedNode | None = None, **wanted: Any) -> list[Event]:
    wanted |= {"node": node.node_id} if node else {}
    events = [json.loads(line) | {"number": number} for number, line in enumerate(file.read_text().splitlines())]
    return [event for event in events if wanted.items() <= event.items()]


def state(file: Path, node: SimulatedNode) -> Event:
    return recorded(file, node, kind="state")[-1]


def log_of(state: Event) -> dict[int, int]:
    """Returns the term of each known entry, by index."""
    return {
        index: term for first, term in state.get("terms", ()) for index in range(first, state.get("last_index", 0) + 1)
    }


def commit(stage: Stage, leader: SimulatedNode, count: int) -> None:
    for _ in range(count):
        proposal = stage.propose(leader)
        stage.run_while(lambda proposal=proposal: not proposal.done())
        proposal.result()


def test_every_prefix_of_the_recording_is_a_possible_state(file: Path) -> None:
    stage = Stage()
    old = stage.leader()
    commit(stage, old, 2)
    stage.isolate(old)
    lost = stage.propose(old)
    new = stage.leader(other_than=old)
    commit(stage, new, 2)
    diverged = state(file, old)
    assert log_of(diverged)[4] < log_of(state(file, new))[4]
    stage.heal()
    stage.all_agree()
    assert lost.exception()
    assert [event["fields"] for event in recorded(file, what="log truncated")] == [{"first_index": 4, "last_index": 4}]
    assert log_of(state(file, old)) == log_of(state(file, new))

    pairing, logs = Pairing(), dict[str, dict[int, int]]()
    for event in recorded(file):
        if event["kind"] == "sent":
            pairing.sent(event)
        elif event["kind"] == "received":
            pairing.received(event)
            assert "sent" in event, event
        elif event["kind"] == "state":
            log = logs[event["node"]] = log_of(event)
            if index := event.get("commit_index"):
                assert sum(other.get(index) == log[index] for other in logs.values()) >= 2, event


def test_a_node_that_was_down_during_an_election_has_not_voted(file: Path) -> None:
    stage = Stage()
    dead = stage.leader()
    dead.kill()
    leader = stage.leader(other_than=dead)
    dead.start()
    stage.all_agree()
    assert state(file, dead)["leader"] == leader.node_id
    assert "voted_for" not in state(file, dead)
    assert [state(file, node)["voted_for"] for node in stage.others(dead)] == [leader.node_id] * 2


def test_a_restarted_node_shows_the_vote_that_its_disk_has_kept(file: Path) -> None:
    stage = Stage()
    leader = stage.leader()
    voter = next(node for node in stage.others(leader) if state(file, node).get("voted_for") == leader.node_id)
    before = state(file, voter)
    # Without the partition, the leader's next heartbeat would set `voted_for` again.
    stage.isolate(voter)
    voter.cut_power()
    voter.start()
    stage.run_while(lambda: state(file, voter) == before)
    after = state(file, voter)
    assert (after["term"], after["voted_for"], voter.core.voted_for) == (before["term"], leader.node_id, leader.node_id)
    assert (before.get("is_vote_restored"), after["is_vote_restored"]) == (None, True)


def test_only_a_refused_probe_of_the_leader_is_recorded_with_the_timer_that_it_leaves(file: Path) -> None:
    stage = Stage()
    leader = stage.leader()
    follower, other = stage.others(leader)
    for peer in (other, leader):
        follower.raft._owner.suspect(peer.node_id)
    stage.run(0)
    (probe,) = recorded(file, message="Probe")
    assert (probe["node"], probe["peer"]) == (follower.node_id, leader.node_id)
    assert probe["fields"]["timer_before_ms"] > probe["fields"]["timer_ms"] == state(file, follower)["timer_ms"]


def test_a_heartbeat_restarts_the_timer_and_silence_runs_it_down(file: Path) -> None:
    stage = Stage()
    leader = stage.leader()
    follower = stage.others(leader)[0]
    stage.run(1)
    file.write_bytes(b"")
    stage.run(1)
    heartbeats = recorded(file, follower, kind="received", message="AppendEntries")
    assert len(recorded(file, follower, kind="state")) >= len(heartbeats) > 1
    assert state(file, follower)["timeout_ms"] >= state(file, follower)["timer_ms"] > 0
    assert "timeout_ms" not in state(file, leader)
    stage.isolate(follower)
    stage.run_while(lambda: state(file, follower)["role"] != "pre-candidate")
    assert len(recorded(file, follower, kind="sent", message="PreVote")) == 2


def test_a_follower_whose_disk_is_full_acknowledges_nothing_until_it_has_space(file: Path) -> None:
    stage = Stage()
    leader = stage.leader()
    full = stage.others(leader)[0]
    full.files.is_full = True
    while not recorded(file, full, what="disk full"):
        commit(stage, leader, 10)
    stage.run(1)
    (filled,) = recorded(file, full, what="disk full")
    assert {event["kind"] for event in recorded(file, full) if event["number"] > filled["number"]} == {"state"}
    assert state(file, full).keys().isdisjoint({"leader", "timeout_ms"})
    acknowledged = recorded(file, full, kind="sent", message="AppendEntriesResponse")[-1]["fields"]["match_index"]
    assert acknowledged < state(file, full)["last_index"]
    full.files.is_full = False
    stage.all_agree()
    assert len(recorded(file, full, what="disk has space")) == 1
    assert state(file, full)["leader"] == leader.node_id


def test_a_snapshot_and_entries_are_recorded_without_their_data(file: Path) -> None:
    stage = Stage(snapshot_entries=10)
    leader = stage.leader()
    behind = stage.others(leader)[0]
    behind.kill()
    commit(stage, leader, 40)
    behind.start()
    stage.all_agree()
    installed = recorded(file, behind, what="snapshot installed")[-1]
    after = next(event for event in recorded(file, behind, kind="state") if event["number"] > installed["number"])
    assert after["terms"] == [[installed["fields"]["index"], installed["fields"]["term"]]]
    assert after["commit_index"] >= installed["fields"]["index"]
    for event in recorded(file, kind="sent"):
        numbers = [*event["fields"].pop("entries", ()), event["fields"].values()]
        assert all(isinstance(number, int) for some in numbers for number in some), event


def test_nothing_is_recorded_without_the_file(file: Path) -> None:
    file.unlink()
    stage = Stage()
    commit(stage, stage.leader(), 1)
    assert not file.exists()
