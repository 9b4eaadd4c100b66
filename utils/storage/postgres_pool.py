"""Shares a few PostgreSQL connections among the callers on one event loop.

| what happens | the result |
|---|---|
| The server is far away. | The waiting reads are sent as pipelines, so a burst costs one round trip. |
| The server is busy. | The idle connections share a burst, and each read returns as soon as its own rows arrive. |
| A read fails, or breaks its connection. | Only its own caller gets the error. |
| A read is slow. | After STALL_S, the reads behind it are also sent on another connection, once one is free. |
| Every connection has a slow read. | One more is opened, up to `spares_max`. It is closed once the others are idle. |
| A caller times out or is cancelled. | The connection stays open. Work that has not begun is dropped. |
| A slow read has lost its caller. | After STALL_S, it is cancelled and its connection is replaced. |
| The server hangs. | Callers time out. Other work than reads keeps its connection for at least SILENCE_S. |
| The server is down. | Callers get the cause. Each new call connects again, however long the outage lasts. |
| The server has restarted. | Closed connections are replaced before they are used, so no call fails. |
| Another server takes over. | The first connection to it closes those to the old one. |

psycopg_pool is not used, because it lends a connection to one caller at a time, so a burst of 100 reads on two
connections takes 50 round trips. During an outage, its callers also get a timeout instead of the cause.
"""

import asyncio
import contextlib
import math
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Final, TypeVar

import psycopg
from psycopg.abc import Params, QueryNoTemplate

from utils.observe import metrics
from utils.observe.logging import get_logger
from utils.runtime.tasks import Tasks
from utils.storage.postgres import SILENCE_S, Connection, Outage
from utils.storage.postgres_pipeline import NotRunError, Outcome, Read, outcomes_of

log = get_logger()

# This is longer than a round trip to another region, and leaves time to repeat a read within a timeout of a second.
STALL_S: Final = 0.25

_T = TypeVar("_T")


@dataclass(eq=False, kw_only=True)
class _Job:
    timeout_s: float
    result: asyncio.Future[Any] = field(default_factory=asyncio.Future)
    # True while a pipeline may still deliver the result.
    is_sent: bool = False


@dataclass(eq=False)
class _ReadJob(_Job):
    read: Read


@dataclass(eq=False)
class _WorkJob(_Job):
    work: Callable[[Connection], Awaitable[Any]]


