"""Downloads the services' captures, however long that takes.

| what happens | the result |
|---|---|
| The link is slow. | The captures that are still to be downloaded are renewed, and so is the backup's turn. |
| The link is fast, but long. | All first pieces are requested concurrently, and then several pieces of one capture. |
| A connection breaks. | The download continues at the missing piece, on the same node. |
| The node stays down, or has restarted. | The attempt fails, and the error says which service and why. |
| A node reports no size, as before release 1.5. | The attempt fails, so that no backup is cut short. |
"""

import asyncio
import contextlib
import functools
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from typing import Final

from bookstore.backup.concurrency import concurrently
from utils.cluster.backup_service import KEPT_S
from utils.pb import backup_pb2 as pb
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.rpc.errors import FailedPrecondition, ServiceError

# The first piece waits until the whole capture is encoded.
_TIMEOUT_S: Final = 60.0
# This many fill a link of 250 Mbit/s with a round trip of 100 ms.
_PIECES_IN_FLIGHT: Final = 4
_RELEASE_TIMEOUT_S: Final = 2.0
_RENEW_AFTER_S: Final = KEPT_S / 10


async def download_all(
    stubs: Mapping[str, BackupServiceStub],
    captures: Mapping[str, pb.CaptureStateResponse],
    write: Callable[[str, bytes], None],
    keep_turn: Callable[[], Awaitable[None]],
) -> dict[str, int]:
    """Writes one capture after the other, and returns their sizes for `release`. Raises ServiceError.

    Only the arrival of a piece renews anything, so a backup that hangs still loses its captures and its turn.
    """
    loop = asyncio.get_running_loop()
    renewed_at = loop.time()
    first_pieces = await concurrently(*(_read(stubs[name], captures[name], name, 0) for name in captures))
    waiting = dict(captures)
    sizes = dict.fromkeys(captures, 0)
    for name, first in zip(captures, first_pieces, strict=True):
        async with contextlib.aclosing(_pieces_from(first, stubs[name], waiting.pop(name), name)) as pieces:
            async for piece in pieces:
                write(name, piece)
                sizes[name] += len(piece)
                if loop.time() - renewed_at > _RENEW_AFTER_S:
                    renewed_at = loop.time()
                    await keep_turn()
                    await _renew(stubs, waiting)
    return sizes


async def read_pieces(
    stub: BackupServiceStub, capture: pb.CaptureStateResponse, service: str = "the service"
) -> AsyncGenerator[bytes, None]:
    """Yields the pieces in order. The capture stays until `release`. Raises a ServiceError that names `service`."""
    first = await _read(stub, capture, service, 0)
    async with contextlib.aclosing(_pieces_from(first, stub, capture, service)) as pieces:
        async for piece in pieces:
            yield piece


async def _read(
    stub: BackupServiceStub, capture: pb.CaptureStateResponse, service: str, offset: int
) -> pb.ReadCaptureResponse:
    request = pb.ReadCaptureRequest(capture_id=capture.capture_id, offset=offset)
    with naming(service):
        return await stub.ReadCapture(request, timeout=_TIMEOUT_S)


async def _pieces_from(
    piece: pb.ReadCaptureResponse, stub: BackupServiceStub, capture: pb.CaptureStateResponse, service: str
) -> AsyncGenerator[bytes, None]:
    """Yields the first piece, which the caller has read, and then the others."""
    if not piece.data:
        return
    if not piece.size_bytes:
        raise FailedPrecondition(f"{service} runs a release before 1.5: make the backup with that release's command")
    read = functools.partial(_read, stub, capture, service)
    yield piece.data
    # A TaskGroup must not span a `yield`, so this block owns the reads.
    in_flight: deque[asyncio.Task[pb.ReadCaptureResponse]] = deque()
    try:
        for offset in range(len(piece.data), piece.size_bytes, len(piece.data)):
            in_flight.append(asyncio.create_task(read(offset)))  # noqa: TID251
            if len(in_flight) == _PIECES_IN_FLIGHT:
                yield (await in_flight.popleft()).data
        while in_flight:
            yield (await in_flight.popleft()).data
    finally:
        for unused in in_flight:
            unused.cancel()
        await asyncio.gather(*in_flight, return_exceptions=True)


async def release(stub: BackupServiceStub, capture: pb.CaptureStateResponse, size_bytes: int) -> None:
    """A failure is harmless, because the capture expires."""
    request = pb.ReadCaptureRequest(capture_id=capture.capture_id, offset=size_bytes)
    with contextlib.suppress(ServiceError):
        await stub.ReadCapture(request, timeout=_RELEASE_TIMEOUT_S)


@contextlib.contextmanager
def naming(service: str) -> Iterator[None]:
    """Puts the service's name before the message of a ServiceError."""
    try:
        yield
    except ServiceError as error:
        raise type(error)(f"{service}: {error.message}") from error


async def _renew(stubs: Mapping[str, BackupServiceStub], captures: Mapping[str, pb.CaptureStateResponse]) -> None:
    for name, capture in captures.items():
        request = pb.ReadCaptureRequest(capture_id=capture.capture_id, only_renews=True)
        with naming(name):
            await stubs[name].ReadCapture(request, timeout=_TIMEOUT_S)
