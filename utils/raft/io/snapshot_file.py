"""A snapshot on disk. The file has two frames (frames.py): a header, and the data of the state machine."""

import io
from pathlib import Path

import msgspec

from utils.raft.core.messages import RaftSnapshot
from utils.raft.errors import LogDamagedError
from utils.raft.io.files import File, Files
from utils.raft.io.frames import HEADER_BYTES, encode_frame, encode_frame_header, frame_end, read_header
from utils.raft.io.log_file import full_disk, read_file

# Version 2 added the founding id. A snapshot without one is still written in version 1.
VERSION = 2
# A large snapshot is copied in pieces, because a copy holds the GIL.
PIECE_BYTES = 512 * 1024
# It is synced after this many bytes, because one long sync would delay the syncs of every log on the disk.
_SYNC_BYTES = 8 * PIECE_BYTES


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
    with full_disk(path):
        file = files.create(temporary)
    try:
        with full_disk(path):
            file.write(start, 0)
            _write_pieces(file, snapshot.data, len(start))
        file.sync()
        with full_disk(path):
            files.rename(temporary, path)
    except BaseException:
        files.remove(temporary)
        raise
    finally:
        file.close()
    files.sync_directory(path.parent)


def read_snapshot(files: Files, path: Path) -> tuple[SnapshotHeader, RaftSnapshot]:
    """Reads a snapshot file. Raises LogDamagedError if it is corrupt, FormatTooNewError if its format is too new."""
    content = io.BytesIO(read_file(files, path))
    header, start = _check(path, content.getvalue())
    _remove_prefix(content, start)
    snapshot = RaftSnapshot(
        last_included_index=header.last_included_index,
        last_included_term=header.last_included_term,
        configuration=header.configuration,
        data=content.getvalue(),
        founding_id=header.founding_id,
    )
    return header, snapshot


def _write_pieces(file: File, data: bytes, position: int) -> None:
    for offset in range(0, len(data), PIECE_BYTES):
        if offset and offset % _SYNC_BYTES == 0:
            file.sync_data()
        file.write(data[offset : offset + PIECE_BYTES], position + offset)


def _check(path: Path, data: bytes) -> tuple[SnapshotHeader, int]:
    """Returns the file's header, and the offset of the state machine's data."""
    header, start = read_header(path, data, SnapshotHeader, what="a Raft snapshot", known=VERSION)
    if frame_end(data, start) != len(data):
        raise LogDamagedError(str(path), start, "the state in it is broken")
    return header, start + HEADER_BYTES


def _remove_prefix(content: io.BytesIO, length: int) -> None:
    """Moves the rest forward in place. A slice would need the memory twice, whereas a BytesIO shares its bytes."""
    with content.getbuffer() as view:
        size = len(view) - length
        for start in range(0, size, PIECE_BYTES):
            end = min(start + PIECE_BYTES, size)
            view[start:end] = view[start + length : end + length]
    content.truncate(size)
