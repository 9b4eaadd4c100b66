"""Represents a log as a hash chain: each entry's hash covers the whole log up to that entry."""

from collections.abc import Iterable

from utils.raft.core.messages import LogEntry

EMPTY = 0


class HashChain:
    """If two logs have the same hash at an index, they are identical up to that index.

    Hashes cannot be compared across Python processes.
    """

    def __init__(self, base_index: int = 0, base_hash: int = EMPTY) -> None:
        self.begin_at(base_index, base_hash)

    @property
    def last_index(self) -> int:
        return self.base_index + len(self._hashes) - 1

    def begin_at(self, base_index: int, base_hash: int) -> None:
        """Empties the log, as installing a snapshot does. The next entry will follow `base_index`."""
        self.base_index = base_index
        self._hashes = [base_hash]

    def put(self, entries: Iterable[LogEntry]) -> None:
        """Appends consecutive entries. Existing entries at or after the first new index are discarded."""
        for entry in entries:
            assert self.base_index < entry.index <= self.last_index + 1, f"entry {entry.index} leaves a gap"
            position = entry.index - self.base_index
            del self._hashes[position:]
            self._hashes.append(hash((self._hashes[-1], entry)))

    def at(self, index: int) -> int | None:
        """Returns the log's hash at `index`, or None if `index` is outside the log."""
        return self._hashes[index - self.base_index] if self.base_index <= index <= self.last_index else None

    def holds(self, index: int, prefix: int) -> bool:
        """Returns whether the log's hash at `index` equals `prefix`.

        Always returns True if `index` has been compacted into a snapshot, because snapshots are checked on arrival.
        """
        return index < self.base_index or self.at(index) == prefix
