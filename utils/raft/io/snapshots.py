"""Decides when a node takes a snapshot and how much of the log it keeps afterwards, and encodes the snapshot.

A snapshot is read back before it replaces any log. If the state machine cannot encode or decode it, the node reports
that and continues with its log, which fixed code can replay. It tries again when the next snapshot is due.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import NoReturn

from utils.observe import bugs
from utils.observe.logging import get_logger
from utils.raft.core.replication import ENTRY_BYTES
from utils.raft.errors import SnapshotFailedError
from utils.raft.state_machine import Checked, StateMachine, capture

log = get_logger()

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


class SnapshotTaker:
    """Takes the snapshots of one state machine, with either engine, and remembers whether the latest one failed."""

    def __init__(self, machine: StateMachine) -> None:
        self._machine = machine
        self._failure = ""

    def capture(self) -> Callable[[], bytes]:
        """Copies the state now, and returns a function that encodes the copy and reads it back, in any thread.

        Only that function raises SnapshotFailedError, even if the copy has already failed.
        """
        try:
            encode = capture(self._machine)
        except Exception as bug:  # noqa: BLE001 - the log is still complete
            return partial(self._fail, bug)
        return partial(self._encode_and_check, encode)

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        if not self._failure:
            return ""
        return f"cannot take a snapshot, because of an unexpected {self._failure}. Its log grows until that is fixed."

    def _encode_and_check(self, encode: Callable[[], bytes]) -> bytes:
        try:
            snapshot = encode()
            if isinstance(self._machine, Checked):
                self._machine.check_snapshot(snapshot)
        except Exception as bug:  # noqa: BLE001 - the log is still complete
            self._fail(bug)
        self._failure = ""
        return snapshot

    def _fail(self, bug: Exception) -> NoReturn:
        self._failure = bugs.describe(bug)
        log.error("alarm: a snapshot failed, so this node keeps its log", exc_info=bug)
        raise SnapshotFailedError(f"the snapshot failed, because of an unexpected {self._failure}") from bug
