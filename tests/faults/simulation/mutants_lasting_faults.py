"""Mutants of the rules that keep a cluster working while a fault lasts. See mutation.py."""

from pathlib import Path

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.core import RaftCore
from utils.raft.core.state import ElectionTimer
from utils.raft.io import transport
from utils.raft.io.files import OsFiles
from utils.raft.io.last_record import LastRecord
from utils.raft.io.owner import Owner
from utils.raft.io.storage import FileStorage
from utils.storage.disk_watcher import DiskWatcher

_SCENARIO = "tests/unit/raft/scenarios/test_lasting_faults.py::test_"
_IO = "tests/unit/raft/io/test_"
_WITHOUT_DNS = f"{_IO}transport.py::test_the_first_vote_request_arrives_while_dns_is_down"


@mutant(killer=f"{_SCENARIO}slow_disks_cause_no_election_and_are_reported_until_they_are_fast_again")
def sends_no_keepalive(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the leader steps down whenever its followers wait for their disks."""
    patch.setattr(RaftCore, "keepalive", lambda _: None)


@mutant(killer=f"{_SCENARIO}nodes_with_slow_disks_elect_a_leader")
def never_waits_longer_for_votes(patch: pytest.MonkeyPatch) -> None:
    """Mutant: every election times out before a voter has written its vote."""
    patch.setattr(ElectionTimer, "back_off", lambda *_: None)
    # Late votes also extend the timeout, which is enough to elect a leader.
    patch.setattr(RaftCore, "extend_timeout", lambda *_: None)


@mutant(killer=f"{_SCENARIO}a_leader_whose_disk_hangs_gives_way_to_one_that_can_send_a_snapshot")
def leads_with_a_hung_disk(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the heartbeats of a leader that can commit nothing prevent an election."""
    patch.setattr(DiskWatcher, "is_hung", property(lambda _: False))


@mutant(killer=f"{_IO}deleted_log.py::test_a_leader_whose_directory_is_deleted_exits")
def writes_to_a_deleted_log(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node keeps acknowledging entries that no restart will find."""
    patch.setattr(FileStorage, "check_log_exists", lambda _: None)


@mutant(killer=f"{_IO}salvage.py::test_an_unreadable_file_is_moved_aside_unless_it_has_no_data")
def discards_an_unreadable_file(patch: pytest.MonkeyPatch) -> None:
    """Mutant: one bad sector costs the whole file, which may have been the last copy."""

    def rename(_: OsFiles, path: Path, new_path: Path) -> None:
        if new_path.parent != path.parent:
            path.write_bytes(b"")
        path.rename(new_path)

    patch.setattr(OsFiles, "rename", rename)


@mutant(killer=_WITHOUT_DNS)
def resolves_only_for_a_message(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two followers lack each other's addresses when their leader fails while DNS is down."""
    patch.setattr(transport.GrpcTransport, "keep", lambda *_: None)


@mutant(killer=f"{_IO}salvage.py::test_a_shortened_log_is_damaged_also_if_the_count_of_its_records_was_cut_too")
def takes_a_cut_count_for_a_power_cut(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a log that has lost acknowledged entries passes for one with a torn last write."""
    patch.setattr(LastRecord, "is_damaged", property(lambda _: False, lambda *_: None), raising=False)


@mutant(killer=f"{_SCENARIO}a_candidate_does_not_time_out_while_it_writes_its_own_vote")
def times_out_while_writing(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a candidate abandons its election before it has sent its requests for votes."""
    patch.setattr(Owner, "_is_delayed", property(lambda _: False))


@mutant(killer=f"{_SCENARIO}a_leader_whose_own_write_completes_the_majority_commits_immediately")
def starts_no_round_after_a_write(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a leader whose disk is slower than its follower's applies each entry only at its next heartbeat."""
    patch.setattr(Owner, "_report_persisted", lambda owner, last: owner.core.persisted(last.index, last.term))
