"""A participant that stores its records in the same SQLite database as its resource manager's tables."""

import asyncio
import contextlib
import sqlite3
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import MappingProxyType
from typing import Any, Generic, Protocol, TypeVar

from utils.clocks.history import PAYMENT, EventHistory
from utils.codec import Codec
from utils.raft.io.failure import DISK_FAILED, INVARIANT_BROKEN, end_process
from utils.rpc.batching import Batcher
from utils.rpc.containment import contained
from utils.rpc.errors import ResourceExhausted, ServiceError
from utils.runtime import endless_loops
from utils.storage.disk_watcher import SLOW_WRITE_S, DiskWatcher
from utils.storage.durable_files import sync_directory
from utils.storage.formats import FormatTooNewError
from utils.two_phase_commit.messages import (
    Acknowledgement,
    Attempt,
    Compensated,
    Compensation,
    Decision,
    Transaction,
    Vote,
)
from utils.two_phase_commit.participant import ParticipantCore, Phase, Record, ResourceManager, Work
from utils.two_phase_commit.watermark import Watermark

_T = TypeVar("_T")
# An SQL function that a schema migration can call.
Function = Callable[[bytes], bytes | int | None]

# The path of a journal that has no file, because a replicated log makes it durable.
IN_MEMORY = Path(":memory:")
# This file lies beside a journal that may still lack records, because it is being rebuilt after the loss of its disk.
REBUILDING_FILE = "rebuilding"
_HUNG_S = 5.0
# SQLite reports a mistake in a statement or in its values with these codes. All others are about the storage.
_STATEMENT_ERRORS = (
    sqlite3.SQLITE_ERROR,
    sqlite3.SQLITE_CONSTRAINT,
    sqlite3.SQLITE_MISMATCH,
    sqlite3.SQLITE_RANGE,
    sqlite3.SQLITE_TOOBIG,
)

# The first migration, which creates the participant's tables. Do not edit it: released versions have already run it.
RECORDS = """
CREATE TABLE records (order_id TEXT PRIMARY KEY, record BLOB NOT NULL, prepared INTEGER NOT NULL) WITHOUT ROWID;
CREATE INDEX prepared_records ON records (order_id) WHERE prepared;
CREATE TABLE finished (below INTEGER NOT NULL);
INSERT INTO finished VALUES (0);
"""


class JournalDamagedError(Exception):
    """The journal file is corrupt, so the process must not start."""

    def __init__(self, path: Path, why: str) -> None:
        advice = "move its directory aside. Payment then rebuilds the journal; another participant needs a backup"
        super().__init__(f"{path} is damaged ({why}); {advice}")


