"""Learners, which catch up before they vote (dissertation, section 4.2.1)."""

import pytest

from tests.unit.raft.core.members import change, leader_with_learner, voters
from tests.unit.raft.core.support import ELECTION_TICKS, HEARTBEAT_TICKS, Bench, configuration_entry, leader
from utils.raft.core.configuration import AddLearner, Promote
from utils.raft.core.messages import AppendEntriesRequest, AppendEntriesResponse, TimeoutNowRequest
from utils.raft.core.ready import RaftRole
from utils.raft.errors import MembershipRefusedError


def test_a_learner_gets_the_log_4_2_1() -> None:
    bench = leader_with_learner()
    bench.accept("d", 0)
    sent = [entry.index for request in bench.sent_to("d", AppendEntriesRequest) for entry in request.entries]
    assert sent == [1, 2]


def test_a_learner_gets_a_snapshot_4_2_1() -> None:
    bench = leader()
    bench.commit_commands(5)
    bench.core.compact(4)
    change(bench, AddLearner("d", "host:4"))
    bench.reject("d", bench.core.last_index, conflict_index=1)
    assert bench.needs_snapshot


def test_a_learner_starts_no_election_4_2_1() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd", "a"),))
    bench.follow("b", term=1)
    # A learner also ignores TimeoutNow.
    assert bench.receive("b", TimeoutNowRequest(1)) == []
    assert bench.tick(10 * ELECTION_TICKS) == []
    assert bench.role() is RaftRole.FOLLOWER


def test_a_learner_is_not_promoted_before_it_has_the_log_4_2_1() -> None:
    bench = leader_with_learner()
    bench.accept("d", 1)
    with pytest.raises(MembershipRefusedError, match="caught up"):
        bench.core.change_membership(Promote("d"))
    bench.accept("d", 2)
    assert bench.core.change_membership(Promote("d")) == 3
    assert voters(bench) == {"a", "b", "c", "d"}


def test_a_learner_is_promoted_after_a_round_that_was_shorter_than_an_election_timeout_4_2_1() -> None:
    bench = leader_with_learner()

    def keep_leading(ticks: int) -> None:
        for _ in range(ticks):
            bench.tick()
            bench.accept("b", bench.core.last_index)

    keep_leading(ELECTION_TICKS + 1)
    bench.core.propose([b"x"])
    bench.accept("d", 2)
    # The learner's first catch-up round took too long, so it needs a second round to fetch the entry that was appended
    # in the meantime.
    with pytest.raises(MembershipRefusedError):
        bench.core.change_membership(Promote("d"))
    keep_leading(ELECTION_TICKS)
    bench.accept("d", 3)
    assert bench.core.change_membership(Promote("d")) == 4


def test_a_learner_that_falls_behind_again_is_not_promoted_4_2_1() -> None:
    bench = leader_with_learner()
    bench.accept("d", 2)
    for _ in range(ELECTION_TICKS + 1):
        bench.tick()
        bench.accept("b", 2)
    with pytest.raises(MembershipRefusedError):
        bench.core.change_membership(Promote("d"))


def test_a_learner_that_lost_its_disk_again_is_not_promoted() -> None:
    bench = leader_with_learner()
    bench.accept("d", 2)
    bench.tick(HEARTBEAT_TICKS)
    probe = bench.sent_to("d", AppendEntriesRequest)[-1]
    response = AppendEntriesResponse(
        1, success=False, conflict_index=1, rejected_index=probe.prev_log_index, probe_id=probe.probe_id
    )
    bench.receive("d", response)
    with pytest.raises(MembershipRefusedError):
        bench.core.change_membership(Promote("d"))
