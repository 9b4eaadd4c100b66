"""The log on disk: acknowledged writes survive a restart, and a corrupt log is rejected."""

import errno
from pathlib import Path
from unittest import mock

import pytest

from tests.unit.raft.io.disks import entry, files_up_to, flip_bit, reopened, storage_in
from utils.config import ConfigError
from utils.raft.core.messages import LogBase, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.errors import LogDamagedError
from utils.raft.io.files import OsFiles
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.storage import Storage, StoredState


def only_file(directory: Path) -> Path:
    (path,) = directory.glob("log-*.raft")
    return path


def test_term_vote_and_entries_are_there_after_a_restart(storage: Storage) -> None:
    assert storage.open() == StoredState(HardState(), RaftSnapshot(), LogBase(), ())
    storage.append(HardState(3, "node_2"), [entry(1), entry(2)])
    storage.append(None, [entry(3, 3)])
    storage.close()
    log = (entry(1), entry(2), entry(3, 3))
    assert storage.open() == StoredState(HardState(3, "node_2"), RaftSnapshot(), LogBase(), log)
    storage.append(HardState(4), [])
    storage.close()
    assert storage.open().hard_state == HardState(4, None)
    storage.close()


def test_an_entry_replaces_those_from_its_index_on(storage: Storage) -> None:
    storage.open()
    storage.append(HardState(1), [entry(1), entry(2), entry(3)])
    storage.append(HardState(2), [entry(2, 2)])
    # Within this one write, the last entry replaces the earlier ones. This can happen when two Ready batches are
    # written together.
    storage.append(None, [entry(3, 2), entry(4, 2), entry(3, 3)])
    storage.close()
    assert storage.open().entries == (entry(1), entry(2, 2), entry(3, 3))
    storage.close()


def test_a_large_log_is_kept_in_several_files(tmp_path: Path) -> None:
    storage = storage_in(tmp_path, file_bytes_max=600)
    storage.open()
    for index in range(1, 21):
        storage.append(HardState(index, "node_1"), [entry(index, index, bytes(100))])
    storage.close()
    assert len(list(tmp_path.glob("log-*.raft"))) > 3
    state = reopened(tmp_path)
    assert state.hard_state == HardState(20, "node_1")
    assert [entry.index for entry in state.entries] == list(range(1, 21))


@pytest.mark.parametrize("number", [0, 1])
def test_a_missing_file_is_damage(tmp_path: Path, number: int) -> None:
    test_a_large_log_is_kept_in_several_files(tmp_path)
    sorted(tmp_path.glob("log-*.raft"))[number].unlink()
    with pytest.raises(LogDamagedError, match="begins with record"):
        reopened(tmp_path)


def test_a_broken_end_of_an_older_file_is_damage(tmp_path: Path) -> None:
    test_a_large_log_is_kept_in_several_files(tmp_path)
    first = min(tmp_path.glob("log-*.raft"))
    flip_bit(first, len(first.read_bytes().rstrip(b"\0")) - 1)
    with pytest.raises(LogDamagedError, match="another file follows"):
        reopened(tmp_path)


def test_a_torn_last_record_is_truncated_and_the_log_stays_usable(tmp_path: Path) -> None:
    storage = storage_in(tmp_path)
    storage.open()
    storage.append(HardState(1, "node_1"), [entry(1)])
    path = only_file(tmp_path)
    end = len(path.read_bytes().rstrip(b"\0"))
    storage.append(None, [entry(2, data=bytes(range(1, 200)))])
    storage.close()
    data = bytearray(path.read_bytes())
    data[end + 100 : end + 140] = bytes(40)
    path.write_bytes(data)

    storage = storage_in(tmp_path)
    assert storage.open().entries == (entry(1),)
    storage.append(None, [entry(2, 2, b"another")])
    storage.close()
    assert reopened(tmp_path).entries == (entry(1), entry(2, 2, b"another"))


@pytest.mark.parametrize("where", ["header", "record"])
def test_a_flipped_bit_keeps_the_node_from_starting(tmp_path: Path, where: str) -> None:
    storage = storage_in(tmp_path)
    storage.open()
    storage.append(HardState(1), [entry(1)])
    storage.append(None, [entry(2)])
    storage.close()
    path = only_file(tmp_path)
    flip_bit(path, 30 if where == "header" else path.read_bytes().index(b"data"))
    # Open the storage twice, to check that the first attempt releases the lock and does not repair the file.
    for _ in range(2):
        with pytest.raises(LogDamagedError, match=where) as caught:
            reopened(tmp_path)
        assert caught.value.path == str(path)


@pytest.mark.parametrize("changed", [{"node_id": "node_2"}, {"cluster_id": "other"}])
def test_the_log_of_another_node_is_not_used(tmp_path: Path, changed: dict[str, str]) -> None:
    reopened(tmp_path)
    with pytest.raises(ConfigError, match="is the log of node_1 in c"):
        storage_in(tmp_path, **changed).open()


def test_two_processes_do_not_write_one_log(tmp_path: Path) -> None:
    first = storage_in(tmp_path)
    first.open()
    with pytest.raises(ConfigError, match="in use"):
        storage_in(tmp_path).open()
    first.close()
    reopened(tmp_path)


def test_a_directory_that_cannot_be_used_is_named_with_its_setting(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(ConfigError, match=f"DATA_DIR: {tmp_path}/file/raft cannot be used: Not a directory"):
        storage_in(tmp_path / "file" / "raft").open()


def test_a_write_to_a_full_disk_can_be_retried_when_there_is_space(tmp_path: Path) -> None:
    storage = storage_in(tmp_path)
    storage.open()
    storage.append(HardState(1), [entry(1)])
    with files_up_to(1_500_000):
        for _ in range(2):
            with pytest.raises(StorageFullError, match=f"{only_file(tmp_path)} cannot be written: "):
                storage.append(HardState(2, "node_3"), [entry(2, data=bytes(2_000_000))])
        # A record that fits into the preallocated space is still written.
        storage.append(HardState(2, "node_1"), [entry(2)])
    storage.append(None, [entry(3, data=bytes(2_000_000))])
    storage.close()
    state = reopened(tmp_path)
    assert state.hard_state == HardState(2, "node_1")
    assert [(entry.index, len(entry.data)) for entry in state.entries] == [(1, 4), (2, 4), (3, 2_000_000)]


def _no_space(patch: pytest.MonkeyPatch, call: str) -> None:
    patch.setattr(OsFiles, call, mock.Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))


@pytest.mark.parametrize("call", ["create", "rename"])
def test_a_new_file_on_a_full_disk_can_be_retried_when_there_is_space(call: str, tmp_path: Path) -> None:
    storage = storage_in(tmp_path, file_bytes_max=1)
    storage.open()
    snapshot = RaftSnapshot(1, 1, b"", b"state")
    for write in (
        lambda: storage.append(HardState(1), [entry(1)]),
        lambda: storage.save_snapshot(snapshot),
        lambda: storage.begin_log(LogBase(1, 1), None, [entry(2)]),
    ):
        with pytest.MonkeyPatch.context() as patch:
            _no_space(patch, call)
            with pytest.raises(StorageFullError):
                write()
        write()
    storage.close()
    assert reopened(tmp_path) == StoredState(HardState(1), snapshot, LogBase(1, 1), (entry(2),))


def test_a_full_disk_is_not_blamed_on_the_setting_of_the_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _no_space(monkeypatch, "make_directory")
    with pytest.raises(StorageFullError, match="No space left on device"):
        storage_in(tmp_path).open()