class Journal:
    """An SQLite database that this process locks exclusively. Committed transactions survive a power failure."""

    def __init__(
        self,
        path: Path,
        schema: Sequence[str],
        functions: Mapping[str, Function] = MappingProxyType({}),
        version: int | None = None,
    ) -> None:
        """`schema` has one migration script per format version.

        `functions` are the SQL functions that the scripts call. With a `version`, later scripts wait for `migrate`.

        Raises JournalDamagedError, FormatTooNewError, or sqlite3.OperationalError if the file is locked.
        """
        self._path, self._schema = path, schema
        self._opening_scripts = schema[:version]
        path.parent.mkdir(parents=True, exist_ok=True)
        self.database = sqlite3.connect(path, isolation_level=None, check_same_thread=False, timeout=0)
        try:
            self.database.execute("PRAGMA locking_mode = EXCLUSIVE")
            # On macOS only F_FULLFSYNC flushes the drive's cache. Other systems ignore these two settings.
            self.database.execute("PRAGMA fullfsync = ON")
            self.database.execute("PRAGMA checkpoint_fullfsync = ON")
            self.database.execute("PRAGMA journal_mode = WAL")
            self.database.execute("PRAGMA synchronous = FULL")
            for name, function in functions.items():
                self.database.create_function(name, 1, function)
            self._upgrade()
            ((verdict,), *_) = self.database.execute("PRAGMA quick_check(1)").fetchall()
            if verdict != "ok":
                raise JournalDamagedError(path, verdict)
        except BaseException as error:
            self.database.close()
            # An OperationalError comes from the disk or from another process's lock, so it does not mean corruption.
            if isinstance(error, sqlite3.DatabaseError) and not isinstance(error, sqlite3.OperationalError):
                raise JournalDamagedError(path, str(error)) from error
            if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_BUSY:
                raise sqlite3.OperationalError(f"{error}: {path} is in use by another process") from error
            raise

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        """Runs the block as one atomic transaction. Raises ResourceExhausted if the disk is full."""
        try:
            self.database.execute("BEGIN IMMEDIATE")
            yield
            self.database.execute("COMMIT")
        except BaseException as error:
            if self.database.in_transaction:
                self.database.execute("ROLLBACK")
            if isinstance(error, sqlite3.OperationalError) and error.sqlite_errorcode == sqlite3.SQLITE_FULL:
                raise ResourceExhausted("the disk is full") from error
            raise

    @contextlib.contextmanager
    def savepoint(self) -> Iterator[None]:
        """If the block raises a ServiceError, undoes its changes, but keeps the earlier ones of the transaction."""
        self.database.execute("SAVEPOINT request")
        try:
            yield
        except ServiceError:
            self.database.execute("ROLLBACK TO request")
            self.database.execute("RELEASE request")
            raise
        self.database.execute("RELEASE request")

    def load(self, content: bytes) -> None:
        """Replaces the database with a result of `database.serialize`. Raises FormatTooNewError before any change."""
        with contextlib.closing(sqlite3.connect(IN_MEMORY)) as loaded:
            loaded.deserialize(content)
            self._readable_version(loaded)
            # A deserialized database cannot grow beyond 1 GiB, but a copy can.
            loaded.backup(self.database)
        self._upgrade()

    @property
    def version(self) -> int:
        return self._readable_version(self.database)

    def migrate(self, version: int) -> None:
        """Runs the missing scripts up to `version`. Call it inside a transaction."""
        current = self.version
        for number, script in enumerate(self._schema[current:version], current + 1):
            # `executescript` would commit the caller's transaction.
            for statement in _statements(script):
                self.database.execute(statement)
            self.database.execute(f"PRAGMA user_version = {number}")

    def close(self) -> None:
        self.database.close()

    def _readable_version(self, database: sqlite3.Connection) -> int:
        ((version,),) = database.execute("PRAGMA user_version").fetchall()
        if version > len(self._schema):
            raise FormatTooNewError("the journal", version, len(self._schema), str(self._path))
        return int(version)

    def _upgrade(self) -> None:
        version = self._readable_version(self.database)
        for number, script in enumerate(self._opening_scripts[version:], version + 1):
            self.database.executescript(f"BEGIN; {script} PRAGMA user_version = {number}; COMMIT;")
        if version == 0 and self._path != IN_MEMORY:
            # SQLite fsyncs the directory when it creates its write-ahead log, but not for a new database file.
            sync_directory(self._path.parent)


def _statements(script: str) -> Iterator[str]:
    statement = ""
    for piece in script.split(";"):
        statement += f"{piece};"
        if sqlite3.complete_statement(statement):
            yield statement
            statement = ""


