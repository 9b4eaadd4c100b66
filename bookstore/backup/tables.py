"""Dumps and loads the PostgreSQL tables that hold original data.

The rows are in the text format of COPY, which does not depend on PostgreSQL's version. The search index is left out,
because the suggestions service rebuilds it from the catalogue.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from typing import Any, Final, TypeAlias

import psycopg
from psycopg.sql import SQL, Identifier, Literal

from bookstore.backup.archive import ArchivedTable
from bookstore.errors import InvalidInputError, UnavailableError
from order_queue.records import record_schema
from suggestions import cover_store
from utils.storage import postgres
from utils.storage.schema import migrate

Connection: TypeAlias = psycopg.AsyncConnection[Any]

# Each table has the same name as its component in utils.storage.schema.
_STEPS: Final = {record_schema.COMPONENT: record_schema.STEPS, cover_store.COMPONENT: cover_store.STEPS}
_TIMEOUT_S: Final = 10
# The server gets this long to work on a whole table. A COPY gets it again whenever its data moves.
_TABLE_TIMEOUT_S: Final = 3_600
# TCP also counts the time in which a busy peer reads nothing of a COPY.
_SILENCE_S: Final = 60
# A managed server may limit statements and transactions by default. A backup's snapshot is idle while the services'
# captures are downloaded.
_SESSION: Final = (
    "-c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 -c idle_session_timeout=0"
)
# Servers before PostgreSQL 17 lack this setting, and would refuse it as an option.
_NO_TRANSACTION_TIMEOUT: Final = (
    "SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'"
)
_COLUMNS: Final = """
SELECT name, array_agg(attname::text ORDER BY attnum)
FROM unnest({names}::text[]) AS name JOIN pg_attribute ON attrelid = to_regclass(name)
WHERE attnum > 0 AND NOT attisdropped AND attgenerated = '' GROUP BY name
"""
_VERSIONS: Final = "SELECT component, max(version) FROM schema_versions GROUP BY component"


@contextlib.asynccontextmanager
async def connect(database_url: str) -> AsyncIterator[postgres.Connection]:
    """Rolls back what the block has not committed. Turns PostgreSQL's errors and timeouts into UnavailableError."""
    async with using(open_session(database_url)) as connection:
        async with asyncio.timeout(_TIMEOUT_S):
            await connection.execute(_NO_TRANSACTION_TIMEOUT)
        await connection.set_autocommit(False)
        yield connection


async def open_session(database_url: str) -> postgres.Connection:
    """Returns a connection in autocommit mode, which spends no round trip on BEGIN. Pass the call to `using`."""
    return await postgres.connect(database_url, "backup", options=_SESSION, silence_s=_SILENCE_S)


@contextlib.asynccontextmanager
async def using(session: Awaitable[postgres.Connection]) -> AsyncIterator[postgres.Connection]:
    """Closes the session after the block. Turns PostgreSQL's errors and timeouts into UnavailableError."""
    try:
        connection = await session
        try:
            yield connection
        finally:
            await connection.close()
    except (psycopg.Error, TimeoutError) as error:
        # Only the first line is shown, because the following ones may quote a row.
        cause = str(error).partition("\n")[0] or "it does not respond"
        raise UnavailableError(f"PostgreSQL: {cause}") from error


async def take_snapshot(connection: Connection) -> dict[str, ArchivedTable]:
    """Fixes the state that `dump` reads, and describes the tables that exist in it. Ends any earlier snapshot."""
    # Without autocommit, psycopg begins the transaction itself.
    begin = "BEGIN" if connection.autocommit else "SET TRANSACTION"
    # Statements without parameters can share a round trip.
    statements = SQL(f"{begin} ISOLATION LEVEL REPEATABLE READ, READ ONLY; {_NO_TRANSACTION_TIMEOUT}; {_COLUMNS}")
    async with asyncio.timeout(_TIMEOUT_S):
        await connection.rollback()
        cursor = await connection.execute(statements.format(names=Literal(list(_STEPS))))
        await cursor.set_result(-1)
        columns = dict(await cursor.fetchall())
        versions = dict(await _rows(connection, _VERSIONS)) if columns else {}
    return {name: ArchivedTable(versions.get(name, 0), tuple(columns[name])) for name in _STEPS if name in columns}


async def dump(connection: Connection, name: str, table: ArchivedTable, write: Callable[[memoryview], None]) -> None:
    statement = SQL("COPY {} ({}) TO STDOUT").format(Identifier(name), _listed(table))
    async with asyncio.timeout(_TABLE_TIMEOUT_S) as timeout, connection.cursor().copy(statement) as copy:
        async for row in copy:
            write(memoryview(row))
            _restart(timeout)


async def create(connection: Connection) -> bool:
    """Creates or migrates the tables, and commits that. Returns whether they have any rows."""
    async with asyncio.timeout(_TABLE_TIMEOUT_S):
        for name, steps in _STEPS.items():
            await migrate(connection, name, steps)
        return any([await _rows(connection, SQL("SELECT 1 FROM {} LIMIT 1").format(Identifier(n))) for n in _STEPS])


async def load(connection: Connection, name: str, table: ArchivedTable, pieces: Iterable[bytes]) -> int:
    """Writes the rows that the table lacks or has in an older state, and returns their number. The caller commits.

    Rows of an earlier schema fit, because the previous version of the program must work after each migration.
    """
    if table.schema_version > len(_STEPS.get(name, ())):
        raise InvalidInputError(f"the backup's table {name} is newer than this program: use a later version")
    names = {"table": Identifier(name), "columns": _listed(table), "action": _on_conflict(name, table)}
    async with asyncio.timeout(_TABLE_TIMEOUT_S) as timeout, connection.cursor() as cursor:
        await cursor.execute(SQL("CREATE TEMP TABLE loaded AS SELECT {columns} FROM {table} LIMIT 0").format(**names))
        async with cursor.copy("COPY loaded FROM STDIN") as copy:
            for piece in pieces:
                await copy.write(piece)
                _restart(timeout)
        insert = SQL("INSERT INTO {table} ({columns}) SELECT * FROM loaded ON CONFLICT {action}").format(**names)
        count = (await cursor.execute(insert)).rowcount
        await cursor.execute(SQL("DROP TABLE loaded; ANALYZE {table}").format(**names))
    return count


async def commit(connection: Connection) -> None:
    async with asyncio.timeout(_TABLE_TIMEOUT_S):
        await connection.commit()


def _restart(timeout: asyncio.Timeout) -> None:
    due_at = asyncio.get_running_loop().time() + _TABLE_TIMEOUT_S
    # A new timer for each row would nearly double the CPU time of a dump.
    if due_at - (timeout.when() or 0) > _TABLE_TIMEOUT_S / 100:
        timeout.reschedule(due_at)


def _on_conflict(name: str, table: ArchivedTable) -> Any:
    # A cover never changes.
    if name != record_schema.COMPONENT:
        return SQL("DO NOTHING")
    changes = SQL(", ").join(SQL("{0} = EXCLUDED.{0}").format(Identifier(column)) for column in table.columns)
    return SQL("(order_id) DO UPDATE SET {} WHERE order_records.changed_index < EXCLUDED.changed_index").format(changes)


def _listed(table: ArchivedTable) -> Any:
    return SQL(", ").join(map(Identifier, table.columns))


async def _rows(connection: Connection, query: Any) -> list[Any]:
    return await (await connection.execute(query)).fetchall()
