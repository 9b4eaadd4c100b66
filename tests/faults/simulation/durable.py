"""Checks that after any crash the real storage recovers every write that it acknowledged."""

import dataclasses
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from tests.faults.simulation.chain import HashChain
from tests.faults.simulation.invariants import require
from utils.raft.core.messages import Doubt, LogBase, LogEntry, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.io.storage import Storage, StoredState


@dataclasses.dataclass(frozen=True)
class _Log:
    hard_state: HardState
    base: LogBase
    entries: tuple[LogEntry, ...] = ()

    def appended(self, hard_state: HardState | None, entries: Sequence[LogEntry]) -> "_Log":
        kept = list(self.entries)
        for entry in entries:
            del kept[entry.index - self.base.index - 1 :]
            kept.append(entry)
        return _Log(hard_state or self.hard_state, self.base, tuple(kept))

    def after(self, index: int) -> tuple[LogEntry, ...]:
        return tuple(entry for entry in self.entries if entry.index > index)


class Witness:
    """A model of what one node's disk must contain."""

    def __init__(self, node_id: str, prefix: Callable[[int], int]) -> None:
        """`prefix(index)` returns the hash of the committed log up to `index`."""
        self._node_id = node_id
        self._prefix = prefix
        self._acknowledged = _Log(HardState(), LogBase())
        # What the log will contain once the current write completes. If the node crashes first, that write may or may
        # not survive.
        self._attempted: _Log | None = None
        self._snapshot_index = 0
        self.chain = HashChain()
        # True from a damage of the disk until the storage has read it.
        self.is_damaged = False
        self.has_had_entries = False

    @property
    def hard_state(self) -> HardState:
        return self._acknowledged.hard_state

    def appending(self, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        self._attempted = self._acknowledged.appended(hard_state, entries)

    def beginning(self, base: LogBase, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        self._attempted = _Log(hard_state or self.hard_state, base).appended(None, entries)

    def written(self, entries: Sequence[LogEntry]) -> None:
        assert self._attempted is not None
        self.has_had_entries |= bool(entries)
        is_new = self._attempted.base != self._acknowledged.base
        self._acknowledged, self._attempted = self._attempted, None
        if is_new:
            self._begin_chain()
        else:
            self.chain.put(entries)

    def saved(self, snapshot: RaftSnapshot) -> None:
        self._snapshot_index = max(self._snapshot_index, snapshot.last_included_index)

    def recovered(self, state: StoredState) -> None:
        """Checks that recovery restored every acknowledged write. An interrupted write may or may not have survived.

        After a damage, the invariants of the whole cluster show whether the node copes with what it has read.
        """
        snapshot_index = state.snapshot.last_included_index
        if not self.is_damaged:
            require(snapshot_index >= self._snapshot_index, "snapshot durability", f"{self._node_id} lost a snapshot")
            candidates = [self._acknowledged] if self._attempted is None else [self._acknowledged, self._attempted]
            found = (state.hard_state, tuple(entry for entry in state.entries if entry.index > snapshot_index))
            expected = [
                (_in_term_of(state.snapshot, hard_state), self._kept(log, state.snapshot))
                for log in candidates
                for hard_state in _after_restart(log.hard_state)
            ]
            require(found in expected, "log durability", f"{self._node_id} reads {found}, and not one of {expected}")
        self._snapshot_index, self.is_damaged = snapshot_index, False
        self._acknowledged, self._attempted = _Log(state.hard_state, state.base, state.entries), None
        self._begin_chain()

    def _kept(self, log: _Log, snapshot: RaftSnapshot) -> tuple[LogEntry, ...]:
        """Returns the entries that should remain after the snapshot, or () if the log conflicts with the snapshot."""
        index = snapshot.last_included_index
        contradicts = any(e.index == index and e.term != snapshot.last_included_term for e in log.entries)
        return () if contradicts else log.after(index)

    def _begin_chain(self) -> None:
        base = self._acknowledged.base.index
        self.chain.begin_at(base, self._prefix(base))
        self.chain.put(self._acknowledged.entries)


def _after_restart(stored: HardState) -> list[HardState]:
    """A restart never ends a doubt. It adds one if the last write was torn, or if nothing has been written yet."""
    if stored in (HardState(), HardState(doubt=Doubt.EMPTY)):
        # This doubt is not on the disk, so it depends on the node's RAFT_RECOVERY.
        return [HardState(), HardState(doubt=Doubt.EMPTY)]
    return [stored, replace(stored, doubt=max(stored.doubt, Doubt.UNCONFIRMED))]


def _in_term_of(snapshot: RaftSnapshot, stored: HardState) -> HardState:
    """A node may crash between a leader's snapshot and that leader's term."""
    term = snapshot.last_included_term
    return stored if stored.current_term >= term else replace(stored, current_term=term, voted_for=None)


class WitnessedStorage:
    """Forwards each call to a real storage, and records the call in the witness (the model of the disk's contents)."""

    def __init__(self, storage: Storage, witness: Witness) -> None:
        self._storage = storage
        self._witness = witness

    def open(self) -> StoredState:
        state = self._storage.open()
        self._witness.recovered(state)
        return state

    def append(self, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        self._witness.appending(hard_state, entries)
        self._storage.append(hard_state, entries)
        self._witness.written(entries)

    def begin_log(self, base: LogBase, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        self._witness.beginning(base, hard_state, entries)
        self._storage.begin_log(base, hard_state, entries)
        self._witness.written(entries)

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        self._storage.save_snapshot(snapshot)
        self._witness.saved(snapshot)

    def read_snapshot(self) -> RaftSnapshot:
        return self._storage.read_snapshot()

    def close(self) -> None:
        self._storage.close()
