"""Tests each rule of single-server membership changes (dissertation, chapter 4).

See also test_learners and test_removal.
"""

from collections.abc import Callable

import pytest

from tests.unit.raft.core.members import change, leader_of_four, leader_with_learner, voters
from tests.unit.raft.core.support import ELECTION_TICKS, THREE, Bench, configuration_entry, entries_of, leader
from utils.raft.core.configuration import AddLearner, Change, Configuration, Move, Promote, Remove, configuration_of
from utils.raft.core.messages import (
    AppendEntriesRequest,
    PreVoteResponse,
    RaftSnapshot,
    RequestVoteRequest,
    RequestVoteResponse,
)
from utils.raft.core.ready import ConfigurationChanged, RaftRole
from utils.raft.errors import MembershipBusyError, MembershipRefusedError

# Safety of membership changes (dissertation, section 4.1)


def test_a_configuration_is_in_force_as_soon_as_a_leader_has_appended_it_4_1() -> None:
    bench = leader()
    assert bench.core.change_membership(AddLearner("d", "host:4")) == 2
    assert bench.core.commit_index == 1
    assert bench.core.configuration == Configuration(dict.fromkeys(THREE, ""), {"d": "host:4"})
    bench.drain()
    assert bench.sent_to("d", AppendEntriesRequest) != []


def test_a_configuration_is_in_force_as_soon_as_a_follower_has_appended_it_4_1() -> None:
    bench = Bench(term=1)
    bench.append("b", term=1, entries=[configuration_entry(1, 1, "abcd")])
    assert bench.core.commit_index == 0
    assert voters(bench) == {"a", "b", "c", "d"}
    assert bench.events[-1] == ConfigurationChanged(Configuration(dict.fromkeys("abcd", "")), 1)


def test_a_configuration_that_is_truncated_falls_back_to_the_one_before_4_1() -> None:
    bench = Bench(term=1)
    bench.append("b", term=1, entries=[configuration_entry(1, 1, "abcd"), configuration_entry(2, 1, "abcde")])
    bench.append("c", term=2, prev=(1, 1), entries=entries_of(2, first_index=2))
    assert voters(bench) == {"a", "b", "c", "d"}
    bench.append("c", term=3, entries=entries_of(3))
    assert voters(bench) == {"a", "b", "c"}


def test_truncation_falls_back_to_the_committed_configuration_4_1() -> None:
    bench = Bench(term=1)
    for index, names in enumerate(("abcd", "abcde", "abcdef"), start=1):
        entry = configuration_entry(index, 1, names)
        bench.append("b", term=1, prev=(index - 1, min(index - 1, 1)), entries=[entry], commit=index - 1)
    bench.append("c", term=2, prev=(2, 1), entries=entries_of(2, first_index=3))
    assert voters(bench) == set("abcde")


def test_a_leader_changes_nothing_while_another_change_is_not_committed_4_1() -> None:
    bench = leader()
    bench.core.change_membership(AddLearner("d", "host:4"))
    bench.drain()
    with pytest.raises(MembershipBusyError, match="in flight"):
        bench.core.change_membership(Remove("b"))
    assert bench.core.last_index == 2
    bench.accept("b", 2)
    assert bench.core.change_membership(Remove("b")) == 3


def leader_with_an_entry_in_flight(bench: Bench, removed: str = "") -> Bench:
    if removed:
        bench.core.change_membership(Remove(removed))
        bench.drain()
    else:
        bench.propose(b"x")
    return bench


# Each case names two nodes. A response from the first is not enough for a majority, but a response from the second
# completes the majority.
majorities = pytest.mark.parametrize(
    ("make", "too_few", "decisive"),
    [
        pytest.param(lambda: leader_with_an_entry_in_flight(leader_of_four()), "b", "d", id="four"),
        pytest.param(lambda: leader_with_an_entry_in_flight(leader_with_learner()), "d", "b", id="learner"),
        pytest.param(lambda: leader_with_an_entry_in_flight(leader_of_four(), "d"), "d", "b", id="removed"),
        pytest.param(lambda: leader_with_an_entry_in_flight(leader(), "a"), "b", "c", id="itself"),
    ],
)


