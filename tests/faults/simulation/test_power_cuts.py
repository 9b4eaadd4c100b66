"""Tests the storage's recovery from a power failure, with random data loss, at each crash point of each operation."""

import contextlib
import itertools
import random
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.faults.simulation import damage
from tests.faults.simulation.disk import SimulatedFiles
from tests.faults.simulation.durable import Witness, WitnessedStorage
from tests.faults.simulation.loop import PowerCut
from utils.raft.core.messages import Doubt, LogBase, LogEntry, LogEntryKind, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.errors import LogDamagedError
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.storage import FileStorage, Storage, StoredState

_DISKS_PER_POINT = 40


class CountedFiles(SimulatedFiles):
    """A disk whose power fails after `points_left` more crash points."""

    def __init__(self) -> None:
        super().__init__()
        self.points_left: int | None = None

    def point(self, label: str) -> None:
        if self.points_left is not None:
            if self.points_left == 0:
                raise PowerCut(label)
            self.points_left -= 1


def _entry(index: int, term: int = 1) -> LogEntry:
    return LogEntry(index, term, LogEntryKind.COMMAND, b"%d of %d " % (index, term) * 20)


def _storage(files: SimulatedFiles, witness: Witness) -> WitnessedStorage:
    return WitnessedStorage(_file_storage(files), witness)


def _file_storage(files: SimulatedFiles, *, recovers: bool = False) -> FileStorage:
    limits = {"file_bytes_max": 1_000, "space_bytes": 300}
    return FileStorage(Path("/raft"), cluster_id="c", node_id="n", files=files, recovers=recovers, **limits)


def _recover(files: SimulatedFiles, witness: Witness) -> StoredState:
    """Opens the storage, and has `witness` check the recovered state. Fails if the storage reports corruption."""
    try:
        return _storage(files, witness).open()
    except LogDamagedError as error:
        raise AssertionError(f"a power cut was reported as corruption: {error}") from error


def _vote(storage: Storage) -> None:
    storage.append(HardState(2, "another"), [])


def _append(storage: Storage) -> None:
    storage.append(None, [_entry(5), _entry(6)])


def _replace(storage: Storage) -> None:
    storage.append(HardState(2), [_entry(3, 2)])


def _begin_another_file(storage: Storage) -> None:
    for index in range(5, 12):
        storage.append(None, [_entry(index)])


def _save_a_snapshot(storage: Storage) -> None:
    storage.save_snapshot(RaftSnapshot(3, 1, b"", b"state of three" * 30))


def _save_another_snapshot(storage: Storage) -> None:
    _save_a_snapshot(storage)
    storage.begin_log(LogBase(3, 1), None, [_entry(4)])
    storage.save_snapshot(RaftSnapshot(4, 1, b"", b"state of four" * 30))


def _compact(storage: Storage) -> None:
    _begin_another_file(storage)
    _save_a_snapshot(storage)
    storage.begin_log(LogBase(2, 1), HardState(3, "n"), [_entry(index) for index in range(3, 12)])
    storage.append(None, [_entry(12)])


def _install(storage: Storage) -> None:
    """Installs a leader's snapshot that conflicts with the log."""
    storage.save_snapshot(RaftSnapshot(4, 2, b"", b"state of another four"))
    storage.begin_log(LogBase(4, 2), HardState(2), [])
    storage.append(None, [_entry(5, 2)])


_STEPS: tuple[Callable[[Storage], None], ...] = (
    _vote,
    _append,
    _replace,
    _begin_another_file,
    _save_a_snapshot,
    _save_another_snapshot,
    _compact,
    _install,
)


def _crash_at(point: int, step: Callable[[Storage], None], rng: random.Random) -> bool:
    """Cuts the power at the given crash point and checks recovery. Returns False if `step` never reached the point."""
    files, witness = CountedFiles(), Witness("n", lambda _: 0)
    storage = _storage(files, witness)
    storage.open()
    storage.append(HardState(1, "n"), [_entry(index) for index in range(1, 5)])
    files.points_left = point
    is_cut = False
    try:
        step(storage)
    except PowerCut:
        is_cut = True
    files.points_left = None
    files.cut_power(rng)
    _recover(files, witness)
    # Repairs made during recovery must survive a second power failure.
    files.cut_power(rng)
    state = _recover(files, witness)
    assert is_cut or state.hard_state.current_term >= 1
    return is_cut


