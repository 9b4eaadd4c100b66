"""Captures a consistent cut of a running shop: a state of every service from which all unfinished work completes.

1. The queue is captured, and pauses (order_queue/backup). Whatever the queue knows to be done is in all
   later captures. Whatever the other services do from now on is unfinished work in the queue's capture, so a restored
   shop repeats it, and every such step is idempotent.
2. The participants are captured concurrently, between two captures of the decision log. If those two are equal, each
   commit decision has its prepared participants, and each committed participant has its decision. Otherwise the step
   is repeated, which ends as soon as the orders in flight are decided.
3. PostgreSQL's snapshot is taken after the participants' captures, beside the second one of the decision log. It has
   every record that the queue has evicted, and the cover of every captured book.
4. The queue resumes, and confirms that its pause was never interrupted.

| what happens | the result |
|---|---|
| A service is down or slow. | The pause expires, and this attempt fails. |
| One node of a cluster is dead. | `find_leader` passes over it before the pause. |
| A participant is rebuilding its journal. | It refuses, and the queue resumes immediately. |
| The queue's leader changes, or an old one comes back. | Step 4 fails. |
| Another cluster's leader changes. | The new leader is captured. An earlier capture is read from the old leader. |
| Another backup is running. | This one waits before step 1 (turn.py). |
| This process dies. | The pause expires, and the services drop their captures later. |
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from typing import Final

from bookstore.backup import tables
from bookstore.backup.archive import ArchivedTable
from bookstore.backup.concurrency import concurrently
from bookstore.backup.downloads import naming, read_pieces, release
from order_queue.backup.backup_servicer import PAUSE_S_MAX
from utils.identity.permissions import ORDER_EXECUTOR, ORDER_QUEUE
from utils.pb import backup_pb2 as pb
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.rpc.errors import FailedPrecondition, ServiceError, Unavailable

_TIMEOUT_S: Final = 10.0


@dataclass(frozen=True)
class Cut:
    """`captures` are by service. The decision log is already downloaded, as `decisions`."""

    captures: dict[str, pb.CaptureStateResponse]
    decisions: bytes
    tables: dict[str, ArchivedTable]


async def take_cut(stubs: Mapping[str, BackupServiceStub], postgres: tables.Connection) -> Cut:
    """`stubs` has a stub of BackupService for each service. Raises ServiceError or psycopg.Error."""
    queue = await _capture(stubs, ORDER_QUEUE)
    request = pb.ResumeWorkRequest(capture_id=queue.capture_id)
    try:
        async with asyncio.timeout(PAUSE_S_MAX):
            others = await _capture_others(stubs, postgres)
    except BaseException as error:
        with contextlib.suppress(ServiceError):
            await stubs[ORDER_QUEUE].ResumeWork(request, timeout=1.0)
        if isinstance(error, TimeoutError):
            raise Unavailable(f"a service is down, or was not captured within {PAUSE_S_MAX:g} s") from None
        raise
    try:
        await stubs[ORDER_QUEUE].ResumeWork(request, timeout=_TIMEOUT_S)
    except FailedPrecondition as error:
        # Unlike a service's refusal to be captured, this is worth another attempt.
        raise Unavailable(error.message) from error
    return Cut({ORDER_QUEUE: queue, **others.captures}, others.decisions, others.tables)


async def find_leader(stub: BackupServiceStub) -> None:
    """Points a cluster's stub at the leader. Finding that a node is dead takes seconds, which the pause does not have.

    The capture is only a request that the leader alone can serve, and `take_cut` reports any failure.
    """
    with contextlib.suppress(ServiceError):
        await stub.CaptureState(pb.CaptureStateRequest(), timeout=PAUSE_S_MAX)


async def download(
    stub: BackupServiceStub, capture: pb.CaptureStateResponse, service: str = "the service"
) -> AsyncIterator[bytes]:
    """Yields a capture's pieces, and then lets the service drop it. Raises ServiceError."""
    size_bytes = 0
    async with contextlib.aclosing(read_pieces(stub, capture, service)) as pieces:
        async for piece in pieces:
            size_bytes += len(piece)
            yield piece
    await release(stub, capture, size_bytes)


async def _capture_others(stubs: Mapping[str, BackupServiceStub], postgres: tables.Connection) -> Cut:
    first = await _capture(stubs, ORDER_EXECUTOR)
    # A capture never changes, so reading it may overlap the next step.
    before, participants = await concurrently(_read_decisions(stubs, first), _capture_participants(stubs))
    while True:
        # The last capture's term is at least the epoch of any attempt that a captured participant has seen.
        (last, decisions), described = await concurrently(_capture_decisions(stubs), tables.take_snapshot(postgres))
        if decisions == before:
            return Cut({ORDER_EXECUTOR: last, **participants}, decisions, described)
        before = decisions
        participants = await _capture_participants(stubs)


async def _capture_participants(stubs: Mapping[str, BackupServiceStub]) -> dict[str, pb.CaptureStateResponse]:
    names = [name for name in stubs if name not in (ORDER_QUEUE, ORDER_EXECUTOR)]
    captures = await concurrently(*(_capture(stubs, name) for name in names))
    return dict(zip(names, captures, strict=True))


async def _capture_decisions(stubs: Mapping[str, BackupServiceStub]) -> tuple[pb.CaptureStateResponse, bytes]:
    capture = await _capture(stubs, ORDER_EXECUTOR)
    return capture, await _read_decisions(stubs, capture)


async def _read_decisions(stubs: Mapping[str, BackupServiceStub], capture: pb.CaptureStateResponse) -> bytes:
    return b"".join([piece async for piece in read_pieces(stubs[ORDER_EXECUTOR], capture, ORDER_EXECUTOR)])


async def _capture(stubs: Mapping[str, BackupServiceStub], name: str) -> pb.CaptureStateResponse:
    with naming(name):
        return await stubs[name].CaptureState(pb.CaptureStateRequest(), timeout=_TIMEOUT_S)
