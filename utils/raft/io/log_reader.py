"""Reads the log in a node's folder for an operator. Unlike `FileStorage`, it locks, repairs and writes nothing."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec

from utils.raft.core.log import continues_from
from utils.raft.core.messages import LogBase, LogEntry, RaftSnapshot
from utils.raft.errors import LogDamagedError
from utils.raft.io import snapshot_file
from utils.raft.io.files import OsFiles
from utils.raft.io.frames import Frame, read_header, scan
from utils.raft.io.log_file import HEADER_BYTES_MAX, FileHeader, header_of, read_file
from utils.raft.io.salvage import intact_records
from utils.raft.io.storage import LogRecord, add_entries


@dataclass(frozen=True)
class StoredLog:
    cluster_id: str
    node_id: str
    # The entries follow `base`. A snapshot has replaced the earlier ones.
    base: LogBase
    entries: Sequence[LogEntry]
    # The commit index is not stored, so only the entries up to this index are known to be committed.
    snapshot_index: int
    # Why `entries` may be incomplete or obsolete.
    problems: Sequence[str]


def read_stored_log(directory: Path) -> StoredLog | None:
    """Returns the entries up to the first damage. `directory` is a node's DATA_DIR, or the one with its log files.

    Returns None if it has no log. Raises LogDamagedError if no header is intact, FormatTooNewError, and OSError.
    """
    if (directory / "raft").is_dir():
        directory /= "raft"
    # Unlike `glob`, this reports a folder that is missing or unreadable.
    names = sorted(directory.iterdir())
    paths = [path for path in names if path.match("log-*.raft")]
    if not paths:
        return None
    base, frames = intact_records(OsFiles(), paths)
    header, problems = _check_files(paths, last_read=frames[-1].sequence if frames else 0)
    entries: list[LogEntry] = []
    snapshot = RaftSnapshot()
    with _noting_damage(problems):
        _replay(directory, frames, base, entries)
    with _noting_damage(problems):
        snapshot = _snapshot_without_data([path for path in names if path.match("snapshot-*.raft")])
    if base.index > snapshot.last_included_index:
        problems.append(f"The snapshot of the entries up to {base.index} is missing.")
    elif not continues_from(snapshot, base, entries):
        # The node would discard these entries at its next start.
        base, entries = LogBase(snapshot.last_included_index, snapshot.last_included_term), []
    return StoredLog(header.cluster_id, header.node_id, base, entries, snapshot.last_included_index, problems)


def _check_files(paths: Sequence[Path], last_read: int) -> tuple[FileHeader, list[str]]:
    """Returns the newest intact header, and the damage at which `intact_records` has silently stopped."""
    header = None
    problems: list[str] = []
    last_stored = 0
    for path in paths:
        with _noting_damage(problems):
            data = read_file(OsFiles(), path)
            header, start = header_of(path, data)
            found = scan(str(path), data, start, header.first_sequence)
            last_stored = header.first_sequence + len(found.frames) - 1
            if found.torn_bytes:
                problems.append(f"The last record of {path} is torn, and is left out.")
    if header is None:
        raise LogDamagedError(str(paths[-1]), 0, "its header is broken")
    if last_stored > last_read and not problems:
        problems.append("A log file is missing, so the entries after the gap are left out.")
    return header, problems


def _replay(directory: Path, frames: Sequence[Frame], base: LogBase, entries: list[LogEntry]) -> None:
    for frame in frames:
        try:
            add_entries(entries, msgspec.msgpack.decode(frame.payload, type=LogRecord).entries, base)
        except ValueError as error:
            raise LogDamagedError(str(directory), frame.end - len(frame.payload), str(error)) from error


def _snapshot_without_data(paths: Sequence[Path]) -> RaftSnapshot:
    if not paths:
        return RaftSnapshot()
    start = read_file(OsFiles(), paths[-1], HEADER_BYTES_MAX)
    kind, known = snapshot_file.SnapshotHeader, snapshot_file.VERSION
    header, _ = read_header(paths[-1], start, kind, what="a Raft snapshot", known=known)
    return RaftSnapshot(header.last_included_index, header.last_included_term)


@contextlib.contextmanager
def _noting_damage(problems: list[str]) -> Iterator[None]:
    try:
        yield
    except LogDamagedError as error:
        problems.append(f"{error.damage}.")
