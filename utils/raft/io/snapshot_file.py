"""A snapshot on disk. The file has two frames (frames.py): a header, and the data of the state machine."""

from pathlib import Path

import msgspec

from utils.raft.core.messages import RaftSnapshot
from utils.raft.errors import LogDamagedError
from utils.raft.io.files import Files
from utils.raft.io.frames import encode_frame, encode_frame_header, read_frame, read_header
from utils.raft.io.log_file import full_disk, read_file

# Version 2 added the founding id. A snapshot without one is still written in version 1.
VERSION = 2


class SnapshotHeader(msgspec.Struct, frozen=True, omit_defaults=True):
    """A snapshot file's header. It names the cluster and node, so that no node uses another node's snapshot."""

    version: int
    cluster_id: str
    node_id: str
    last_included_index: int
    last_included_term: int
    configuration: bytes
    founding_id: int = 0


def write_snapshot(files: Files, path: Path, snapshot: RaftSnapshot, *, cluster_id: str, node_id: str) -> None:
    """Writes the file atomically and durably. Raises StorageFullError and OSError."""
    header = SnapshotHeader(
        version=VERSION if snapshot.founding_id else 1,
        cluster_id=cluster_id,
        node_id=node_id,
        last_included_index=snapshot.last_included_index,
        last_included_term=snapshot.last_included_term,
        configuration=snapshot.configuration,
        founding_id=snapshot.founding_id,
    )
    start = encode_frame(0, msgspec.msgpack.encode(header)) + encode_frame_header(1, snapshot.data)
    temporary = path.with_suffix(".new")
    file = files.create(temporary)
    try:
        with full_disk(path):
            file.write(start, 0)
            file.write(snapshot.data, len(start))
        file.sync()
    except BaseException:
        files.remove(temporary)
        raise
    finally:
        file.close()
    files.rename(temporary, path)
    files.sync_directory(path.parent)


def read_snapshot(files: Files, path: Path) -> tuple[SnapshotHeader, RaftSnapshot]:
    """Reads a snapshot file. Raises LogDamagedError if it is corrupt, FormatTooNewError if its format is too new."""
    data = read_file(files, path)
    header, start = read_header(path, data, SnapshotHeader, what="a Raft snapshot", known=VERSION)
    state = read_frame(data, start)
    if state is None or state.end != len(data):
        raise LogDamagedError(str(path), start, "the state in it is broken")
    snapshot = RaftSnapshot(
        header.last_included_index, header.last_included_term, header.configuration, state.payload, header.founding_id
    )
    return header, snapshot
