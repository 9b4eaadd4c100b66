"""Log replication on a follower. Section numbers refer to the Raft paper (extended version)."""

import pytest

from tests.unit.raft.core.support import ELECTION_TICKS, Bench, entries_of
from utils.raft.core.messages import AppendEntriesRequest, AppendEntriesResponse, RaftMessage
from utils.raft.core.ready import HardState, LogTruncated


def test_a_follower_appends_what_its_log_lacks_5_3() -> None:
    bench = Bench(term=2, log=entries_of(1, 2))
    response = bench.append(term=2, prev=(2, 2), entries=entries_of(2, 2, first_index=3))
    assert response == AppendEntriesResponse(2, success=True, match_index=4)
    assert bench.log == [*entries_of(1, 2, 2, 2)]


def test_a_follower_responds_only_after_entries_and_term_are_durable_figure_2() -> None:
    bench = Bench()
    bench.core.step(RaftMessage("b", "a", AppendEntriesRequest(3, 0, 0, entries_of(3), 0)))
    [ready] = bench.drain()
    assert ready.hard_state == HardState(3, "b")
    assert ready.entries == entries_of(3)
    assert ready.early_messages == ()
    assert ready.messages == (RaftMessage("a", "b", AppendEntriesResponse(3, success=True, match_index=1)),)


def test_a_keepalive_postpones_the_election_and_its_response_says_nothing_about_the_log() -> None:
    bench = Bench(term=2, log=entries_of(1, 2))
    for _ in range(3):
        [response] = bench.receive("b", AppendEntriesRequest(2, 0, 0, (), 0, is_keepalive=True))
        assert response.body == AppendEntriesResponse(2, success=False, is_keepalive=True)
        assert bench.tick(ELECTION_TICKS - 1) == []


def test_a_follower_refuses_a_leader_of_an_older_term_and_tells_it_the_current_one_5_1() -> None:
    bench = Bench(term=5, log=entries_of(1))
    bench.tick(ELECTION_TICKS - 1)
    response = bench.append(term=4, prev=(1, 1), entries=entries_of(4, first_index=2))
    assert response == AppendEntriesResponse(5, success=False)
    assert bench.log == [*entries_of(1)]
    assert bench.core.leader_id is None
    # The stale request did not reset the election timer.
    assert bench.tick() != []


@pytest.mark.parametrize(
    ("log_terms", "prev", "conflict"),
    [
        # The follower's log is too short, so the rejection's hint is the index after the follower's last entry.
        ((1, 1), (5, 4), (3, 0)),
        ((), (5, 4), (1, 0)),
        # The terms conflict, so the rejection's hint is the first index of the conflicting term.
        ((1, 1, 2, 2, 2), (5, 4), (3, 2)),
        ((2, 2, 2), (2, 1), (1, 2)),
    ],
)
def test_a_follower_without_the_previous_entry_rejects_with_a_conflict_hint_5_3(
    log_terms: tuple[int, ...], prev: tuple[int, int], conflict: tuple[int, int]
) -> None:
    bench = Bench(term=4, log=entries_of(*log_terms))
    response = bench.append(term=4, prev=prev, entries=entries_of(4, first_index=prev[0] + 1))
    assert response == AppendEntriesResponse(
        4, success=False, conflict_index=conflict[0], conflict_term=conflict[1], rejected_index=prev[0]
    )
    assert bench.log == [*entries_of(*log_terms)]


def test_a_conflicting_entry_and_all_after_it_are_truncated_5_3() -> None:
    bench = Bench(term=3, log=entries_of(1, 2, 2, 2))
    bench.core.step(RaftMessage("b", "a", AppendEntriesRequest(3, 1, 1, entries_of(3, first_index=2), 0)))
    readies = bench.drain()
    assert bench.log == [*entries_of(1, 3)]
    assert [event for event in readies[0].events if isinstance(event, LogTruncated)] == [LogTruncated(2, 4, 3)]


def test_only_what_the_request_verified_is_acknowledged_figure_2() -> None:
    """The follower must acknowledge only the entries that the request covers.

    Later entries in its log may have come from another leader.
    """
    bench = Bench(term=2, log=entries_of(1, 1, 1))
    assert bench.append("b", term=3, prev=(1, 1)).match_index == 1


def test_the_commit_index_never_decreases_5_3() -> None:
    bench = Bench()
    bench.append(term=1, entries=entries_of(1, 1, 1), commit=2)
    assert bench.committed == [*entries_of(1, 1)]
    bench.append(term=1, prev=(3, 1), commit=1)
    assert bench.core.commit_index == 2
    # The follower skips the part of a request that is already committed, so committed entries are never replaced.
    assert bench.append(term=1, entries=entries_of(1)).match_index == 2
    assert bench.append(term=1, entries=entries_of(1, 1, 1, 1), commit=4).match_index == 4
    bench.append(term=2, entries=entries_of(2, 2))
    assert bench.log == bench.committed == [*entries_of(1, 1, 1, 1)]


def test_two_leaders_of_one_term_stop_the_process_5_2() -> None:
    bench = Bench()
    bench.lead()
    with pytest.raises(AssertionError, match="b also leads in term 1"):
        bench.append("b", term=1)


def test_a_log_with_a_gap_stops_the_process() -> None:
    with pytest.raises(AssertionError, match="entry 3 does not follow 1"):
        Bench(term=1, log=[*entries_of(1), *entries_of(1, first_index=3)])