@pytest.mark.parametrize("step", _STEPS, ids=lambda step: step.__name__.strip("_"))
def test_acknowledged_writes_survive_a_power_cut_at_any_point(step: Callable[[Storage], None]) -> None:
    point, is_cut = 0, True
    while is_cut:
        for disk in range(_DISKS_PER_POINT):
            is_cut = _crash_at(point, step, random.Random(f"{point} {disk}"))
        point += 1
    assert point > 1, "the step has no points at which the power could fail"


def test_a_log_recovered_after_a_process_crash_survives_a_later_power_cut() -> None:
    """A process is killed after it renames a new log file, but before it syncs the directory.

    The next process must sync the directory.
    """
    for disk in range(_DISKS_PER_POINT):
        for point in range(30):
            files, witness = CountedFiles(), Witness("n", lambda _: 0)
            storage = _storage(files, witness)
            storage.open()
            storage.append(HardState(1, "n"), [_entry(index) for index in range(1, 5)])
            files.points_left = point
            try:
                _compact(storage)
            except PowerCut:
                files.points_left = None
                files.kill()
                restarted = _storage(files, witness)
                state = restarted.open()
                restarted.append(HardState(9), [_entry(_last_index(state) + 1, 9)])
                files.cut_power(random.Random(f"{point} {disk}"))
                _recover(files, witness)


def test_a_write_to_a_full_disk_leaves_no_gap_in_the_log() -> None:
    files, witness = SimulatedFiles(), Witness("n", lambda _: 0)
    storage = _storage(files, witness)
    storage.open()
    storage.append(HardState(1, "n"), [_entry(1)])
    files.is_full = True
    for _ in range(3):
        with pytest.raises(StorageFullError):
            storage.append(None, [_entry(index) for index in range(2, 6)])
    files.is_full = False
    storage.append(None, [_entry(2)])
    files.cut_power(random.Random(1))
    assert _recover(files, witness).entries == (_entry(1), _entry(2))


def test_a_log_file_that_is_deleted_after_a_power_cut_is_noticed() -> None:
    for disk in range(_DISKS_PER_POINT):
        files = SimulatedFiles()
        storage = _file_storage(files, recovers=True)
        storage.open()
        storage.append(HardState(1, "n"), [_entry(index) for index in range(1, 9)])
        storage.append(None, [_entry(9)])
        files.cut_power(random.Random(disk))
        files.replace("log-0000000000000002.raft", None)
        assert _file_storage(files, recovers=True).open().hard_state.doubt is Doubt.DAMAGED


@pytest.mark.parametrize("kind", damage.DAMAGES, ids=lambda kind: kind.__name__)
def test_a_power_cut_during_a_salvage_does_not_hide_the_damage(kind: damage.Damage) -> None:
    for disk, point in itertools.product(range(2), range(32)):
        files, rng = CountedFiles(), random.Random(f"{disk} {point}")
        storage = _file_storage(files, recovers=True)
        storage.open()
        storage.append(HardState(1, "n"), [_entry(index) for index in range(1, 5)])
        _compact(storage)
        storage.close()
        files.write_back()
        whole = _file_storage(files.copy(), recovers=True).open()
        kind(files, rng)
        files.points_left = point
        with contextlib.suppress(PowerCut):
            _file_storage(files, recovers=True).open()
        files.points_left = None
        files.cut_power(rng)
        state = _file_storage(files, recovers=True).open()
        is_whole = (state.snapshot, state.entries) == (whole.snapshot, whole.entries)
        assert is_whole or state.hard_state.doubt >= Doubt.EMPTY


def _last_index(state: StoredState) -> int:
    return state.base.index + len(state.entries)
