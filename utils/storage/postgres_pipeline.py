"""Sends several reads to PostgreSQL in one round trip, and yields the outcome of each as soon as it arrives.

This uses libpq's pipeline mode directly. psycopg's pipeline returns no rows before its last statement has ended, and
runs all statements in one transaction, so one error aborts the rest.
"""

import itertools
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass
from typing import Any, Final

import psycopg
from psycopg._queries import PostgresQuery
from psycopg.abc import Params, PQGen, QueryNoTemplate
from psycopg.adapt import Transformer
from psycopg.pq import ExecStatus, Format
from psycopg.pq.abc import PGconn, PGresult
from psycopg.waiting import Wait

from utils.storage.postgres import Connection

# The rows of a read, or its own error.
Outcome = list[Any] | Exception

_statement_numbers: Final = itertools.count()


class NotRunError(psycopg.OperationalError):
    """The server skipped a read through no fault of that read, so it should be sent again."""


@dataclass(frozen=True)
class Read:
    query: QueryNoTemplate
    parameters: Params | None
    # Whether the connection keeps the statement prepared. It never evicts one, so the query must be a constant.
    prepare: bool
    binary: bool


@dataclass
class _Statement:
    query: PostgresQuery
    read: Read
    # The name of the prepared statement, if one is used.
    name: bytes = b""
    must_prepare: bool = False
    ends_transaction: bool = True

    @property
    def key(self) -> tuple[bytes, tuple[int, ...]]:
        return self.query.query, self.query.types


async def outcomes_of(connection: Connection, reads: Sequence[Read]) -> AsyncGenerator[Outcome]:
    """Yields an outcome for each read, in order. If it raises or is not exhausted, the connection must be closed."""
    converted = [_converted(connection, read) for read in reads]
    statements = [statement for statement in converted if isinstance(statement, _Statement)]
    if connection.is_behind_pooler:
        # After a Sync, PgBouncer may give the server connection to another client while our next read is half sent.
        for statement in statements[:-1]:
            statement.ends_transaction = False
    else:
        _name(connection, [statement for statement in statements if statement.read.prepare])

    connection.pgconn.enter_pipeline_mode()
    for statement in statements:
        _send(connection.pgconn, statement)
    for each in converted:
        yield await _receive(connection, each) if isinstance(each, _Statement) else each
    connection.pgconn.exit_pipeline_mode()


def _converted(connection: Connection, read: Read) -> _Statement | Exception:
    # psycopg has no public function that converts its placeholders and parameters to libpq's.
    query = PostgresQuery(Transformer(connection))
    try:
        query.convert(read.query, read.parameters)
    except Exception as error:  # noqa: BLE001 the read's caller raises it
        return error
    return _Statement(query, read)


def _name(connection: Connection, statements: Sequence[_Statement]) -> None:
    """Only one read of a pipeline uses a new name, because the server may refuse to prepare the statement."""
    new = {}
    for statement in statements:
        statement.name = connection.prepared_reads.get(statement.key, b"")
        if not statement.name:
            new[statement.key] = statement
    for statement in new.values():
        statement.name = b"read_%d" % next(_statement_numbers)
        statement.must_prepare = True


def _send(pgconn: PGconn, statement: _Statement) -> None:
    """Does not block: libpq buffers what the socket does not take."""
    query = statement.query
    result_format = Format.BINARY if statement.read.binary else Format.TEXT
    if statement.must_prepare:
        pgconn.send_prepare(statement.name, query.query, query.types)
    if statement.name:
        pgconn.send_query_prepared(statement.name, query.params, query.formats, result_format)
    else:
        pgconn.send_query_params(query.query, query.params, query.types, query.formats, result_format)
    # Either message makes the server send the rows before it starts the next read.
    if statement.ends_transaction:
        pgconn.pipeline_sync()
    else:
        pgconn.send_flush_request()


async def _receive(connection: Connection, statement: _Statement) -> Outcome:
    result = await _next_result(connection)
    if statement.must_prepare:
        execution = await _next_result(connection)
        if result.status == ExecStatus.COMMAND_OK:
            connection.prepared_reads[statement.key] = statement.name
            result = execution
    if statement.ends_transaction:
        sync = await _next_result(connection)
        if sync.status != ExecStatus.PIPELINE_SYNC:
            raise psycopg.OperationalError(result.get_error_message() or sync.get_error_message())
    connection.require_writable()

    try:
        return _rows_of(connection, result)
    except psycopg.errors.InvalidSqlStatementName as error:
        # psycopg deallocates all prepared statements when other work on the connection rolls back or drops something.
        connection.prepared_reads.pop(statement.key, None)
        return NotRunError(str(error)) if statement.name and not statement.must_prepare else error
    except Exception as error:  # noqa: BLE001 the read's caller raises it
        return error


def _rows_of(connection: Connection, result: PGresult) -> list[Any]:
    if result.status == ExecStatus.PIPELINE_ABORTED:
        raise NotRunError("an earlier read of the same transaction failed")
    if result.status == ExecStatus.FATAL_ERROR:
        raise psycopg.errors.error_from_result(result)
    # A row factory takes the names of the columns from a cursor.
    cursor = connection.cursor()
    cursor.pgresult = result
    transformer = Transformer(connection)
    transformer.set_pgresult(result)
    return transformer.load_rows(0, result.ntuples, connection.row_factory(cursor))


async def _next_result(connection: Connection) -> PGresult:
    # libpq returns one None between the results of two commands.
    for _ in range(2):
        if (result := await connection.wait(_poll(connection.pgconn))) is not None:
            return result
    raise psycopg.OperationalError("the connection is lost")


def _poll(pgconn: PGconn) -> PQGen[PGresult | None]:
    """Keeps sending while it waits, because a long pipeline does not fit into the socket's buffer."""
    while True:
        has_unsent = pgconn.flush()
        if not pgconn.is_busy():
            return pgconn.get_result()
        yield Wait.RW if has_unsent else Wait.R
        pgconn.consume_input()
