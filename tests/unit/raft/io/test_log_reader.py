"""An operator can read a stopped node's log, also a damaged one, and no file changes."""

import contextlib
from pathlib import Path

import pytest

from utils.raft.core.messages import LogBase, LogEntry, LogEntryKind, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.io.log_reader import read_stored_log
from utils.raft.io.storage import FileStorage


def entry(index: int, term: int = 1) -> LogEntry:
    return LogEntry(index, term, LogEntryKind.COMMAND, b"command %d" % index)


def storage_with(folder: Path, *entries: LogEntry, **options: int) -> contextlib.closing[FileStorage]:
    storage = FileStorage(folder, cluster_id="cluster", node_id="node_1", space_bytes=100, **options)
    storage.open()
    for each in entries:
        storage.append(HardState(each.term), [each])
    return contextlib.closing(storage)


def test_a_later_record_replaces_conflicting_entries(tmp_path: Path) -> None:
    with storage_with(tmp_path, entry(1), entry(2), entry(3), entry(2, term=2)):
        log = read_stored_log(tmp_path)
    assert (log.node_id, log.entries, log.problems) == ("node_1", [entry(1), entry(2, term=2)], [])


def test_a_snapshot_from_the_leader_replaces_a_log_that_ends_before_it(tmp_path: Path) -> None:
    with storage_with(tmp_path, entry(1)) as storage:
        storage.save_snapshot(RaftSnapshot(9, 2, data=b"state"))
    log = read_stored_log(tmp_path)
    assert (log.base, log.entries, log.snapshot_index) == (LogBase(9, 2), [], 9)


@pytest.mark.parametrize(("damaged", "problem"), [(2, "damaged"), (3, "torn")])
def test_the_entries_before_the_damage_are_read_and_nothing_is_repaired(tmp_path: Path, damaged, problem) -> None:
    with storage_with(tmp_path, entry(1), entry(2), entry(3)):
        (path,) = tmp_path.glob("log-*")
    path.write_bytes(path.read_bytes().replace(entry(damaged).data, b"garbage !"))
    before = {file: file.read_bytes() for file in tmp_path.iterdir()}
    log = read_stored_log(tmp_path)
    assert log.entries == [entry(index) for index in range(1, damaged)]
    assert problem in log.problems[0]
    assert {file: file.read_bytes() for file in tmp_path.iterdir()} == before


def test_a_missing_file_is_reported(tmp_path: Path) -> None:
    with storage_with(tmp_path, entry(1), entry(2), entry(3), file_bytes_max=1):
        _, second, *later = sorted(tmp_path.glob("log-*"))
    assert later
    second.unlink()
    assert "missing" in read_stored_log(tmp_path).problems[0]
