"""Captures a participant's journal for a backup, in a time that does not depend on the journal's size.

SQLite appends commits to its write-ahead log, and only a checkpoint changes the database file. So a capture makes one
checkpoint and suspends further ones. The file is then a snapshot, which the backup reads while commits continue.
"""

import sqlite3
from functools import partial
from pathlib import Path
from typing import IO, Any, Final

from utils.cluster.backup_service import Capture
from utils.rpc.errors import FailedPrecondition, Unavailable
from utils.runtime.tasks import Tasks
from utils.two_phase_commit.io.journal import REBUILDING_FILE, JournalledParticipant

STILL_REBUILDING: Final = "its journal is new or was lost, and is still being rebuilt: try again afterwards"
# This is SQLite's default.
_CHECKPOINT_PAGES: Final = 1_000


class JournalCaptures:
    """Each capture invalidates the previous one."""

    def __init__(self, participant: JournalledParticipant[Any]) -> None:
        self._participant = participant
        self._file: IO[bytes] | None = None
        # Identifies the latest capture, so that a late release of an earlier one does not resume the checkpoints.
        self._holder = object()
        # Each task only waits for the journal's thread, so closing the journal ends it.
        self._releases = Tasks()

    async def take(self) -> Capture:
        """Raises FailedPrecondition while the journal is being rebuilt, or Unavailable."""
        holder = object()
        try:
            return await self._participant.between_transactions(partial(self._freeze, holder))
        except BaseException:
            # If the call was cancelled, the journal's thread may freeze the file all the same.
            self._release(holder)
            raise

    def close(self) -> None:
        """Call this after closing the journal: closing any descriptor of a file drops the process's locks on it."""
        if self._file is not None:
            self._file.close()

    def _freeze(self, holder: object, database: sqlite3.Connection) -> Capture:
        journal = Path(database.execute("PRAGMA database_list").fetchall()[0][2])
        if journal.with_name(REBUILDING_FILE).exists():
            raise FailedPrecondition(STILL_REBUILDING)
        self._holder = holder
        try:
            # The journal is locked exclusively, so no reader can keep the checkpoint from completing.
            database.executescript("PRAGMA wal_autocheckpoint = 0; PRAGMA wal_checkpoint(TRUNCATE);")
            file = self._file = self._file or journal.open("rb", buffering=0)
        except (sqlite3.Error, OSError) as error:
            raise Unavailable(f"the journal cannot be captured: {error}") from error
        return Capture(lambda: file, file_name=journal.name, release=partial(self._release, holder))

    def _release(self, holder: object) -> None:
        def thaw(database: sqlite3.Connection) -> None:
            if holder is self._holder:
                database.executescript(f"PRAGMA wal_autocheckpoint = {_CHECKPOINT_PAGES};")

        self._releases.start(self._participant.between_transactions(thaw))
