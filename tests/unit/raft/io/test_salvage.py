"""A storage that recovers notices missing data, keeps what is intact, and says how sure it is."""

import errno
import shutil
from pathlib import Path

import msgspec
import pytest

from tests.unit.raft.io.disks import entries, entry, flip_bit, reopened, storage_in
from utils.raft.core.messages import Doubt, LogBase, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.errors import LogDamagedError
from utils.raft.io.files import OsFiles
from utils.raft.io.frames import read_frame
from utils.raft.io.salvage import kept_damage
from utils.raft.io.storage import FileStorage, LogRecord, StoredState


def recovering(directory: Path, **settings) -> FileStorage:
    return FileStorage(directory, cluster_id="c", node_id="node_1", recovers=True, **settings)


def recovered(directory: Path) -> StoredState:
    storage = recovering(directory)
    state = storage.open()
    storage.close()
    return state


def write_log(directory: Path, **settings) -> tuple[Path, list[int]]:
    """Writes five records with one entry each. Returns the last file, and the end of its header and of each record."""
    storage = recovering(directory, **settings)
    storage.open()
    for index in range(1, 6):
        storage.append(HardState(1, "node_2"), [entry(index)])
    storage.close()
    path = max(directory.glob("log-*.raft"))
    data, ends = path.read_bytes(), [0]
    while frame := read_frame(data, ends[-1]):
        ends.append(frame.end)
    return path, ends[1:]


def cut(path: Path, size: int, *, zeros: int = 0) -> None:
    path.write_bytes(path.read_bytes()[:size] + bytes(zeros))


def test_a_node_without_records_is_in_doubt_at_every_start(tmp_path: Path) -> None:
    for _ in range(2):
        assert recovered(tmp_path) == StoredState(HardState(doubt=Doubt.EMPTY), RaftSnapshot(), LogBase(), ())


def test_a_whole_log_is_trusted_also_if_an_earlier_version_wrote_it_or_only_padding_is_cut(tmp_path: Path) -> None:
    path, ends = write_log(tmp_path)
    whole = StoredState(HardState(1, "node_2"), RaftSnapshot(), LogBase(), tuple(entries(1, 5)))
    assert recovered(tmp_path) == whole
    (tmp_path / "last-record").unlink()
    cut(path, ends[-1] + 1)
    assert recovered(tmp_path) == whole
    assert kept_damage(tmp_path) == {}


@pytest.mark.parametrize(
    ("damage", "intact"),
    [
        pytest.param(lambda path, ends: cut(path, ends[3]), 3, id="truncated"),
        pytest.param(lambda path, ends: cut(path, ends[3], zeros=1_000), 3, id="zeroed"),
        pytest.param(lambda path, ends: flip_bit(path, ends[2] + 30), 2, id="middle record"),
        pytest.param(lambda path, ends: flip_bit(path, ends[5] - 1), 4, id="last record"),
        pytest.param(lambda path, _: flip_bit(path, 30), 0, id="header"),
    ],
)
def test_a_damaged_log_is_kept_and_its_intact_beginning_is_used_in_doubt(tmp_path: Path, damage, intact) -> None:
    path, ends = write_log(tmp_path)
    damage(path, ends)
    damaged = path.read_bytes()
    for _ in range(2):
        state = recovered(tmp_path)
        assert (state.hard_state.doubt, list(state.entries)) == (Doubt.DAMAGED, entries(1, intact))
    ((folder, text),) = kept_damage(tmp_path).items()
    assert (folder / path.name).read_bytes() == damaged
    assert text.startswith(f"{path} is damaged at byte ")
    assert text.endswith(f"The damaged files are kept in {folder}.")


def test_damaged_files_are_reported_although_their_cause_cannot_be_read(tmp_path: Path) -> None:
    (folder := tmp_path / "damaged-7").mkdir()
    (folder / "cause.txt").mkdir()
    text = f"The cause cannot be read: Is a directory. The damaged files are kept in {folder}."
    assert kept_damage(tmp_path) == {folder: text}


def test_the_owners_archive_of_damaged_files_is_not_reported(tmp_path: Path) -> None:
    (tmp_path / "damaged-7.tar").touch()
    assert kept_damage(tmp_path) == {}


def test_a_deleted_newest_file_is_noticed(tmp_path: Path) -> None:
    path, _ = write_log(tmp_path, file_bytes_max=200)
    path.unlink()
    state = recovered(tmp_path)
    assert state.hard_state.doubt is Doubt.DAMAGED
    assert 0 < len(state.entries) < 5


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(lambda path, ends: cut(path, ends[4]), id="truncated"),
        pytest.param(lambda path, ends: flip_bit(path, ends[5] - 1), id="torn"),
    ],
)
def test_an_unclean_end_is_a_doubt_even_if_a_power_cut_has_undone_the_last_record_file(tmp_path: Path, damage) -> None:
    path, ends = write_log(tmp_path)
    (tmp_path / "last-record").write_bytes(b"")
    damage(path, ends)
    for _ in range(2):
        state = recovered(tmp_path)
        assert (state.hard_state, list(state.entries)) == (HardState(1, "node_2", Doubt.UNCONFIRMED), entries(1, 4))
    assert kept_damage(tmp_path) == {}


