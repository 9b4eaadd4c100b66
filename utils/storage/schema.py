"""Migrates a component's PostgreSQL tables to the current version.

Never edit a released migration step; add a new one. If the schema is newer than the program, callers log the error and
treat PostgreSQL as unavailable. Customers can still place orders in that case.
"""

import contextlib
from collections.abc import Sequence
from typing import Any, Final

import psycopg
from psycopg.rows import tuple_row

from utils.storage.formats import FormatTooNewError

# Migrations take this advisory lock, because concurrent CREATE ... IF NOT EXISTS statements race. The id is arbitrary.
_LOCK: Final = 7_402_115
_VERSIONS: Final = """
CREATE TABLE IF NOT EXISTS schema_versions (
    component  text NOT NULL,
    version    integer NOT NULL,
    applied_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (component, version)
)
"""
_READ: Final = "SELECT component, max(version) FROM schema_versions GROUP BY component"
# PostgreSQL would log an error for a query on a missing table, so the same request creates the table first.
_CREATE_IF_MISSING: Final = f"""
DO $$ BEGIN
    IF to_regclass('schema_versions') IS NULL THEN
        PERFORM pg_advisory_xact_lock({_LOCK});
        {_VERSIONS};
    END IF;
END $$
"""
# An administrator may have revoked or dropped PL/pgSQL, which nothing else in the shop needs.
_WITHOUT_PLPGSQL: Final = (psycopg.errors.InsufficientPrivilege, psycopg.errors.UndefinedObject)


async def migrate(connection: psycopg.AsyncConnection[Any], component: str, steps: Sequence[bytes]) -> None:
    """Applies the missing steps in one transaction. Step n migrates to version n.

    The first step must be idempotent, because an old database may have the tables but no recorded version. Raises
    psycopg.Error, or psycopg.NotSupportedError if the schema is newer than the last step.
    """
    # Every new connection checks its schema, so the usual case takes one round trip and no lock. Without autocommit,
    # this query would begin a transaction that nobody commits.
    with contextlib.suppress(*_WITHOUT_PLPGSQL):
        if connection.autocommit and await _version(connection, component, create=_CREATE_IF_MISSING) == len(steps):
            return
    async with connection.transaction(), connection.cursor() as cursor:
        await cursor.execute("SELECT pg_advisory_xact_lock(%s)", (_LOCK,))
        version = await _version(connection, component, create=_VERSIONS)
        if version > len(steps):
            where = "table schema_versions in PostgreSQL"
            raise psycopg.NotSupportedError(str(FormatTooNewError(component, version, len(steps), where)))
        for number, step in enumerate(steps[version:], version + 1):
            await cursor.execute(step)
            await cursor.execute("INSERT INTO schema_versions VALUES (%s, %s)", (component, number))


async def _version(connection: psycopg.AsyncConnection[Any], component: str, *, create: str) -> int:
    async with connection.cursor(row_factory=tuple_row) as cursor:
        await cursor.execute(f"{create}; {_READ}", prepare=False)
        cursor.nextset()
        versions: dict[str, int] = dict(await cursor.fetchall())
    return versions.get(component, 0)