class StoredRecords(Generic[Work]):
    """A participant's records, stored in its journal. Only a journal in memory needs to evict them."""

    def __init__(self, database: sqlite3.Connection, kind: type[Record[Work]]) -> None:
        self._database = database
        self._codec = Codec(kind)

    @property
    def finished(self) -> Watermark:
        """The table has a row for each exception, and a last one for the watermark's position."""
        *exceptions, below = sorted({position for (position,) in self._database.execute("SELECT below FROM finished")})
        return Watermark(below, tuple(exceptions))

    def is_finished(self, position: int) -> bool:
        """Reads only the last row for a new order, however many orders are stuck."""
        (below,) = self._database.execute("SELECT below FROM finished ORDER BY rowid DESC LIMIT 1").fetchone()
        return position < below and self.finished.covers(position)

    def finish(self, finished: Watermark) -> None:
        before = self.finished
        if (merged := before.merge(finished)) != before:
            self._database.execute("DELETE FROM finished")
            # Release 3.0 reads only the first row, which then covers no order that is not fully acknowledged.
            rows = [(position,) for position in (*merged.exceptions, merged.below)]
            self._database.executemany("INSERT INTO finished VALUES (?)", rows)

    def evict_finished(self) -> dict[str, int]:
        """Evicts the same records as MemoryRecords.finish, and returns their positions by order id.

        It reads every record, so call it regularly.
        """
        covers = self.finished.covers
        rows = self._database.execute("SELECT order_id, record FROM records WHERE NOT prepared").fetchall()
        positions = {order_id: self._codec.decode(data).position for order_id, data in rows}
        finished = {order_id: position for order_id, position in positions.items() if position and covers(position)}
        self._database.executemany("DELETE FROM records WHERE order_id = ?", [(order_id,) for order_id in finished])
        return finished

    def get(self, order_id: str) -> Record[Work] | None:
        row = self._database.execute("SELECT record FROM records WHERE order_id = ?", (order_id,)).fetchone()
        return None if row is None else self._codec.decode(row[0])

    def put(self, record: Record[Work]) -> None:
        row = (record.attempt.order_id, self._codec.encode(record), record.phase is Phase.PREPARED)
        self._database.execute("INSERT OR REPLACE INTO records VALUES (?, ?, ?)", row)

    def in_doubt(self) -> list[Attempt]:
        rows = self._database.execute("SELECT record FROM records WHERE prepared").fetchall()
        return [self._codec.decode(data).attempt for (data,) in rows]


class StoredResourceManager(ResourceManager[Work], Protocol[Work]):
    """A resource manager that keeps its tables in the journal's database.

    Its methods are called inside an SQL transaction, and must not commit that transaction. If one of them raises an
    exception, the request's changes to the database are rolled back, and the executors try that order again later.
    """

    def work(self, transaction: Transaction) -> Work:
        """Extracts the data that this resource manager needs from a Prepare."""

    def compensate(self, compensation: Compensation) -> Compensated:
        """Undoes the order's commit, idempotently. Raises FailedPrecondition if it cannot."""