def test_a_record_never_fills_its_file_so_a_whole_log_does_not_look_cut(tmp_path: Path) -> None:
    _, ends = write_log(tmp_path / "measured")
    write_log(tmp_path / "tight", space_bytes=ends[5] - ends[0])
    assert recovered(tmp_path / "tight").hard_state.doubt is Doubt.NONE


@pytest.mark.parametrize("damage", [lambda path: flip_bit(path, -1), Path.unlink], ids=["corrupt", "deleted"])
def test_without_its_snapshot_a_node_keeps_only_its_term_and_vote(tmp_path: Path, damage) -> None:
    write_log(tmp_path)
    storage = recovering(tmp_path)
    storage.open()
    storage.save_snapshot(RaftSnapshot(3, 1, b"", b"state"))
    storage.begin_log(LogBase(3, 1), None, entries(4, 5))
    storage.close()
    damage(next(tmp_path.glob("snapshot-*")))
    for _ in range(2):
        assert recovered(tmp_path) == StoredState(HardState(1, "node_2", Doubt.DAMAGED), RaftSnapshot(), LogBase(), ())
    (folder,) = kept_damage(tmp_path)
    shutil.rmtree(folder)
    assert kept_damage(tmp_path) == {}


def test_a_log_that_was_continued_without_recovery_is_still_trusted(tmp_path: Path) -> None:
    write_log(tmp_path)
    storage = storage_in(tmp_path)
    storage.open()
    storage.append(None, [entry(6)])
    storage.close()
    assert recovered(tmp_path) == reopened(tmp_path)
    assert reopened(tmp_path).hard_state.doubt is Doubt.NONE


def test_an_earlier_version_can_read_the_record_of_a_node_in_doubt(tmp_path: Path) -> None:
    storage = recovering(tmp_path)
    storage.open()
    storage.append(HardState(1, "node_2", Doubt.UNCONFIRMED), [entry(1)])
    storage.close()
    data = next(tmp_path.glob("log-*.raft")).read_bytes()
    payload = read_frame(data, read_frame(data, 0).end).payload
    assert msgspec.msgpack.decode(payload, type=LogRecord) == LogRecord(1, "node_2", [entry(1)])


class BadSector(OsFiles):
    def __init__(self, path: Path) -> None:
        self._path = path

    def read(self, path: Path, bytes_max: int = -1) -> bytes:
        if path == self._path:
            raise OSError(errno.EIO, "Input/output error")
        return super().read(path, bytes_max)


@pytest.mark.parametrize("pattern", ["log-*", "snapshot-*", "last-record"])
def test_an_unreadable_file_is_moved_aside_unless_it_has_no_data(tmp_path: Path, pattern: str) -> None:
    write_log(tmp_path)
    storage = recovering(tmp_path)
    storage.open()
    storage.save_snapshot(RaftSnapshot(2, 1, b"", b"state"))
    storage.close()
    (path,) = tmp_path.glob(pattern)
    data = path.read_bytes()
    for _ in range(2):
        storage = recovering(tmp_path, files=BadSector(path))
        doubt = storage.open().hard_state.doubt
        storage.close()
        kept = [(folder / path.name).read_bytes() for folder in kept_damage(tmp_path)]
        assert (doubt, kept) == ((Doubt.NONE, []) if pattern == "last-record" else (Doubt.DAMAGED, [data]))


def test_a_broken_disk_is_not_reported_as_a_wrong_setting(tmp_path: Path) -> None:
    class Broken(OsFiles):
        def make_directory(self, path: Path) -> None:
            raise OSError(errno.EIO, "Input/output error")

    with pytest.raises(OSError, match="Input/output error"):
        recovering(tmp_path, files=Broken()).open()


def test_a_deleted_snapshot_is_not_taken_for_an_empty_one(tmp_path: Path) -> None:
    storage = recovering(tmp_path)
    storage.open()
    storage.save_snapshot(RaftSnapshot(2, 1, b"", b"state"))
    storage.close()
    next(tmp_path.glob("snapshot-*")).unlink()
    with pytest.raises(LogDamagedError, match="the snapshot was deleted"):
        storage.read_snapshot()


def test_a_shortened_log_is_damaged_also_if_the_count_of_its_records_was_cut_too(tmp_path: Path) -> None:
    path, ends = write_log(tmp_path)
    count = tmp_path / "last-record"
    cut(path, ends[2] + 3)
    cut(count, count.stat().st_size // 2)
    assert recovered(tmp_path).hard_state.doubt is Doubt.DAMAGED
    assert kept_damage(tmp_path)
