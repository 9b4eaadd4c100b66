"""Tests snapshot files and log compaction. For power cuts at every step, see tests/faults/simulation."""

import io
import random
import tracemalloc
from pathlib import Path

import msgspec
import pytest

from tests.unit.raft.io.disks import entries, entry, files_up_to, flip_bit, reopened, storage_in
from utils.config import ConfigError
from utils.raft.core.messages import LogBase, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.errors import LogDamagedError
from utils.raft.io import snapshot_file
from utils.raft.io.files import OsFiles
from utils.raft.io.frames import encode_frame
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.snapshot_file import SnapshotHeader
from utils.raft.io.storage import Storage, StoredState
from utils.storage.formats import FormatTooNewError

_OF_TWO = RaftSnapshot(2, 1, b"who", b"state after two")


def test_a_log_resumes_from_its_base_after_a_restart(storage: Storage) -> None:
    storage.open()
    storage.append(HardState(3, "node_2"), entries(1, 4))
    storage.save_snapshot(_OF_TWO)
    storage.begin_log(LogBase(1, 1), None, entries(2, 4))
    storage.append(None, [entry(5)])
    storage.close()
    kept = StoredState(HardState(3, "node_2"), _OF_TWO, LogBase(1, 1), tuple(entries(2, 5)))
    assert storage.open() == kept
    storage.append(HardState(4), [entry(4, 4)])
    storage.close()
    state = storage.open()
    assert state.hard_state == HardState(4)
    assert state.entries == (*entries(2, 3), entry(4, 4))
    storage.close()


def test_a_snapshot_is_written_without_a_copy_of_it(tmp_path: Path) -> None:
    storage = storage_in(tmp_path)
    storage.open()
    snapshot = RaftSnapshot(2, 1, b"who", bytes(8_000_000))
    tracemalloc.start()
    try:
        storage.save_snapshot(snapshot)
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()
    assert storage.read_snapshot() == snapshot
    storage.close()


@pytest.mark.parametrize("new", [None, HardState(9)])
def test_term_and_vote_outlive_the_log_that_held_them(storage: Storage, new: HardState | None) -> None:
    storage.open()
    storage.append(HardState(7, "node_3"), entries(1, 2))
    storage.save_snapshot(_OF_TWO)
    storage.begin_log(LogBase(2, 1), new, [])
    storage.close()
    assert storage.open() == StoredState(new or HardState(7, "node_3"), _OF_TWO, LogBase(2, 1), ())
    storage.close()


def test_an_older_snapshot_does_not_replace_a_newer_one(storage: Storage) -> None:
    storage.open()
    assert storage.read_snapshot() == RaftSnapshot()
    newer = RaftSnapshot(5, 2, b"", b"newer")
    storage.save_snapshot(newer)
    storage.save_snapshot(_OF_TWO)
    assert storage.read_snapshot() == newer
    storage.close()


def test_a_log_that_the_snapshot_was_to_replace_is_gone_after_a_power_cut(storage: Storage) -> None:
    """Simulates a power cut at a moment when the snapshot is durable, but the new log is not."""
    storage.open()
    storage.append(HardState(2), entries(1, 3))
    storage.save_snapshot(RaftSnapshot(2, 2, b"", b"of another leader"))
    storage.close()
    state = storage.open()
    assert (state.base, state.entries, state.hard_state) == (LogBase(2, 2), (), HardState(2))
    storage.append(None, [entry(3, 2)])
    storage.close()
    assert storage.open().entries == (entry(3, 2),)
    storage.close()


def test_a_power_cut_between_a_snapshot_and_its_term_leaves_the_node_in_that_term(storage: Storage) -> None:
    storage.open()
    storage.append(HardState(1, "node_2"), entries(1, 3))
    storage.save_snapshot(RaftSnapshot(5, 2, b"", b"of a later leader"))
    for _ in range(2):
        storage.close()
        assert storage.open().hard_state == HardState(2)
    storage.close()


def test_obsolete_files_are_removed_after_an_interrupted_clean_up(tmp_path: Path) -> None:
    storage = storage_in(tmp_path, file_bytes_max=1)
    storage.open()
    for index in range(1, 4):
        storage.append(HardState(index), [entry(index)])
    obsolete = {path: path.read_bytes() for path in tmp_path.glob("log-*")}
    assert len(obsolete) == 3
    storage.save_snapshot(RaftSnapshot(1, 1, b"", b"older"))
    storage.save_snapshot(_OF_TWO)
    storage.begin_log(LogBase(2, 1), None, [entry(3)])
    storage.close()
    left = ["lock", "log-0000000000000004.raft", "snapshot-0000000000000002.raft"]
    assert sorted(path.name for path in tmp_path.iterdir()) == left
    # Simulate a power cut at a moment when only some of the file removals are durable.
    for path, data in list(obsolete.items())[1:]:
        path.write_bytes(data)
    (tmp_path / "snapshot-0000000000000001.raft").write_bytes(b"an older one")
    (tmp_path / "snapshot-0000000000000009.new").write_bytes(b"half a snapsh")
    assert reopened(tmp_path) == StoredState(HardState(3), _OF_TWO, LogBase(2, 1), (entry(3),))
    assert sorted(path.name for path in tmp_path.iterdir()) == left


