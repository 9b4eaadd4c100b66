"""Mutants of the Raft storage: what is written to disk, and in which order. See mutation.py."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest

from tests.faults.simulation.disk import SimulatedFile, SimulatedFiles
from tests.faults.simulation.mutation import mutant
from utils.raft.core.messages import LogBase, LogEntry, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.io import frames, log_file, snapshot_file, storage as storage_module
from utils.raft.io.files import Files
from utils.raft.io.frames import Frame, Scan
from utils.raft.io.log_file import LogFile
from utils.raft.io.storage import FileStorage, StoredState

_CUTS = "tests/faults/simulation/test_power_cuts.py::test_"
_EVERY_POINT = f"{_CUTS}acknowledged_writes_survive_a_power_cut_at_any_point"
_STORAGE = "tests/unit/raft/io/test_storage.py::test_"
_SNAPSHOTS = "tests/unit/raft/io/test_snapshot_files.py::test_"


@mutant(killer=f"{_EVERY_POINT}[vote]")
def never_syncs_a_record(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power cut erases a vote or an acknowledged entry, so a node votes twice or a commit is lost."""
    patch.setattr(SimulatedFile, "sync_data", lambda _: None)


@mutant(killer=f"{_EVERY_POINT}[vote]")
def syncs_the_vote_only_with_the_next_entries(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after a power cut, the node can vote twice in the same term."""
    append = FileStorage.append

    def lazy(self: FileStorage, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        if entries:
            append(self, hard_state, entries)
        elif hard_state is not None:
            self._hard_state = hard_state

    patch.setattr(FileStorage, "append", lazy)


@mutant(killer=f"{_EVERY_POINT}[begin_another_file]")
def never_syncs_directories(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power cut loses a newly created log file with all its records."""
    patch.setattr(SimulatedFiles, "sync_directory", lambda *_: None)


@mutant(killer=f"{_CUTS}a_log_recovered_after_a_process_crash_survives_a_later_power_cut")
def skips_the_directory_sync_at_start(patch: pytest.MonkeyPatch) -> None:
    """Mutant: recovery does not sync the directory, so a later power cut can undo a rename and lose newer records."""
    original = FileStorage._read

    def read(self: FileStorage) -> StoredState:
        with pytest.MonkeyPatch.context() as inner:
            inner.setattr(self._files, "sync_directory", lambda _: None)
            return original(self)

    patch.setattr(FileStorage, "_read", read)


@mutant(killer=f"{_EVERY_POINT}[compact]")
def renames_a_snapshot_before_it_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power cut leaves an empty snapshot file, although the log has already been compacted."""

    def write(files: Files, path: Path, snapshot: RaftSnapshot, *, cluster_id: str, node_id: str) -> None:
        with pytest.MonkeyPatch.context() as inner:
            inner.setattr(SimulatedFile, "sync", lambda _: None)
            original(files, path, snapshot, cluster_id=cluster_id, node_id=node_id)

    original = snapshot_file.write_snapshot
    patch.setattr(storage_module, "write_snapshot", write)


@mutant(killer=f"{_EVERY_POINT}[save_a_snapshot]")
def writes_a_snapshot_in_place(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power cut leaves a partial snapshot, which prevents the node from starting."""
    patch.setattr(Path, "with_suffix", lambda path, suffix: path if "snapshot" in path.name else _renamed(path, suffix))


@mutant(killer=f"{_EVERY_POINT}[compact]")
def removes_the_old_log_before_the_new_one_is_there(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power cut between removing the old log file and writing the new one loses the term, vote and log."""

    def begin_log(self: FileStorage, base: LogBase, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        obsolete = self._paths()
        self._unlink(obsolete)
        self._files.sync_directory(self._directory)
        original(self, base, hard_state, entries)

    original = FileStorage.begin_log
    patch.setattr(FileStorage, "begin_log", begin_log)


@mutant(killer=f"{_EVERY_POINT}[save_another_snapshot]")
def removes_the_old_snapshot_before_the_new_one_is_there(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power cut between removing the old snapshot and writing the new one loses the compacted state."""

    def save(self: FileStorage, snapshot: RaftSnapshot) -> None:
        self._unlink(self._snapshot_paths())
        self._files.sync_directory(self._directory)
        original(self, snapshot)

    original = FileStorage.save_snapshot
    patch.setattr(FileStorage, "save_snapshot", save)


@mutant(killer=f"{_STORAGE}a_torn_last_record_is_truncated_and_the_log_stays_usable")
def accepts_a_torn_record(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a partially written record is accepted as complete."""

    def read_frame(data: bytes, position: int) -> Frame | None:
        if position + frames.HEADER_BYTES > len(data):
            return None
        magic, length, sequence, _, _ = frames._HEADER.unpack_from(data, position)
        end = position + frames.HEADER_BYTES + length
        whole = magic == b"RAFT" and end <= len(data)
        return Frame(sequence, data[position + frames.HEADER_BYTES : end], end) if whole else None

    patch.setattr(frames, "read_frame", read_frame)


@mutant(killer=f"{_STORAGE}a_flipped_bit_keeps_the_node_from_starting")
def takes_damage_for_a_torn_record(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a flipped bit silently truncates the log, which loses the acknowledged records after that bit."""

    def scan(path: str, data: bytes, start: int, first_sequence: int) -> Scan:
        del path
        found: list[Frame] = []
        position = start
        while (frame := frames.read_frame(data, position)) is not None and frame.sequence == first_sequence + len(
            found
        ):
            found.append(frame)
            position = frame.end
        return Scan(tuple(found), position, len(data) - position)

    patch.setattr(log_file, "scan", scan)


@mutant(killer=f"{_STORAGE}a_broken_end_of_an_older_file_is_damage")
def cuts_the_end_of_any_file(patch: pytest.MonkeyPatch) -> None:
    """Mutant: corruption at the end of an older log file is mistaken for a torn write, although later files hold
    acknowledged records.
    """
    original = LogFile.open

    def open_as_last(cls: type[LogFile], /, files: Files, path: Path, *, is_last: bool, **options: Any) -> Any:
        del is_last
        return original(files, path, is_last=True, **options)

    patch.setattr(LogFile, "open", classmethod(open_as_last))


@mutant(killer=f"{_SNAPSHOTS}term_and_vote_outlive_the_log_that_held_them")
def loses_term_and_vote_at_compaction(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after a compaction, the node can vote twice in the same term."""
    original = FileStorage.begin_log

    def begin_log(self: FileStorage, base: LogBase, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        original(self, base, hard_state or HardState(), entries)

    patch.setattr(FileStorage, "begin_log", begin_log)


@mutant(killer=f"{_SNAPSHOTS}an_older_snapshot_does_not_replace_a_newer_one")
def lets_an_older_snapshot_replace_a_newer_one(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an older snapshot replaces a newer one, which leaves a gap between the snapshot and the compacted log."""
    original = FileStorage.save_snapshot

    def save(self: FileStorage, snapshot: RaftSnapshot) -> None:
        self._unlink(self._snapshot_paths())
        self._snapshot_index = 0
        original(self, snapshot)

    patch.setattr(FileStorage, "save_snapshot", save)


@mutant(killer=f"{_STORAGE}an_entry_replaces_those_from_its_index_on")
def keeps_entries_that_were_replaced(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after a restart, a deposed leader's overwritten entries reappear."""

    decode = storage_module._decode
    last_index = 0

    def decode_without_replacing(payload: bytes) -> storage_module.LogRecord:
        nonlocal last_index
        record = decode(payload)
        kept = [entry for entry in record.entries if entry.index > last_index]
        last_index = max([last_index, *(entry.index for entry in kept)])
        return msgspec.structs.replace(record, entries=kept)

    patch.setattr(storage_module, "_decode", decode_without_replacing)


@mutant(killer=f"{_STORAGE}the_log_of_another_node_is_not_used")
def reads_the_log_of_another_node(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a misconfigured node starts from another node's log and vote."""
    patch.setattr(FileStorage, "_check_owner", lambda *_: None)


@mutant(killer=f"{_CUTS}a_write_to_a_full_disk_leaves_no_gap_in_the_log")
def counts_a_failed_write_as_written(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a write that fails on a full disk leaves a gap in the sequence numbers, so the log cannot be read."""

    def append(self: LogFile, payload: bytes) -> None:
        self.sequence += 1
        self._write(frames.encode_frame(self.sequence - 1, payload))

    patch.setattr(LogFile, "append", append)


def _renamed(path: Path, suffix: str) -> Path:
    return path.parent / re.sub(r"\.raft$", suffix, path.name)
