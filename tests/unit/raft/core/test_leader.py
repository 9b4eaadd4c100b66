"""Log replication on a leader.

A suffix on a test name cites the Raft paper (`_5_3` is section 5.3) or the dissertation (`_d_10_2_1`).
"""

from collections.abc import Callable
from typing import Any

import pytest

from tests.unit.raft.core.support import FIVE, HEARTBEAT_TICKS, Bench, entries_of, leader
from utils.raft.core.configuration import Remove
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    InstallSnapshotResponse,
    LogEntry,
    LogEntryKind,
    RaftMessage,
)
from utils.raft.core.replication import CoreLimits
from utils.raft.errors import NotLeaderError


def indexes(request: AppendEntriesRequest) -> list[int]:
    return [entry.index for entry in request.entries]


def rejection(term: int, rejected_index: int, conflict_index: int, conflict_term: int = 0) -> AppendEntriesResponse:
    return AppendEntriesResponse(
        term,
        success=False,
        conflict_index=conflict_index,
        conflict_term=conflict_term,
        rejected_index=rejected_index,
    )


def test_a_new_leader_appends_a_no_op_8() -> None:
    bench = Bench(term=3, log=entries_of(1, 3))
    bench.lead()
    assert bench.log[-1] == LogEntry(3, 4, LogEntryKind.NO_OP, b"")


def test_a_proposal_gets_the_next_index_and_the_current_term_5_3() -> None:
    bench = Bench(term=4)
    bench.lead()
    assert bench.core.propose([b"x", b"y"]) == range(2, 4)
    bench.drain()
    assert bench.log[1:] == [LogEntry(2, 5, LogEntryKind.COMMAND, b"x"), LogEntry(3, 5, LogEntryKind.COMMAND, b"y")]


@pytest.mark.parametrize(
    "ask",
    [
        lambda core: core.propose([b"x"]),
        lambda core: core.request_read(),
        lambda core: core.transfer_leadership("c"),
        lambda core: core.change_membership(Remove("b")),
    ],
    ids=["proposal", "read", "transfer", "change of members"],
)
def test_a_follower_redirects_requests_to_the_leader_5_1(ask: Callable[[RaftCore], Any]) -> None:
    bench = leader()
    for term, leader_id in ((2, "b"), (3, None)):
        bench.follow("b", term=term) if leader_id else bench.receive("b", AppendEntriesResponse(term, success=False))
        with pytest.raises(NotLeaderError) as refused:
            ask(bench.core)
        assert refused.value.leader_id == leader_id
    assert bench.core.last_index == 1


def test_an_entry_is_committed_once_a_majority_holds_it_5_3() -> None:
    bench = leader(voters=FIVE)
    bench.propose(b"x")
    bench.accept("b", 2)
    assert bench.core.commit_index == 1
    bench.accept("b", 2)
    assert bench.core.commit_index == 1
    bench.accept("c", 2)
    assert bench.core.commit_index == 2
    assert bench.committed[-1].data == b"x"


def test_the_leaders_own_disk_counts_only_once_it_has_the_entry_d_10_2_1() -> None:
    bench = leader()
    bench.is_disk_slow = True
    bench.core.propose([b"x"])
    [ready] = bench.drain()
    assert [message.recipient for message in ready.early_messages] == ["b", "c"]
    assert ready.messages == ()
    bench.accept("b", 2)
    assert bench.core.commit_index == 1
    bench.core.persisted(2, 1)
    assert bench.core.commit_index == 2
    # If the followers alone form a majority, an entry commits before it is on the leader's disk.
    bench.propose(b"y")
    bench.accept("b", 3)
    bench.accept("c", 3)
    assert bench.core.commit_index == 3


def test_an_entry_of_an_older_term_is_not_committed_by_counting_5_4_2_figure_8() -> None:
    bench = Bench(term=3, log=entries_of(1, 2))
    bench.lead()
    bench.accept("b", 2)
    bench.accept("c", 2)
    assert bench.core.commit_index == 0
    assert not bench.is_ready()
    bench.accept("b", 3)
    assert bench.core.commit_index == 3
    assert bench.is_ready()
    assert [entry.index for entry in bench.committed] == [1, 2, 3]


def test_proposals_between_two_readies_are_batched_in_one_message() -> None:
    bench = leader()
    bench.core.propose([b"x", b"y"])
    bench.propose(b"z")
    [request] = bench.sent_to("b", AppendEntriesRequest)
    assert (request.prev_log_index, request.prev_log_term) == (1, 1)
    assert [entry.data for entry in request.entries] == [b"x", b"y", b"z"]


def test_messages_are_bounded_in_entries_and_bytes_but_a_large_entry_is_still_sent() -> None:
    bench = leader(limits=CoreLimits(entries_per_message=3, bytes_per_message=10))
    bench.propose(b"1", b"2", b"3", b"4", b"5" * 9, b"6", b"7" * 99, b"8")
    sent = [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)]
    assert sent == [[2, 3, 4], [5, 6], [7], [8], [9]]


def test_an_unresponsive_follower_is_not_flooded() -> None:
    bench = leader(voters=FIVE, limits=CoreLimits(entries_per_message=1, messages_in_flight=2))
    bench.propose(*[b"x"] * 20)
    assert [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)] == [[2], [3]]
    # The in-flight window is full, so the leader sends only heartbeats.
    for _ in range(3):
        bench.tick(HEARTBEAT_TICKS)
        assert [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)] == [[]]
    bench.accept("b", 2)
    assert [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)] == [[4]]


