"""Encodes a state machine's snapshot, and reads it back before it replaces any log.

If the state machine cannot encode or decode it, the node reports that and continues with its log, which fixed code can
replay. It tries again when the next snapshot is due.
"""

from collections.abc import Callable
from functools import partial
from typing import NoReturn

from utils.observe import bugs
from utils.observe.logging import get_logger
from utils.raft.errors import SnapshotFailedError
from utils.raft.state_machine import Checked, StateMachine, capture

log = get_logger()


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
