"""A node's persistent state: its term, its vote, its log and its newest snapshot.

The log is a sequence of records in files (log_file.py). Each synced write appends one record, which holds the hard
state and some entries. Records never need to be modified, because a new entry supersedes any stored entries with the
same or a higher index. Compaction starts a new file, whose header names the last discarded entry, and then removes the
older files. Appending to a file is cheaper than a commit in SQLite, and Raft needs nothing else from a database.

The snapshot is a separate file (snapshot_file.py). The snapshot is durable before the entries that it covers are
removed.

A storage that `recovers` never fails on damaged files, and never takes missing files for a first start. It returns what
is intact, with a doubt in the hard state, and the core recovers the rest from its peers (core/recovery.py).
"""

import contextlib
import errno
import threading
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import msgspec
from msgspec.structs import replace

from utils.config import ConfigError
from utils.observe.logging import get_logger
from utils.raft.core.log import continues_from
from utils.raft.core.messages import Doubt, LogBase, LogEntry, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.errors import LogDamagedError
from utils.raft.io.files import File, Files, OsFiles
from utils.raft.io.last_record import LastRecord
from utils.raft.io.log_file import (
    HEADER_BYTES_MAX,
    SPACE_BYTES,
    VERSION,
    FileHeader,
    LogFile,
    full_disk,
    header_of,
    read_file,
)
from utils.raft.io.salvage import intact_records, keep_damaged
from utils.raft.io.snapshot_file import SnapshotHeader, read_snapshot, write_snapshot

log = get_logger()

# A new log file is started when the current one reaches this size.
FILE_BYTES_MAX = 64 * 1024 * 1024


@dataclass(frozen=True)
class StoredState:
    """The state read from disk.

    `entries` are consecutive and start right after `base`. `snapshot` covers the log at least up to `base`.
    """

    hard_state: HardState
    snapshot: RaftSnapshot
    base: LogBase
    entries: tuple[LogEntry, ...]

    @property
    def is_empty(self) -> bool:
        """True if the node is new or has lost its disk."""
        return (self.hard_state.current_term, self.snapshot, self.entries) == (0, RaftSnapshot(), ())


