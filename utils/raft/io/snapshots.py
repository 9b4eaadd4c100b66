"""Decides when a node takes a snapshot, and how much of the log it keeps afterwards."""

from collections import deque

from utils.raft.core.replication import ENTRY_BYTES

# Compaction keeps the newest entries, so that a follower that is slightly behind can catch up without a snapshot. The
# amount kept is at most a tenth of the amount that triggers a snapshot.
_KEPT_DIVISOR = 10
# A node keeps its log in memory, so a large state postpones a snapshot only until the log takes this much.
LOG_MEMORY_BYTES_MAX = 64 * 1024 * 1024


class SnapshotSchedule:
    """Decides when a snapshot is due.

    A snapshot is due when the log's growth since the last snapshot meets two conditions. First, the growth has reached
    the entry limit (`entries`) or the size limit (`log_bytes`). Second, the growth is at least the size of the last
    snapshot, which keeps the cost of snapshots proportional to the work done, or it fills LOG_MEMORY_BYTES_MAX.
    """

    def __init__(self, *, entries: int, log_bytes: int) -> None:
        self._entries_max = entries
        self._log_bytes_max = log_bytes
        self._entries = 0
        self._log_bytes = 0
        self._snapshot_bytes = 0
        # The sizes in bytes of the most recently applied entries.
        self._sizes: deque[int] = deque(maxlen=entries // _KEPT_DIVISOR)

    @property
    def is_due(self) -> bool:
        is_long = self._entries >= self._entries_max or self._log_bytes >= self._log_bytes_max
        memory_bytes = self._log_bytes + self._entries * ENTRY_BYTES
        return is_long and (self._log_bytes >= self._snapshot_bytes or memory_bytes >= LOG_MEMORY_BYTES_MAX)

    @property
    def kept_entries(self) -> int:
        """The number of applied entries that stay in the log after compaction."""
        kept_bytes = 0
        for count, size in enumerate(reversed(self._sizes)):
            kept_bytes += size
            if kept_bytes > self._log_bytes_max // _KEPT_DIVISOR:
                return count
        return len(self._sizes)

    def applied(self, size_bytes: int) -> None:
        """Records that an entry of this size was applied."""
        self._entries += 1
        self._log_bytes += size_bytes
        self._sizes.append(size_bytes)

    def started(self) -> None:
        """Records that a snapshot has been started, and resets the counts of entries and bytes."""
        self._entries = self._log_bytes = 0

    def encoded(self, size_bytes: int) -> None:
        """Records the size of the latest snapshot, once it has been encoded."""
        self._snapshot_bytes = size_bytes

    def restored(self, size_bytes: int) -> None:
        """Records that the state machine was restored from a snapshot of this size, which replaces the log so far."""
        self.started()
        self.encoded(size_bytes)
        self._sizes.clear()
