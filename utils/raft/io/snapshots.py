"""Decides when a node takes a snapshot, and how much of the log it keeps afterwards."""

from collections import deque

# Compaction keeps the newest entries, up to a tenth of the snapshot threshold, so that a follower that lags slightly
# can catch up without a snapshot.
_KEPT_DIVISOR = 10


class SnapshotSchedule:
    """Decides when a snapshot is due.

    Since the last snapshot, the log must have grown by `entries` entries or by `log_bytes` bytes of commands. It must
    also have grown by the size of that snapshot, so that the cost of snapshots stays proportional to the work done.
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
        return is_long and self._log_bytes >= self._snapshot_bytes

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
        """Records that the state was captured for a snapshot."""
        self._entries = self._log_bytes = 0

    def encoded(self, size_bytes: int) -> None:
        """Records the size of the latest snapshot, once it has been encoded."""
        self._snapshot_bytes = size_bytes

    def restored(self, size_bytes: int) -> None:
        """Records that the state machine was restored from a snapshot of this size, which replaces the log so far."""
        self.started()
        self.encoded(size_bytes)
        self._sizes.clear()