class Storage(Protocol):
    """All methods block. A second thread may call the snapshot methods concurrently.

    After StorageFullError nothing was written, and the caller may retry. After an OSError the state of the disk is
    unknown, so the process must exit.
    """

    def open(self) -> StoredState:
        """Locks the directory and reads it.

        Raises ConfigError if the directory is in use or belongs to another node. May also raise LogDamagedError,
        FormatTooNewError or StorageFullError.
        """

    def append(self, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        """Appends one record, which is durable when this returns."""

    def begin_log(self, base: LogBase, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        """Durably replaces the log with `entries`, which follow `base`. A durable snapshot must cover `base`."""

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        """Saves the snapshot durably, unless a newer one exists."""

    def read_snapshot(self) -> RaftSnapshot:
        """Returns the newest snapshot."""

    def close(self) -> None: ...


class LogRecord(msgspec.Struct, frozen=True, array_like=True):
    """The payload of a frame. New fields may only be added at the end."""

    current_term: int
    voted_for: str | None
    entries: Sequence[LogEntry]


class _RecordWithFlags(LogRecord, frozen=True, array_like=True):
    """Earlier versions ignore the fields that they do not know, so they can still read the log."""

    doubt: Doubt = Doubt.NONE
    is_founding_committed: bool = False


_decode = msgspec.msgpack.Decoder(_RecordWithFlags).decode


class FileStorage:
    """The `Storage` of a real node: log files and one snapshot, in a directory that it locks."""

    def __init__(
        self,
        directory: Path,
        *,
        cluster_id: str,
        node_id: str,
        file_bytes_max: int = FILE_BYTES_MAX,
        space_bytes: int = SPACE_BYTES,
        files: Files | None = None,
        recovers: bool = False,
    ) -> None:
        self._recovers = recovers
        self._last_record: LastRecord | None = None
        self._directory = directory
        self._files = files or OsFiles()
        self._cluster_id = cluster_id
        self._node_id = node_id
        self._file_bytes_max = file_bytes_max
        self._space_bytes = space_bytes
        self._hard_state = HardState()
        self._file: LogFile | None = None
        self._snapshot_index = 0
        # Two threads save snapshots: one saves those received from the leader, and the other saves this node's own.
        self._snapshot_lock = threading.Lock()
        self._lock: File | None = None

    def open(self) -> StoredState:
        try:
            with full_disk(self._directory):
                self._files.make_directory(self._directory)
                self._lock = self._files.lock(self._directory / "lock")
        except BlockingIOError:
            raise ConfigError(f"DATA_DIR: {self._directory} is in use by another process") from None
        except OSError as error:
            # A wrong setting stops the start of the whole shop, which one broken disk must not do.
            if error.errno in (errno.EIO, errno.EROFS):
                raise
            raise ConfigError(f"DATA_DIR: {self._directory} cannot be used: {error.strerror}") from None
        try:
            return self._read_or_salvage() if self._recovers else self._read()
        except BaseException:
            self.close()
            raise

    def append(self, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        assert self._file is not None
        hard_state = hard_state or self._hard_state
        if self._file.bytes_used >= self._file_bytes_max:
            following = self._create(self._file.sequence)
            self._file.close()
            self._file = following
        self._file.append(_record(hard_state, entries))
        self._hard_state = hard_state
        self._note_last_record()

    def begin_log(self, base: LogBase, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        assert self._file is not None
        self._begin_log(self._file.sequence, base, hard_state or self._hard_state, entries)

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        index = snapshot.last_included_index
        with self._snapshot_lock:
            if index <= self._snapshot_index:
                return
            path = self._directory / f"snapshot-{index:016d}.raft"
            write_snapshot(self._files, path, snapshot, cluster_id=self._cluster_id, node_id=self._node_id)
            self._snapshot_index = index
            self._unlink(older for older in self._snapshot_paths() if older < path)

    def read_snapshot(self) -> RaftSnapshot:
        with self._snapshot_lock:
            paths = self._snapshot_paths()
            if not paths and self._snapshot_index:
                raise LogDamagedError(str(self._directory), 0, "the snapshot was deleted")
            if not paths:
                return RaftSnapshot()
            header, snapshot = read_snapshot(self._files, paths[-1])
        self._check_owner(paths[-1], header)
        return snapshot

    def check_log_exists(self) -> None:
        """Raises OSError if the open log file is no longer in the directory. Any thread may call this."""
        file = self._file
        if file is None or self._files.glob(self._directory, file.path.name):
            return
        # A concurrent compaction removes a file only after it has switched to the next one.
        if file is self._file:
            raise FileNotFoundError(f"{file.path} was deleted or moved")

    def close(self) -> None:
        for file in (self._file, self._last_record, self._lock):
            if file is not None:
                file.close()
        self._file = self._last_record = self._lock = None

    def _begin_log(self, sequence: int, base: LogBase, hard_state: HardState, entries: Sequence[LogEntry]) -> None:
        file = self._create(sequence, base, [_record(hard_state, entries)])
        if self._file is not None:
            self._file.close()
        self._file = file
        self._hard_state = hard_state
        self._note_last_record()
        self._unlink(obsolete for obsolete in self._paths() if obsolete < file.path)

    def _note_last_record(self) -> None:
        if self._last_record is not None and self._file is not None:
            self._last_record.write(self._file)

    def _read_or_salvage(self) -> StoredState:
        self._last_record = LastRecord(self._files, self._directory)
        try:
            state = self._read()
        except LogDamagedError as error:
            state = self._salvage(error, self._last_record.next_sequence)
        self._note_last_record()
        return state

    def _salvage(self, error: LogDamagedError, next_sequence: int) -> StoredState:
        """Replaces the log with its intact beginning. If that is interrupted, the next start finds the same damage."""
        paths = self._paths()
        base, frames = intact_records(self._files, paths)
        entries: list[LogEntry] = []
        self._hard_state = HardState()
        with contextlib.suppress(LogDamagedError):
            for frame in frames:
                self._replay(self._directory, frame.end, frame.payload, base, entries)
        snapshot = RaftSnapshot()
        with contextlib.suppress(LogDamagedError):
            snapshot = self.read_snapshot()
        self._snapshot_index = snapshot.last_included_index
        if base.index > self._snapshot_index or not continues_from(snapshot, base, entries):
            base, entries = LogBase(snapshot.last_included_index, snapshot.last_included_term), []
        term = max(self._hard_state.current_term, snapshot.last_included_term)
        is_founding_committed = self._hard_state.is_founding_committed and bool(entries)
        hard_state = HardState(term, self._hard_state.voted_for, Doubt.DAMAGED, is_founding_committed)
        # The new file must sort after all others, and must not look shortened.
        sequence = max([next_sequence, *(int(path.stem.removeprefix("log-")) for path in paths)]) + 1
        folder = keep_damaged(self._files, self._directory, sequence, error.damage)
        log.error("this node's data is damaged, so it recovers from its peers", damage=error.damage, kept=str(folder))
        self._begin_log(sequence, base, hard_state, entries)
        if not self._snapshot_index:
            self._unlink(self._snapshot_paths())
            self._files.sync_directory(self._directory)
        return StoredState(hard_state, snapshot, base, tuple(entries))

    def _read(self) -> StoredState:
        # The previous process may have crashed after a rename. Make the rename durable before relying on it.
        self._files.sync_directory(self._directory)
        self._unlink(self._files.glob(self._directory, "*.new"))
        snapshot = self.read_snapshot()
        self._snapshot_index = snapshot.last_included_index
        # The previous process may have crashed before it removed the older snapshots.
        self._unlink(self._snapshot_paths()[:-1])
        base, entries, is_torn = self._read_log()
        if base.index > self._snapshot_index:
            raise LogDamagedError(str(self._directory), 0, f"the snapshot of the entries up to {base.index} is missing")
        if self._last_record is not None:
            self._check_end(self._last_record, base, entries, is_torn=is_torn)
        if not continues_from(snapshot, base, entries):
            log.warning("the snapshot replaces the log", index=self._snapshot_index, entries=len(entries))
            base, entries = LogBase(snapshot.last_included_index, snapshot.last_included_term), []
            self.begin_log(base, None, entries)
        if self._hard_state.current_term < snapshot.last_included_term:
            # A leader's snapshot is saved before its term. Peers refuse a candidate whose log is newer than its term.
            self.append(replace(self._hard_state, current_term=snapshot.last_included_term, voted_for=None), ())
        return StoredState(self._hard_state, snapshot, base, tuple(entries))

    def _check_end(self, last_record: LastRecord, base: LogBase, entries: Sequence[LogEntry], *, is_torn: bool) -> None:
        """Raises LogDamagedError if records are known to be missing. Sets the doubt if some may be."""
        file, stored = self._file, self._hard_state
        assert file is not None
        may_be_cut = is_torn or not file.has_padding
        if file.sequence < last_record.next_sequence or (may_be_cut and last_record.is_damaged):
            raise LogDamagedError(str(file.path), file.bytes_used, f"record {file.sequence} is broken or missing")
        if file.sequence == 1:
            self._hard_state = HardState(doubt=Doubt.EMPTY)
        if may_be_cut:
            # A record that was corrupted after its acknowledgement looks like one that a power cut has torn.
            doubt = max(self._hard_state.doubt, Doubt.UNCONFIRMED)
            self.begin_log(base, replace(stored, doubt=doubt), entries)

    def _read_log(self) -> tuple[LogBase, list[LogEntry], bool]:
        """The last result is True if the last record was torn."""
        paths, base = self._current_paths()
        entries: list[LogEntry] = []
        for path in paths:
            file, header, found = LogFile.open(
                self._files,
                path,
                is_last=path == paths[-1],
                space_bytes=self._space_bytes,
                truncates=not self._recovers,
            )
            previous, self._file = self._file, file
            self._check_owner(path, header)
            if previous is not None:
                previous.close()
                if header.first_sequence != previous.sequence:
                    why = f"it begins with record {header.first_sequence}, not {previous.sequence}"
                    raise LogDamagedError(str(path), 0, why)
            if found.torn_bytes:
                log.warning(
                    "the last record was torn, and was truncated",
                    path=str(path),
                    offset=found.end,
                    bytes=found.torn_bytes,
                )
            for frame in found.frames:
                self._replay(path, frame.end, frame.payload, base, entries)
        return base, entries, bool(found.torn_bytes)

    def _current_paths(self) -> tuple[list[Path], LogBase]:
        """Returns the paths of the current log's files, and its LogBase. Removes files left over from earlier logs."""
        paths = self._paths()
        if not paths:
            if self._snapshot_index:
                raise LogDamagedError(str(self._directory), 0, "the log beside the snapshot is missing")
            self._create(1, LogBase()).close()
            return self._paths(), LogBase()
        for position in reversed(range(len(paths))):
            header, _ = header_of(paths[position], read_file(self._files, paths[position], HEADER_BYTES_MAX))
            if header.base is not None or header.first_sequence == 1:
                self._unlink(paths[:position])
                return paths[position:], header.base or LogBase()
        raise LogDamagedError(str(paths[0]), 0, f"it begins with record {header.first_sequence}, not 1")

    def _replay(self, path: Path, end: int, payload: bytes, base: LogBase, entries: list[LogEntry]) -> None:
        try:
            record = _decode(payload)
        except msgspec.DecodeError as error:
            raise LogDamagedError(str(path), end - len(payload), f"a record cannot be read: {error}") from error
        self._hard_state = HardState(record.current_term, record.voted_for, record.doubt, record.is_founding_committed)
        try:
            add_entries(entries, record.entries, base)
        except ValueError as error:
            raise LogDamagedError(str(path), end - len(payload), str(error)) from error

    def _check_owner(self, path: Path, header: FileHeader | SnapshotHeader) -> None:
        if (header.cluster_id, header.node_id) != (self._cluster_id, self._node_id):
            raise ConfigError(
                f"DATA_DIR: {path} is the log of {header.node_id} in {header.cluster_id}, "
                f"not of {self._node_id} in {self._cluster_id}"
            )

    def _create(self, first_sequence: int, base: LogBase | None = None, payloads: Sequence[bytes] = ()) -> LogFile:
        header = FileHeader(VERSION, self._cluster_id, self._node_id, first_sequence, base)
        path = self._directory / f"log-{first_sequence:016d}.raft"
        return LogFile.create(self._files, path, header, payloads, space_bytes=self._space_bytes)

    def _paths(self) -> list[Path]:
        return self._files.glob(self._directory, "log-*.raft")

    def _snapshot_paths(self) -> list[Path]:
        return self._files.glob(self._directory, "snapshot-*.raft")

    def _unlink(self, paths: Iterable[Path]) -> None:
        """Removes the files without a sync. If one reappears after a power cut, it is removed again at startup."""
        for path in paths:
            self._files.remove(path)


def add_entries(entries: list[LogEntry], added: Iterable[LogEntry], base: LogBase) -> None:
    """Adds a record's entries to the log that follows `base`. Raises ValueError if they would leave a gap."""
    for entry in added:
        position = entry.index - base.index - 1
        if not 0 <= position <= len(entries):
            raise ValueError(f"entry {base.index + len(entries) + 1} is missing")
        del entries[position:]
        entries.append(entry)


def _record(hard_state: HardState, entries: Sequence[LogEntry]) -> bytes:
    fields = (hard_state.current_term, hard_state.voted_for, entries)
    flags = (hard_state.doubt, hard_state.is_founding_committed)
    record = _RecordWithFlags(*fields, *flags) if any(flags) else LogRecord(*fields)
    return msgspec.msgpack.encode(record)
