"""Shares a few PostgreSQL connections among the callers on one event loop.

| what happens | the result |
|---|---|
| The server is far away. | All waiting reads are sent as one pipeline, so a burst costs one round trip. |
| One read of a pipeline is invalid. | Each is repeated alone, so only its own caller gets the error. |
| A caller times out or is cancelled. | The connection stays open. Work that has not begun is dropped. |
| The server hangs. | Callers time out. The connection is closed after the work's timeout, but not before SILENCE_S. |
| The server is down. | Callers get the cause. Each new call connects again, however long the outage lasts. |
| The server has restarted. | Closed connections are replaced before they are used, so no call fails. |
| Another server takes over. | The first connection to it closes those to the old one. |

psycopg_pool is not used, because it lends a connection to one caller at a time, and because callers that have timed out
stay in its queue until it stops reconnecting.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

import psycopg
from psycopg.abc import Params, QueryNoTemplate

from utils.observe import metrics
from utils.storage.postgres import SILENCE_S, Connection
from utils.tasks import Tasks

_T = TypeVar("_T")


@dataclass(eq=False)
class _Job:
    work: Callable[[Connection], Awaitable[Any]]
    timeout_s: float
    # True if the work only sends a read and returns its cursor, so that it can share a pipeline.
    is_pipelined: bool = False
    result: asyncio.Future[Any] = field(default_factory=asyncio.Future)


class Pool:
    """Connects on first use. A call raises psycopg.Error, or TimeoutError after its `timeout_s`."""

    def __init__(
        self,
        connect: Callable[[], Awaitable[Connection]],
        *,
        connections_max: int,
        set_up: Callable[[Connection], Awaitable[None]] | None = None,
    ) -> None:
        """`set_up` runs on each new connection, for example to migrate. It and `connect` must limit their own time."""
        self._connect = connect
        self._connections_max = connections_max
        self._set_up = set_up
        self._waiting: list[_Job] = []
        self._idle: list[Connection] = []
        self._workers = Tasks()
        # `_workers` still counts a task just after it has ended, when it can no longer take a job.
        self._working = 0
        # The server of the newest connection. After a failover, older connections may still reach the old primary.
        self.server = ""
        # The number of calls that have not returned yet.
        self.calls = 0

    def open(self) -> None:
        """Connects in the background, so that the next call need not."""
        if self._working < self._connections_max:
            self._working += 1
            self._workers.start(self._serve())

    async def close(self) -> None:
        """Fails the calls in progress. A later call connects again."""
        await self._workers.close()
        self._workers = Tasks()
        self._working = 0
        _fail(self._waiting, psycopg.OperationalError("the pool was closed"))
        await self._close_idle()

    async def fetch(
        self,
        query: QueryNoTemplate,
        parameters: Params | None,
        timeout_s: float,
        *,
        prepare: bool | None = None,
        binary: bool = False,
    ) -> list[Any]:
        """Returns the rows of one statement. It must only read, because it shares a transaction and may be repeated."""

        async def send(connection: Connection) -> psycopg.AsyncCursor[Any]:
            return await connection.execute(query, parameters, prepare=prepare, binary=binary)

        cursor: psycopg.AsyncCursor[Any] = await self._submit(_Job(send, timeout_s, is_pipelined=True))
        return await cursor.fetchall()

    async def run(self, work: Callable[[Connection], Awaitable[_T]], timeout_s: float) -> _T:
        """Runs `work` at most once, with a connection to itself. It may take effect although the call fails."""
        result: _T = await self._submit(_Job(work, timeout_s))
        return result

    async def _submit(self, job: _Job) -> Any:
        self._waiting.append(job)
        self.calls += 1
        self.open()
        try:
            async with asyncio.timeout(job.timeout_s):
                return await job.result
        except TimeoutError:
            raise TimeoutError(f"PostgreSQL did not respond within {job.timeout_s} s") from None
        finally:
            self.calls -= 1
            with contextlib.suppress(ValueError):
                self._waiting.remove(job)

    async def _serve(self) -> None:
        try:
            await self._serve_next()
            while self._waiting and not self._workers.is_closed:
                await self._serve_next()
        finally:
            self._working -= 1

    async def _serve_next(self) -> None:
        # The jobs are taken only afterwards, because another connection may become free before this one is open.
        try:
            connection = await self._acquire()
        except Exception as error:  # noqa: BLE001 the callers raise it
            _fail(self._take(), error)
            return
        jobs = self._take()
        try:
            results = await _execute(connection, jobs) if jobs else []
        except asyncio.CancelledError:
            _fail(jobs, psycopg.OperationalError("the pool was closed"))
            await connection.close()
            raise
        except Exception as error:  # noqa: BLE001 the callers raise it
            self._repeat_or_fail(jobs, error)
            # psycopg takes a statement for prepared even if the pipeline failed before that.
            connection.prepare_threshold = None
            # An invalid statement leaves the connection intact, but may mean that `set_up` must create a table again.
            is_intact = isinstance(error, psycopg.ProgrammingError | psycopg.DataError)
            is_reusable = is_intact and self._set_up is None and not connection.is_behind_pooler
            await self._release(connection, is_healthy=is_reusable)
            return
        await self._release(connection, is_healthy=True)
        for job, result in zip(jobs, results, strict=True):
            if not job.result.done():
                job.result.set_result(result)
                # The caller now converts its rows. All callers together would block the event loop for too long.
                await asyncio.sleep(0)

    def _take(self) -> list[_Job]:
        """Removes the oldest job from the queue, with all those that can share its pipeline."""
        if not self._waiting:
            return []
        if not self._waiting[0].is_pipelined:
            return [self._waiting.pop(0)]
        reads = [job for job in self._waiting if job.is_pipelined]
        self._waiting = [job for job in self._waiting if not job.is_pipelined]
        return reads

    def _repeat_or_fail(self, jobs: Sequence[_Job], error: Exception) -> None:
        if len(jobs) == 1 or isinstance(error, psycopg.OperationalError | TimeoutError):
            _fail(jobs, error)
            return
        for job in jobs:
            job.is_pipelined = False
        self._waiting[:0] = [job for job in jobs if not job.result.done()]

    async def _acquire(self) -> Connection:
        while self._idle:
            connection = self._idle.pop()
            if _is_open(connection):
                return connection
            await connection.close()
        connection = await self._connect()
        try:
            if connection.server != self.server:
                self.server = connection.server
                await self._close_idle()
            if self._set_up is not None:
                await self._set_up(connection)
        except BaseException:
            await connection.close()
            raise
        return connection

    async def _release(self, connection: Connection, *, is_healthy: bool) -> None:
        if is_healthy and connection.server == self.server:
            self._idle.append(connection)
            return
        await connection.close()
        if connection.server == self.server:
            # The idle connections have probably failed in the same way, and each would fail another call.
            await self._close_idle()

    async def _close_idle(self) -> None:
        while self._idle:
            await self._idle.pop().close()


async def _execute(connection: Connection, jobs: Sequence[_Job]) -> list[Any]:
    async with asyncio.timeout(max(SILENCE_S, *(job.timeout_s for job in jobs))):
        try:
            with metrics.timed("db.client.operation.duration", {"db.system.name": "postgresql"}):
                async with connection.pipeline() if jobs[0].is_pipelined else contextlib.nullcontext():
                    results = [await job.work(connection) for job in jobs]
            if connection.is_behind_pooler:
                # psycopg ends a pipeline with a Flush, which gets no response. If it arrives after the results,
                # PgBouncer reserves a server connection for this client until its next statement ends.
                await connection.execute("")
        finally:
            _raise_if_cancelled()
    connection.require_writable()
    return results


def _raise_if_cancelled() -> None:
    """psycopg can lose a cancellation that coincides with a result, or raise an error of its own instead."""
    task = asyncio.current_task()
    if task is not None and task.cancelling():
        raise asyncio.CancelledError


def _is_open(connection: Connection) -> bool:
    """Reads only what has already arrived, so it costs no round trip."""
    try:
        # A server that shuts down sends a message first, so only the second read finds the end of the stream.
        connection.pgconn.consume_input()
        connection.pgconn.consume_input()
    except psycopg.OperationalError:
        return False
    return True


def _fail(jobs: Sequence[_Job], error: Exception) -> None:
    for job in jobs:
        if not job.result.done():
            job.result.set_exception(error)