def _with_snapshot(directory: Path) -> Path:
    storage = storage_in(directory)
    storage.open()
    storage.append(HardState(1), entries(1, 2))
    storage.save_snapshot(_OF_TWO)
    storage.begin_log(LogBase(2, 1), None, [])
    storage.close()
    [path] = directory.glob("snapshot-*.raft")
    return path


@pytest.mark.parametrize("position", [30, -1])
def test_a_damaged_snapshot_keeps_the_node_from_starting(tmp_path: Path, position: int) -> None:
    path = _with_snapshot(tmp_path)
    flip_bit(path, position)
    for _ in range(2):
        with pytest.raises(LogDamagedError, match="With RAFT_RECOVERY=on, it recovers") as caught:
            reopened(tmp_path)
        assert caught.value.path == str(path)


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (lambda data: data[:-1], "the state in it is broken"),
        (lambda _: encode_frame(0, msgspec.msgpack.encode({"version": 1})), "its header cannot be read"),
    ],
    ids=["cut off", "says nothing known"],
)
def test_a_snapshot_that_is_not_whole_is_damage(tmp_path: Path, content: object, why: str) -> None:
    path = _with_snapshot(tmp_path)
    assert callable(content)
    path.write_bytes(content(path.read_bytes()))
    with pytest.raises(LogDamagedError, match=why):
        reopened(tmp_path)


@pytest.mark.parametrize(
    ("missing", "why"),
    [
        ("snapshot-*", "the snapshot of the entries up to 2 is missing"),
        # The storage must refuse to open without its log, because the node would forget its term and its vote.
        ("log-*", "the log beside the snapshot is missing"),
    ],
)
def test_a_missing_file_is_damage(tmp_path: Path, missing: str, why: str) -> None:
    _with_snapshot(tmp_path)
    [path] = tmp_path.glob(missing)
    path.unlink()
    with pytest.raises(LogDamagedError, match=why):
        reopened(tmp_path)


def test_a_snapshot_of_a_newer_version_or_of_another_node_is_not_used(tmp_path: Path) -> None:
    path = _with_snapshot(tmp_path)
    with pytest.raises(ConfigError, match=r"snapshot.* is the log of node_1 in c, not of node_2"):
        storage_in(tmp_path, node_id="node_2").open()
    header = SnapshotHeader(snapshot_file.VERSION + 1, "c", "node_1", 2, 1, b"")
    path.write_bytes(encode_frame(0, msgspec.msgpack.encode(header)) + encode_frame(1, b"in another way"))
    with pytest.raises(FormatTooNewError, match=r"snapshot-.*\.raft: a Raft snapshot of format 3"):
        reopened(tmp_path)


def test_a_snapshot_that_does_not_fit_leaves_everything_as_it_was(tmp_path: Path) -> None:
    path = _with_snapshot(tmp_path)
    storage = storage_in(tmp_path)
    storage.open()
    with files_up_to(1_500_000), pytest.raises(StorageFullError):
        storage.save_snapshot(RaftSnapshot(3, 1, b"", bytes(2_000_000)))
    assert list(tmp_path.glob("snapshot-*")) == [path]
    storage.save_snapshot(RaftSnapshot(3, 1, b"", bytes(2_000_000)))
    storage.close()
    assert reopened(tmp_path).snapshot.last_included_index == 3


def test_a_snapshot_of_several_pieces_is_read_without_a_second_copy(tmp_path: Path) -> None:
    written = RaftSnapshot(2, 1, b"", random.randbytes(2 * snapshot_file.PIECE_BYTES + 7))
    snapshot_file.write_snapshot(OsFiles(), tmp_path / "snapshot", written, cluster_id="test", node_id="n1")
    tracemalloc.start()
    try:
        _, found = snapshot_file.read_snapshot(OsFiles(), tmp_path / "snapshot")
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert found == written
    assert peak_bytes - io.DEFAULT_BUFFER_SIZE < 1.09 * len(written.data)