@majorities
def test_entries_are_committed_by_a_majority_of_the_newest_configuration_4_1(
    make: Callable[[], Bench], too_few: str, decisive: str
) -> None:
    bench = make()
    index = bench.core.last_index
    bench.accept(too_few, index)
    assert bench.core.commit_index == index - 1
    bench.accept(decisive, index)
    assert bench.core.commit_index == index


@pytest.mark.parametrize(
    ("log_voters", "learners", "too_few", "decisive"),
    [pytest.param("abcd", "", "b", "d", id="four"), pytest.param("abc", "d", "d", "b", id="learner")],
)
def test_elections_are_won_by_a_majority_of_the_newest_configuration_4_1(
    log_voters: str, learners: str, too_few: str, decisive: str
) -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, log_voters, learners),))
    bench.tick(ELECTION_TICKS)
    assert {message.recipient for message in bench.sent} == set(log_voters) - {"a"}
    for vote, before, after in (
        (PreVoteResponse(2, granted=True), RaftRole.PRE_CANDIDATE, RaftRole.CANDIDATE),
        (RequestVoteResponse(2, granted=True), RaftRole.CANDIDATE, RaftRole.LEADER),
    ):
        bench.receive(too_few, vote)
        assert bench.role() is before
        bench.receive(decisive, vote)
        assert bench.role() is after


@majorities
def test_a_leader_needs_responses_from_a_majority_of_the_newest_configuration_6_2(
    make: Callable[[], Bench], too_few: str, decisive: str
) -> None:
    bench = make()
    for _ in range(3):
        bench.tick(ELECTION_TICKS)
        assert bench.role() is RaftRole.LEADER
        bench.accept(too_few, 1)
        bench.accept(decisive, 1)
    bench.tick(ELECTION_TICKS)
    bench.accept(too_few, 1)
    bench.tick(ELECTION_TICKS)
    assert bench.role() is RaftRole.FOLLOWER


def test_membership_is_recovered_from_snapshot_and_log_after_a_restart() -> None:
    snapshot = RaftSnapshot(5, 1, Configuration(dict.fromkeys("abcd", "")).encoded(), b"state")
    assert voters(Bench(term=1, snapshot=snapshot, log=entries_of(1, first_index=6))) == set("abcd")
    assert voters(Bench(term=1, snapshot=snapshot, log=[configuration_entry(6, 1, "abcde")])) == set("abcde")


@majorities
def test_reads_are_confirmed_by_a_majority_of_the_newest_configuration_6_4(
    make: Callable[[], Bench], too_few: str, decisive: str
) -> None:
    bench = make()
    bench.core.request_read()
    bench.drain()
    committed = bench.core.commit_index
    bench.accept(too_few, committed, read_id=1)
    assert bench.confirmed_reads == []
    bench.accept(decisive, committed, read_id=1)
    assert bench.confirmed_reads == [1]


# Invalid changes


@pytest.mark.parametrize(
    ("refused", "why"),
    [
        (AddLearner("b", "host:2"), "is a voter"),
        (AddLearner("", "host:2"), "node id"),
        (AddLearner("d", ""), "address"),
        (AddLearner("d\n", "host:2"), "node id"),
        (AddLearner("d", "h" * 256 + ":1"), "address"),
        (AddLearner("d", "host"), "address"),
        (AddLearner("d", "host:0"), "address"),
        (AddLearner("d", "host:65536"), "address"),
        (AddLearner("d", "host:\u0663"), "address"),
        (Promote("z"), "add it first"),
        (Move("z", "host:9"), "not a member"),
        (Move("b", ""), "address"),
    ],
)
def test_an_invalid_change_is_refused_and_changes_nothing(refused: Change, why: str) -> None:
    bench = leader()
    with pytest.raises(MembershipRefusedError, match=why):
        bench.core.change_membership(refused)
    assert bench.core.last_index == 1