def test_the_leader_probes_for_the_match_index_with_one_empty_request_at_a_time() -> None:
    bench = Bench(term=3, log=entries_of(1, 1, 3))
    bench.campaign_and_win()
    assert [(request.prev_log_index, indexes(request)) for request in bench.sent_to("b", AppendEntriesRequest)] == [
        (3, [])
    ]
    bench.propose(b"x")
    assert bench.sent == []
    bench.accept("b", 3)
    assert [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)] == [[4, 5]]


@pytest.mark.parametrize(
    ("log_terms", "conflict", "next_prev"),
    [
        # The leader also has entries from the conflicting term, so it probes next at its own last entry from that term.
        ((1, 2, 2, 4, 4), (1, 2), 3),
        # The leader has no entry of the conflicting term, so it skips that whole term.
        ((1, 1, 2, 4, 4), (3, 3), 2),
        # A follower's conflict hint can move its `next_index` backwards, but never forwards.
        ((1, 2, 2, 4, 4), (9, 0), 4),
    ],
)
def test_a_leader_skips_a_conflicting_term_at_a_time_5_3(
    log_terms: tuple[int, ...], conflict: tuple[int, int], next_prev: int
) -> None:
    bench = Bench(term=4, log=entries_of(*log_terms))
    bench.campaign_and_win()
    bench.receive("b", rejection(5, rejected_index=5, conflict_index=conflict[0], conflict_term=conflict[1]))
    assert [request.prev_log_index for request in bench.sent_to("b", AppendEntriesRequest)] == [next_prev]


def test_a_late_rejection_changes_nothing() -> None:
    bench = Bench(term=3, log=entries_of(1, 1, 3))
    bench.campaign_and_win()
    bench.receive("b", rejection(4, rejected_index=3, conflict_index=2))
    assert bench.receive("b", rejection(4, rejected_index=3, conflict_index=1)) == []
    bench.accept("b", 4)
    assert bench.receive("b", rejection(4, rejected_index=3, conflict_index=1)) == []
    bench.propose(b"x")
    assert [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)] == [[5]]


def test_a_repeated_rejection_of_an_earlier_probe_repeats_no_entries() -> None:
    bench = Bench(term=1, log=entries_of(1, 1, 1))
    bench.campaign_and_win()
    [first] = bench.sent_to("b", AppendEntriesRequest)
    refusal = AppendEntriesResponse(2, success=False, conflict_index=2, rejected_index=3, probe_id=first.probe_id)
    bench.receive("b", refusal)
    bench.accept("b", 1)
    assert [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)] == [[2, 3, 4]]
    assert bench.receive("b", refusal) == []


def test_after_a_rejection_only_a_later_probe_lets_the_leader_repeat_entries() -> None:
    def accept_probe() -> None:
        probe = bench.sent_to("b", AppendEntriesRequest)[-1]
        bench.receive("b", AppendEntriesResponse(2, success=True, match_index=1, probe_id=probe.probe_id))

    bench = Bench(term=1, log=entries_of(1))
    bench.campaign_and_win()
    accept_probe()
    bench.propose(b"x")
    bench.receive("b", rejection(2, rejected_index=2, conflict_index=2))
    assert bench.receive("b", AppendEntriesResponse(2, success=True, match_index=1)) == []
    bench.tick(HEARTBEAT_TICKS)
    accept_probe()
    assert [indexes(request) for request in bench.sent_to("b", AppendEntriesRequest)] == [[2, 3]]


def test_writes_of_an_earlier_term_do_not_count_for_this_one() -> None:
    """The leader ignores the completion of a disk write from an earlier term.

    The entry may have been replaced while it was being written.
    """
    bench = Bench(term=1, log=entries_of(1))
    bench.lead()
    bench.is_disk_slow = True
    bench.propose(b"x")
    bench.core.persisted(3, 1)
    bench.accept("b", 3)
    assert bench.core.commit_index == 2


def test_a_long_log_is_applied_in_batches() -> None:
    bench = Bench(limits=CoreLimits(committed_per_ready=2))
    bench.core.step(RaftMessage("b", "a", AppendEntriesRequest(1, 0, 0, entries_of(1, 1, 1, 1, 1), leader_commit=5)))
    sizes = [len(ready.committed) for ready in bench.drain()]
    assert sizes == [2, 2, 1]
    assert [entry.index for entry in bench.committed] == [1, 2, 3, 4, 5]


@pytest.mark.parametrize(
    "response",
    [
        AppendEntriesResponse(1, success=True, match_index=3),
        AppendEntriesResponse(1, success=True, match_index=2**62),
        AppendEntriesResponse(1, success=True, match_index=2, read_id=2),
        rejection(1, rejected_index=3, conflict_index=3),
        rejection(1, rejected_index=2**62, conflict_index=2**62),
        InstallSnapshotResponse(1, 3, 0, done=True),
    ],
)
def test_a_response_to_a_request_that_was_never_sent_changes_nothing(response: AppendEntriesResponse) -> None:
    bench = leader()
    bench.core.propose([b"x"])
    bench.core.request_read()
    bench.drain()
    bench.receive("b", response)
    assert bench.core.commit_index == 1
    assert bench.confirmed_reads == []
    bench.accept("b", 2, read_id=1)
    assert bench.core.commit_index == 2
    assert len(bench.confirmed_reads) == 1
