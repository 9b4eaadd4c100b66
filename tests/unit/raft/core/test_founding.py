"""When a founding id becomes final. scenarios/test_foundings.py has the meeting of two whole clusters."""

from tests.unit.raft.core.support import Bench
from utils.raft.core.founding import first_entry_data
from utils.raft.core.messages import AppendEntriesRequest, LogEntry, LogEntryKind, RaftMessage, RequestVoteRequest

OWN = 7
OTHER = 8


def _first_leader() -> Bench:
    """Its first entry is not committed yet."""
    bench = Bench()
    bench.start(new_founding_id=OWN)
    bench.campaign_and_win()
    return bench


def _restarted_member() -> Bench:
    bench = _first_leader()
    bench.accept("b", 1)
    bench.start(new_founding_id=9)
    return bench


def test_a_first_leader_names_its_founding_before_that_is_committed() -> None:
    bench = _first_leader()
    assert bench.core.founding_id is None
    assert [message.founding_id for message in bench.sent] == [OWN, OWN]


def test_a_later_leader_replaces_an_uncommitted_founding() -> None:
    bench = _first_leader()
    bench.core.step(RaftMessage("b", "a", AppendEntriesRequest(2, 1, 2, (), 1), OTHER))
    bench.drain()
    # The leader would ignore a rejection that had another id.
    assert [message.founding_id for message in bench.sent] == [None]
    bench.append(term=2, entries=[LogEntry(1, 2, LogEntryKind.NO_OP, first_entry_data(OTHER))], commit=1)
    assert bench.core.founding_id == OTHER


def test_a_restarted_node_takes_no_term_from_another_founding_and_gives_it_no_vote() -> None:
    bench = _restarted_member()
    bench.core.step(RaftMessage("b", "a", RequestVoteRequest(9, 20, 8), OTHER))
    assert bench.drain() == []


def test_a_node_follows_a_leader_whose_release_sends_no_founding_id() -> None:
    assert _restarted_member().append(term=2, prev=(1, 1)).success
