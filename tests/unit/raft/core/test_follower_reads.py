"""Linearizable reads on a follower: dissertation, section 6.4."""

import pytest

from tests.unit.raft.core.support import ELECTION_TICKS, FIVE, Bench, configuration_entry, entries_of, leader
from utils.raft.core.messages import AppendEntriesRequest, ReadIndexRequest, ReadIndexResponse
from utils.raft.errors import NotLeaderError


def follower() -> Bench:
    """Returns a follower of "b" that has three entries, and has applied the first."""
    bench = Bench(term=1)
    bench.append(term=1, entries=entries_of(1, 1, 1), commit=1)
    return bench


def read(bench: Bench) -> tuple[int, int]:
    """Starts a read, and returns its id and the id of the request to the leader."""
    read_id = bench.core.request_follower_read()
    bench.drain()
    [request] = bench.sent_to("b", ReadIndexRequest)
    return read_id, request.request_id


def test_a_follower_serves_a_read_once_it_has_applied_the_leaders_read_index() -> None:
    bench = follower()
    read_id, request_id = read(bench)
    assert bench.confirmed_reads == []
    bench.receive("b", ReadIndexResponse(1, request_id, read_index=3))
    bench.append(term=1, prev=(3, 1), commit=2)
    assert bench.confirmed_reads == []
    bench.append(term=1, prev=(3, 1), commit=3)
    bench.receive("b", ReadIndexResponse(1, request_id, read_index=3))
    assert (bench.confirmed_reads, bench.expired_reads) == ([read_id], [])


def test_concurrent_reads_share_a_request_and_a_later_read_needs_its_own() -> None:
    bench = follower()
    first = bench.core.request_follower_read()
    second, shared = read(bench)
    later, own = read(bench)
    bench.receive("b", ReadIndexResponse(1, shared, read_index=1))
    assert bench.confirmed_reads == [first, second]
    bench.receive("b", ReadIndexResponse(1, own, read_index=1))
    assert bench.confirmed_reads == [first, second, later]


def test_a_response_to_a_request_from_before_a_restart_confirms_nothing() -> None:
    bench = follower()
    _, old_request_id = read(bench)
    bench.start()
    bench.append(term=1, prev=(3, 1), commit=1)
    read(bench)
    bench.receive("b", ReadIndexResponse(1, old_request_id, read_index=1))
    assert bench.confirmed_reads == []


def test_a_read_expires_if_the_follower_gets_no_index_or_does_not_reach_it() -> None:
    bench = follower()
    unanswered, late_request_id = read(bench)
    behind, request_id = read(bench)
    bench.receive("b", ReadIndexResponse(1, request_id, read_index=9))
    for _ in range(ELECTION_TICKS):
        assert bench.expired_reads == []
        bench.follow()
        bench.tick()
    bench.receive("b", ReadIndexResponse(1, late_request_id, read_index=1))
    assert (bench.confirmed_reads, bench.expired_reads) == ([], [unanswered, behind])


def test_a_follower_refuses_a_read_if_it_hears_no_leader_or_was_removed() -> None:
    silent_leader, removed = follower(), follower()
    silent_leader.timeout = 2 * ELECTION_TICKS
    silent_leader.follow(term=2)
    silent_leader.tick(ELECTION_TICKS)
    removed.append(term=1, prev=(3, 1), entries=[configuration_entry(4, 1, "bc")])
    for bench in (Bench(), silent_leader, removed):
        with pytest.raises(NotLeaderError):
            bench.core.request_follower_read()


def test_the_leader_responds_with_its_commit_index_once_a_majority_has_confirmed_it() -> None:
    bench = leader(voters=FIVE)
    bench.commit_commands(2)
    bench.receive("b", ReadIndexRequest(1, request_id=7))
    [heartbeat] = bench.sent_to("b", AppendEntriesRequest)
    assert heartbeat.leader_commit == 3
    assert bench.sent_to("b", ReadIndexResponse) == []
    bench.accept("b", 3, read_id=heartbeat.read_id)
    assert bench.sent_to("b", ReadIndexResponse) == []
    bench.accept("c", 3, read_id=heartbeat.read_id)
    assert bench.sent_to("b", ReadIndexResponse) == [ReadIndexResponse(1, request_id=7, read_index=3)]
    assert bench.confirmed_reads == []


def test_a_new_leader_responds_with_the_index_of_its_first_entry_once_that_is_committed() -> None:
    bench = Bench(term=1, log=entries_of(1, 1))
    bench.lead()
    bench.receive("b", ReadIndexRequest(2, request_id=7))
    [heartbeat] = bench.sent_to("b", AppendEntriesRequest)
    bench.accept("b", 2, read_id=heartbeat.read_id)
    assert bench.sent_to("b", ReadIndexResponse) == []
    bench.accept("b", 3)
    assert bench.sent_to("b", ReadIndexResponse) == [ReadIndexResponse(2, request_id=7, read_index=3)]


def test_only_a_leader_responds_and_only_to_a_member() -> None:
    assert follower().receive("c", ReadIndexRequest(1, request_id=7)) == []
    assert leader().receive("z", ReadIndexRequest(1, request_id=7)) == []
