"""Log compaction, in memory and on disk. Section and figure numbers refer to the Raft paper (extended version)."""

import pytest

from tests.unit.raft.core.support import Bench, entries_of, leader
from utils.raft.core import log
from utils.raft.core.messages import AppendEntriesRequest, LogBase, RaftSnapshot, RequestVoteRequest
from utils.raft.core.ready import Compaction

OF_FIVE = RaftSnapshot(5, 1, b"", b"0123456789")


def leader_with_snapshot() -> Bench:
    """Returns a leader of term 1 with 8 committed entries, of which the first 5 are compacted."""
    bench = leader()
    bench.commit_commands(7)
    bench.core.compact(5)
    bench.drain()
    return bench


def test_a_compacted_log_continues_from_its_base_7() -> None:
    bench = leader_with_snapshot()
    assert bench.base == LogBase(5, 1)
    assert [entry.index for entry in bench.log] == [6, 7, 8]
    assert bench.core.last_index == 8
    bench.commit_commands(1)
    assert [entry.index for entry in bench.log] == [6, 7, 8, 9]


def test_unapplied_entries_cannot_be_compacted_7() -> None:
    bench = Bench(term=1, log=entries_of(1, 1))
    with pytest.raises(AssertionError, match="not applied"):
        bench.core.compact(1)


def test_compacting_again_changes_nothing() -> None:
    bench = leader_with_snapshot()
    bench.core.compact(3)
    bench.core.compact(5)
    assert bench.drain() == []


def test_a_compaction_holds_only_entries_that_were_already_written_7() -> None:
    """Unwritten entries go in `Ready.entries`, not in `Ready.compaction`, so they are written after the compaction."""
    bench = leader()
    bench.commit_commands(3)
    bench.core.propose([b"new"])
    bench.core.compact(2)
    [ready] = bench.drain()
    assert ready.compaction == Compaction(LogBase(2, 1), tuple(bench.log[:2]))
    assert [entry.index for entry in ready.entries] == [5]


def test_a_conflict_after_the_base_does_not_restore_compacted_entries_5_3() -> None:
    bench = Bench(term=2, snapshot=RaftSnapshot(3, 1), log=entries_of(1, 2, 2, first_index=4))
    response = bench.append(term=3, prev=(6, 3))
    assert (response.conflict_index, response.conflict_term) == (5, 2)
    bench.append(term=3, prev=(3, 1), entries=entries_of(3, first_index=4))
    assert bench.log == [*entries_of(3, first_index=4)]


def test_a_fully_compacted_log_keeps_its_last_index_and_term_5_4_1() -> None:
    bench = Bench(term=3, snapshot=RaftSnapshot(7, 3))
    bench.campaign()
    assert bench.sent_to("b", RequestVoteRequest) == [RequestVoteRequest(4, 7, 3)]


def test_the_base_is_where_a_conflicting_term_may_end_5_3() -> None:
    """A follower that has the last compacted entry (the base) needs no snapshot.

    The leader still knows that entry's term, so it can probe from there.
    """
    bench = Bench(term=3, snapshot=RaftSnapshot(5, 2), log=entries_of(3, 3, first_index=6))
    bench.campaign_and_win()
    bench.reject("c", rejected_index=7, conflict_index=4, conflict_term=2)
    [probe] = bench.sent_to("c", AppendEntriesRequest)
    assert (probe.prev_log_index, probe.prev_log_term) == (5, 2)
    assert not bench.needs_snapshot


def test_entries_kept_for_lagging_followers_survive_a_restart() -> None:
    bench = Bench(term=1, snapshot=OF_FIVE, base=LogBase(2, 1), log=entries_of(1, 1, 1, 1, first_index=3))
    assert (bench.core.commit_index, bench.core.last_index) == (5, 6)
    bench.campaign_and_win()
    bench.reject("c", rejected_index=6, conflict_index=3)
    [probe] = bench.sent_to("c", AppendEntriesRequest)
    assert probe.prev_log_index == 2
    assert not bench.needs_snapshot
    assert bench.committed == []


# Recovery after a power failure


@pytest.mark.parametrize(
    ("snapshot", "base", "terms", "counts"),
    [
        pytest.param((2, 1), (0, 0), (1, 1, 1), True, id="continues"),
        pytest.param((2, 1), (1, 1), (1, 1), True, id="continues from its base"),
        pytest.param((2, 1), (2, 1), (), True, id="begins there"),
        pytest.param((0, 0), (0, 0), (), True, id="nothing yet"),
        pytest.param((2, 2), (0, 0), (1,), False, id="shorter"),
        pytest.param((2, 2), (1, 1), (), False, id="shorter, with a base"),
        pytest.param((2, 2), (0, 0), (1, 1), False, id="another term"),
        pytest.param((2, 2), (2, 1), (1,), False, id="another term at its base"),
        pytest.param((2, 2), (0, 0), (1, 1, 1), False, id="deposed"),
    ],
)
def test_a_log_is_kept_only_if_it_continues_from_the_snapshot_figure_13(
    snapshot: tuple[int, int], base: tuple[int, int], terms: tuple[int, ...], counts: bool
) -> None:
    entries = entries_of(*terms, first_index=base[0] + 1)
    assert log.continues_from(RaftSnapshot(*snapshot), LogBase(*base), entries) is counts


def test_a_gap_between_snapshot_and_log_fails_an_assertion() -> None:
    with pytest.raises(AssertionError, match="a snapshot up to 3 is missing"):
        log.continues_from(RaftSnapshot(2, 1), LogBase(3, 1), ())