class Pool:
    """Connects on first use. A call raises psycopg.Error, or TimeoutError after its `timeout_s`."""

    def __init__(
        self,
        connect: Callable[[], Awaitable[Connection]],
        *,
        connections_max: int,
        spares_max: int = 0,
        set_up: Callable[[Connection], Awaitable[None]] | None = None,
    ) -> None:
        """`set_up` runs on each new connection, for example to migrate. It and `connect` must limit their own time."""
        self._connect = connect
        self._connections_max = connections_max
        self._spares_max = spares_max
        self._lack_of_spares = Outage()
        self._set_up = set_up
        self._waiting: list[_Job] = []
        self._idle: list[Connection] = []
        self._workers = Tasks()
        # `_workers` still counts a task just after it has ended, when it can no longer take a job.
        self._working = 0
        # The number of workers whose current read has taken more than STALL_S.
        self._stalled = 0
        # The server of the newest connection. After a failover, older connections may still reach the old primary.
        self.server = ""
        # The number of calls that have not returned yet.
        self.calls = 0

    def open(self) -> None:
        """Connects in the background, so that the next call need not."""
        if self._may_add_worker():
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
        prepare: bool = True,
        binary: bool = False,
    ) -> list[Any]:
        """Returns the rows of one statement. It must only read, because it may run more than once.

        Pass `prepare=False` unless the query is a constant.
        """
        read = Read(query, parameters, prepare=prepare, binary=binary)
        rows: list[Any] = await self._submit(_ReadJob(read, timeout_s=timeout_s))
        return rows

    async def run(self, work: Callable[[Connection], Awaitable[_T]], timeout_s: float) -> _T:
        """Runs `work` at most once, with a connection to itself. It may take effect although the call fails."""
        result: _T = await self._submit(_WorkJob(work, timeout_s=timeout_s))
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

    def _may_add_worker(self) -> bool:
        are_all_stalled = self._stalled == self._working
        return self._working < self._connections_max + (self._spares_max if are_all_stalled else 0)

    async def _serve(self) -> None:
        try:
            may_continue = await self._serve_next()
            while may_continue and self._waiting and not self._workers.is_closed:
                may_continue = await self._serve_next()
        finally:
            self._working -= 1

    async def _serve_next(self) -> bool:
        """Returns False if the waiting jobs must be left to the other workers."""
        # The jobs are taken only afterwards, because another connection may become free before this one is open.
        try:
            connection = await self._acquire()
        except Exception as error:  # noqa: BLE001 the callers raise it
            if self._working > self._connections_max:
                # The server may allow no more connections, and the slow reads may still end in time.
                if self._lack_of_spares.should_log():
                    log.warning("cannot open a spare connection to PostgreSQL", error=str(error))
                return False
            _fail((job for job in self._take(shares=1) if not job.is_sent), error)
            return True
        jobs = self._take(shares=1 + len(self._idle))
        try:
            if jobs and isinstance(jobs[0], _WorkJob):
                is_healthy = await self._work(connection, jobs[0])
            else:
                is_healthy = await self._read(connection, deque(job for job in jobs if isinstance(job, _ReadJob)))
        except asyncio.CancelledError:
            _fail(jobs, psycopg.OperationalError("the pool was closed"))
            await connection.close()
            raise
        await self._release(connection, is_healthy=is_healthy)
        return True

    def _take(self, shares: int) -> list[_Job]:
        """Removes the oldest job from the queue or, if that is a read, one of `shares` equal parts of the reads."""
        self._waiting = [job for job in self._waiting if not job.result.done()]
        if not self._waiting:
            return []
        if isinstance(self._waiting[0], _WorkJob):
            return [self._waiting.pop(0)]
        reads: list[_Job] = [job for job in self._waiting if isinstance(job, _ReadJob)]
        taken = reads[: math.ceil(len(reads) / shares)]
        self._waiting = [job for job in self._waiting if job not in taken]
        return taken

    async def _work(self, connection: Connection, job: _WorkJob) -> bool:
        """Returns True if the connection can be used again."""
        try:
            async with _operation(job, sent_at=asyncio.get_running_loop().time()):
                result = await job.work(connection)
                if connection.is_behind_pooler:
                    # psycopg ends a pipeline with a Flush, which gets no response. If it arrives after the results,
                    # PgBouncer reserves a server connection for this client until its next statement ends.
                    await connection.execute("")
            connection.require_writable()
        except Exception as error:  # noqa: BLE001 the caller raises it
            _fail([job], error)
            # psycopg takes a statement for prepared even if its pipeline failed before that.
            connection.prepare_threshold = None
            return self._is_harmless(error) and not connection.is_behind_pooler
        if not job.result.done():
            job.result.set_result(result)
        return True

    async def _read(self, connection: Connection, unanswered: deque[_ReadJob]) -> bool:
        """Runs the reads as one pipeline. Returns True if the connection can be used again."""
        for job in unanswered:
            job.is_sent = True
        is_healthy = True
        skipped: list[_ReadJob] = []
        sent_at = asyncio.get_running_loop().time()
        try:
            async with contextlib.aclosing(outcomes_of(connection, [job.read for job in unanswered])) as outcomes:
                while unanswered:
                    outcome = await self._next_outcome(outcomes, unanswered, sent_at)
                    job = unanswered.popleft()
                    if isinstance(outcome, NotRunError):
                        skipped.append(job)
                    elif isinstance(outcome, Exception):
                        _fail([job], outcome)
                        is_healthy = is_healthy and self._is_harmless(outcome)
                    elif not job.result.done():
                        job.result.set_result(outcome)
                    if unanswered:
                        # Converting the rows of all reads in one go would block the event loop for too long.
                        await asyncio.sleep(0)
                await anext(outcomes, None)
        except Exception as error:  # noqa: BLE001 the caller raises it
            # The read that was running may be the cause, so it is not repeated.
            if unanswered:
                _fail([unanswered.popleft()], error)
            is_healthy = False
        repeated = [*skipped, *unanswered]
        for job in repeated:
            job.is_sent = False
        self._requeue(repeated)
        return is_healthy

    async def _next_outcome(
        self, outcomes: AsyncIterator[Outcome], unanswered: deque[_ReadJob], sent_at: float
    ) -> Outcome:
        job = unanswered[0]
        is_running = True
        is_stalled = False
        stall: asyncio.TimerHandle

        def stalled() -> None:
            nonlocal is_stalled
            is_stalled = True
            self._stalled += 1
            job.result.add_done_callback(give_up)
            hedge()

        def give_up(_: object) -> None:
            """Nobody waits for the read any more, so it must block no others."""
            if is_running and not limit.expired():
                limit.reschedule(0)

        def hedge() -> None:
            """A pipeline runs in order, so the reads behind a slow one are sent again. The first result wins."""
            nonlocal stall
            if self._may_add_worker():
                self._requeue(list(unanswered)[1:])
                self.open()
            else:
                # The copies would delay reads that were not sent at all, and overload a server that is already slow.
                stall = asyncio.get_running_loop().call_later(STALL_S, hedge)

        stall = asyncio.get_running_loop().call_later(STALL_S, stalled)
        try:
            async with _operation(job, sent_at) as limit:
                return await anext(outcomes)
        finally:
            is_running = False
            stall.cancel()
            if is_stalled:
                self._stalled -= 1

    def _requeue(self, jobs: Iterable[_Job]) -> None:
        self._waiting[:0] = [job for job in jobs if not job.result.done() and job not in self._waiting]

    def _is_harmless(self, error: Exception) -> bool:
        """An invalid statement leaves the connection intact, but may mean that `set_up` must create a table again."""
        return isinstance(error, psycopg.ProgrammingError | psycopg.DataError) and self._set_up is None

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
        if is_healthy and connection.server == self.server and len(self._idle) < self._connections_max:
            self._idle.append(connection)
            return
        await connection.close()
        if not is_healthy and connection.server == self.server:
            # The idle connections have probably failed in the same way, and each would fail another call.
            await self._close_idle()

    async def _close_idle(self) -> None:
        while self._idle:
            await self._idle.pop().close()


@contextlib.asynccontextmanager
async def _operation(job: _Job, sent_at: float) -> AsyncIterator[asyncio.Timeout]:
    """Limits and measures the time for which a connection waits for the job.

    The limit counts from `sent_at`. Otherwise, a pipeline of slow reads would outlast its callers by minutes.
    """
    async with asyncio.timeout_at(sent_at + max(SILENCE_S, job.timeout_s)) as limit:
        try:
            with metrics.timed("db.client.operation.duration", {"db.system.name": "postgresql"}):
                yield limit
        finally:
            _raise_if_cancelled()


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


def _fail(jobs: Iterable[_Job], error: Exception) -> None:
    for job in jobs:
        if not job.result.done():
            job.result.set_exception(error)