def test_the_last_voter_cannot_be_removed() -> None:
    bench = Bench(voters=("a",))
    bench.tick(ELECTION_TICKS)
    with pytest.raises(MembershipRefusedError, match="last voter"):
        bench.core.change_membership(Remove("a"))


def test_a_cluster_has_a_bounded_size() -> None:
    bench = Bench(voters=("a",))
    bench.tick(ELECTION_TICKS)
    for number in range(30):
        bench.core.change_membership(AddLearner(f"n{number}", "host:1"))
        bench.drain()
    with pytest.raises(MembershipRefusedError, match="at most 31"):
        bench.core.change_membership(AddLearner("one too many", "host:1"))


@pytest.mark.parametrize("repeated", [AddLearner("d", "host:4"), Remove("z"), Promote("b"), Move("d", "host:4")])
def test_a_repeated_change_appends_nothing(repeated: Change) -> None:
    bench = leader_with_learner()
    assert bench.core.change_membership(repeated) == 2
    assert bench.core.last_index == 2


def test_a_member_may_change_its_address() -> None:
    bench = leader_with_learner()
    change(bench, Move("b", "elsewhere:2"), Move("d", "elsewhere:4"))
    assert bench.core.configuration == Configuration({"a": "", "b": "elsewhere:2", "c": ""}, {"d": "elsewhere:4"})


def test_a_cluster_of_one_grows() -> None:
    bench = Bench(voters=("a",))
    bench.tick(ELECTION_TICKS)
    bench.core.change_membership(AddLearner("d", "host:4"))
    bench.drain()
    bench.accept("d", 2)
    bench.core.change_membership(Promote("d"))
    bench.drain()
    assert bench.core.commit_index == 2
    bench.accept("d", 3)
    assert bench.core.commit_index == 3


# Snapshots


def test_installing_a_snapshot_adopts_its_configuration() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "abcde"),))
    configuration = Configuration(dict.fromkeys("abcd", ""))
    bench.install("b", term=2, last=(5, 2), data=b"state", configuration=configuration.encoded())
    assert voters(bench) == set("abcd")
    bench.append("c", term=3, prev=(5, 2), entries=[configuration_entry(6, 3, "abc")])
    assert voters(bench) == set("abc")


def test_a_snapshot_from_before_any_change_keeps_the_initial_configuration() -> None:
    bench = Bench(term=1)
    bench.install("b", term=2, last=(5, 2), data=b"state")
    assert voters(bench) == set(THREE)


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"not msgpack",
        Configuration().encoded(),
        Configuration({}, {"a": ""}).encoded(),
        Configuration({"a": ""}, {"a": ""}).encoded(),
    ],
)
def test_an_invalid_encoded_configuration_is_refused(data: bytes) -> None:
    with pytest.raises(ValueError, match="configuration"):
        configuration_of(data)


@pytest.mark.parametrize(
    "request_",
    [
        AppendEntriesRequest(1, 0, 0, (), 0),
        AppendEntriesRequest(9, 0, 0, (), 0),
        RequestVoteRequest(9, 9, 8, leadership_transfer=True),
    ],
)
def test_a_node_with_a_leader_ignores_non_members(request_: AppendEntriesRequest | RequestVoteRequest) -> None:
    bench = Bench()
    bench.follow("b", term=1)
    assert bench.receive("x", request_) == []
    assert (bench.core.leader_id, bench.core.current_term, bench.hard_state.voted_for) == ("b", 1, "b")


def test_a_node_without_a_leader_follows_a_non_member_4_1() -> None:
    """The unknown sender may have a newer configuration than this node."""
    bench = Bench()
    bench.follow("b", term=1)
    bench.tick(ELECTION_TICKS)
    bench.follow("x", term=2)
    assert (bench.core.leader_id, bench.core.current_term) == ("x", 2)