class JournalledParticipant(Generic[Work]):
    """A LocalParticipant that stores its state in a journal.

    It uses group commit: all requests that arrive during one write are batched into the next.
    """

    def __init__(
        self, journal: Journal, business: StoredResourceManager[Work], record: type[Record[Work]], *, host: str
    ) -> None:
        """`business` is the resource manager, and `record` is the concrete `Record[Work]` type.

        `host` is the participant's name in an order's event history.
        """
        self._journal = journal
        self._resource_manager = business
        self._host = host
        self._busy_since: float | None = None
        self._disk = DiskWatcher(self._busy_s, hung_after_s=_HUNG_S)
        # Use the records only inside `ask`.
        self.records = StoredRecords(journal.database, record)
        self._core = ParticipantCore(business, self.records, host=host)
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="journal")
        self._requests: Batcher[Callable[[], Any], Any] = Batcher(self._run_batch, items_max=1_024, calls_max=1)

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        def vote() -> list[Vote]:
            self.records.finish(finished)
            return [self._prepare(transaction) for transaction in transactions]

        return await self.ask(vote)

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        return await self.ask(lambda: [self._decide(decision) for decision in decisions])

    async def compensate(self, compensation: Compensation) -> Compensated:
        return await self.ask(lambda: self._compensate(compensation))

    async def in_doubt(self) -> Sequence[Attempt]:
        return await self.ask(self.records.in_doubt)

    async def prepared_records(self) -> Sequence[Record[Work]]:
        return await self.ask(lambda: [it for at in self.records.in_doubt() if (it := self.records.get(at.order_id))])

    async def history(self, order_id: str) -> EventHistory:
        record = await self.ask(lambda: self.records.get(order_id))
        return record.history if record is not None else ()

    async def ask(self, question: Callable[[], _T]) -> _T:
        """Calls `question` inside a journal transaction, and returns its result once the transaction has committed."""
        result: _T | ServiceError = await self._requests.submit(question)
        if isinstance(result, ServiceError):
            raise result
        return result

    async def between_transactions(self, use: Callable[[sqlite3.Connection], _T]) -> _T:
        """Calls `use` in the journal's thread while no transaction is open. Its errors go to the caller."""
        return await asyncio.get_running_loop().run_in_executor(self._thread, use, self._journal.database)

    def disk_problem(self) -> str:
        """See `RpcServer.report_problem`."""
        if self._disk.is_hung:
            return "has a disk that hangs, so orders wait. Check the disk."
        if self._disk.is_full:
            return "has a full disk, so orders wait. Free some space."
        if self._disk.is_slow:
            return f"has a slow disk: each of its latest writes took at least {SLOW_WRITE_S:g} s."
        return ""

    async def exit_when_deleted(self, journal: Path) -> None:
        error = await self._disk.until_file_is_lost(journal.stat)
        end_process(DISK_FAILED, "the journal cannot be written", error)

    async def close(self) -> None:
        await self._requests.close()
        self._thread.shutdown()
        self._journal.close()

    def _prepare(self, transaction: Transaction) -> Vote:
        # Even an Unavailable of the resource manager concerns only this order, and must not look like an outage.
        with contained(self._host, transaction.attempt.order_id, passes=_is_storage_error):
            work = self._resource_manager.work(transaction)
            return self._core.prepare(transaction.attempt, transaction.position, work, transaction.clock)

    def _decide(self, decision: Decision) -> Acknowledgement:
        with contained(self._host, decision.attempt.order_id, passes=_is_storage_error):
            return self._core.decide(decision)

    def _compensate(self, compensation: Compensation) -> Compensated:
        record = self.records.get(compensation.order_id)
        has_committed = record is not None and record.phase is Phase.COMMITTED
        # A participant that was added after the order has nothing to undo. Payment takes part in every order, so its
        # resource manager must refuse a refund of which it knows nothing.
        if not has_committed and self._host != PAYMENT:
            return Compensated()
        return self._resource_manager.compensate(compensation)

    async def _run_batch(self, requests: Sequence[Callable[[], Any]]) -> Sequence[Any]:
        loop = asyncio.get_running_loop()
        self._busy_since = loop.time()
        try:
            results, has_written = await loop.run_in_executor(self._thread, self._run_and_compare, requests)
        except ResourceExhausted:
            self._disk.is_full = True
            raise
        except Exception as error:  # noqa: BLE001 - a bug or a disk failure
            # Exit, because later responses could report state that is not durable.
            status = DISK_FAILED if isinstance(error, sqlite3.Error) else INVARIANT_BROKEN
            end_process(status, "the journal cannot be written", error)
        else:
            # A transaction that has only read says nothing about the disk.
            if has_written:
                self._disk.write_completed()
            return results
        finally:
            self._busy_since = None

    def _busy_s(self) -> float:
        return 0.0 if self._busy_since is None else asyncio.get_running_loop().time() - self._busy_since

    @endless_loops.watched()
    def _run_and_compare(self, requests: Sequence[Callable[[], Any]]) -> tuple[list[Any], bool]:
        """Returns the results, and whether a row has changed."""
        changes = self._journal.database.total_changes
        results = self._run_in_transaction(requests)
        return results, self._journal.database.total_changes > changes

    def _run_in_transaction(self, requests: Sequence[Callable[[], Any]]) -> list[Any]:
        with self._journal.transaction():
            return [self._result_or_error(request) for request in requests]

    def _result_or_error(self, request: Callable[[], Any]) -> Any:
        """Calls `request`, and returns its result or its ServiceError. Only an error of the storage is raised.

        A failed request changes nothing. Otherwise a Prepare that has released an older attempt's hold, and then fails,
        would release that hold again at each retry.
        """
        try:
            with self._journal.savepoint(), contained(self._host, passes=_is_refusal_or_storage_error):
                return request()
        except ServiceError as error:
            return error


def _is_storage_error(error: Exception) -> bool:
    # The lowest byte of an extended result code is its primary code.
    code = getattr(error, "sqlite_errorcode", None)
    return code is not None and (code & 0xFF) not in _STATEMENT_ERRORS


def _is_refusal_or_storage_error(error: Exception) -> bool:
    return isinstance(error, ServiceError) or _is_storage_error(error)
