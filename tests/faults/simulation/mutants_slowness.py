"""Mutants that do harm only on a slow link or a slow CPU. See mutation.py."""

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.progress import Progress, ProgressState
from utils.raft.core.replication import Replication
from utils.raft.io import heartbeats, transport
from utils.raft.io.majority import MajorityDelay
from utils.runtime import delays

_SENDER = "tests/unit/raft/core/test_snapshot_sender.py::test_"
_LINK = "tests/faults/simulation/test_link.py::test_"
_MAJORITY = "tests/unit/raft/io/test_majority.py::test_"
_DELAYS = "tests/unit/test_delays.py::test_"


@mutant(killer=f"{_SENDER}chunks_on_their_way_are_not_repeated")
def repeats_chunks_with_each_heartbeat(patch: pytest.MonkeyPatch) -> None:
    """Mutant: copies of a chunk fill a slow link, so a snapshot hardly advances."""
    make_heartbeat_due = Replication.make_heartbeat_due

    def impatient(replication: Replication) -> None:
        make_heartbeat_due(replication)
        for progress in replication._peers.values():
            progress.repeat_chunk()

    patch.setattr(Replication, "make_heartbeat_due", impatient)


@mutant(killer=f"{_SENDER}chunks_are_pipelined_up_to_the_limit")
def sends_one_chunk_at_a_time(patch: pytest.MonkeyPatch) -> None:
    """Mutant: each chunk costs a round trip, so a snapshot uses little of a long link's bandwidth."""
    wants_chunk = Progress.wants_chunk
    patch.setattr(Progress, "wants_chunk", lambda it: wants_chunk(it) and it.next_offset == it.snapshot_offset)


@mutant(killer=f"{_LINK}a_leader_keeps_its_term_while_a_large_entry_takes_many_election_timeouts")
def sends_fragments_without_heartbeats(patch: pytest.MonkeyPatch) -> None:
    """Mutant: heartbeats wait behind a large entry, so its leader is deposed before it commits."""
    for module in (heartbeats, transport):
        patch.setattr(module, "heartbeat_of", lambda _: None)


@mutant(killer=f"{_SENDER}compaction_also_waits_while_that_follower_receives_the_later_entries")
def compacts_as_soon_as_the_snapshot_is_installed(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a slow follower that has just installed a snapshot needs the next one."""
    accepted = Progress.accepted

    def forgetful(progress: Progress, match_index: int, base_index: int) -> None:
        accepted(progress, match_index, base_index)
        progress.is_restoring = progress.state is ProgressState.SNAPSHOT

    patch.setattr(Progress, "accepted", forgetful)


@mutant(killer=f"{_SENDER}a_leader_keeps_only_a_limited_log_for_a_follower_and_reports_it_until_it_has_caught_up")
def keeps_any_log_for_a_stalled_follower(patch: pytest.MonkeyPatch) -> None:
    """Mutant: one stalled follower exhausts its leader's memory."""
    patch.setattr(Replication, "_memory_bytes", lambda *_: 0)


@mutant(killer=f"{_DELAYS}a_lasting_delay_counts_fully_up_to_a_limit_and_is_over_10_s_later")
def never_grows_a_timeout(patch: pytest.MonkeyPatch) -> None:
    """Mutant: on starved machines, no leader lasts."""
    patch.setattr(delays.Delay, "add", lambda *_: None)


@mutant(killer=f"{_MAJORITY}only_the_fastest_majority_of_the_voters_counts")
def learns_nothing_from_late_peers(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a fast leader keeps stepping down, because its starved followers respond late."""
    patch.setattr(MajorityDelay, "received", lambda *_: None)


@mutant(killer=f"{_DELAYS}a_lasting_delay_counts_fully_up_to_a_limit_and_is_over_10_s_later")
def never_shrinks_a_timeout(patch: pytest.MonkeyPatch) -> None:
    """Mutant: long after the CPU has returned, a failover is still slow."""
    add = delays.Delay.add
    patch.setattr(delays.Delay, "add", lambda delay, delay_s: add(delay, max(delay_s, delay._average_s)))


@mutant(killer=f"{_DELAYS}recurring_pauses_hardly_slow_a_process")
def takes_a_pause_for_a_lasting_delay(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a failover is slow on a machine that pauses now and then."""
    patch.setattr(delays, "_STEP_S", delays.GROWTH_S_MAX)
