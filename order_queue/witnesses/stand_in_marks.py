"""Keeps PostgreSQL's marks in a file until a demonstration gets PostgreSQL, so that a lost store is still noticed."""

import asyncio
import fcntl
from pathlib import Path

import msgspec

from order_queue.records.rows import RowFormat
from order_queue.witnesses.marks_store import MarksStore
from utils.domain.order_record import OrderRecord
from utils.observe.logging import get_logger
from utils.pb.witness_pb2 import Marks
from utils.storage.durable_files import write_durably
from utils.storage.postgres_stand_in import StandIn

log = get_logger()


class _Row(msgspec.Struct, frozen=True):
    """The columns of the table `shop_marks`."""

    identity: str = ""
    version: int = 0
    queue_index: int = 0
    database_index: int = 0


class StandInMarks(MarksStore):
    """A MarksStore for queue nodes on one machine, which share the file."""

    def __init__(self, dsn: str, rows: RowFormat, stand_in: StandIn) -> None:
        super().__init__(dsn, rows)
        self._stand_in = stand_in
        self._file = Path(stand_in.folder, "marks.json")

    async def marks(self, term: int) -> Marks:
        marks = Marks() if self._stand_in.is_active() else await super().marks(term)
        # The file counts until PostgreSQL has marks of its own. Otherwise its arrival would clear a finding.
        if not marks.identity:
            row = self._read_file()
            marks.identity = row.identity
            marks.queue_index = max(marks.queue_index, row.queue_index)
            marks.database_index = row.database_index
        return marks

    async def write_marks(self, identity: str, version: int, queue_index: int, database_index: int) -> None:
        if self._stand_in.is_active():
            await asyncio.to_thread(self._write_file, _Row(identity, version, queue_index, database_index))
        else:
            await super().write_marks(identity, version, queue_index, database_index)
            self._file.unlink(missing_ok=True)

    async def page(self, after_position: int, count: int) -> list[OrderRecord]:
        return [] if self._stand_in.is_active() else await super().page(after_position, count)

    def _read_file(self) -> _Row:
        try:
            return msgspec.json.decode(self._file.read_bytes(), type=_Row)
        except FileNotFoundError:
            return _Row()
        except (msgspec.DecodeError, UnicodeError):
            log.warning("the shop's marks are damaged, and will be written again", file=str(self._file))
            return _Row()

    def _write_file(self, row: _Row) -> None:
        """Raises OSError, also while another node writes."""
        with self._file.with_suffix(".lock").open("ab") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            # A deposed leader must not undo an accepted loss.
            if self._read_file().version <= row.version:
                write_durably(self._file, msgspec.json.encode(row).decode())
