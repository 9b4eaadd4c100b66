"""Downloads the services' captures, however long that takes.

| what happens | the result |
|---|---|
| The link is slow. | The captures that are still to be downloaded are renewed, and so is the backup's turn. |
| The link is fast, but long. | Several pieces are requested concurrently. |
| A connection breaks. | The download continues at the missing piece, on the same node. |
| The node stays down, or has restarted. | The attempt fails, and the error says which service and why. |
| A node runs release 1.4 or earlier. | Its pieces are requested one by one, because it does not report the size. |
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from typing import Final

from utils.cluster.backup_service import KEPT_S
from utils.pb import backup_pb2 as pb
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.rpc.errors import ServiceError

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
) -> None:
    """Downloads one capture after the other, and lets the services drop them. Raises ServiceError.

    Only the arrival of a piece renews anything, so a backup that hangs still loses its captures and its turn.
    """
    loop = asyncio.get_running_loop()
    renewed_at = loop.time()
    waiting = dict(captures)
    sizes = dict.fromkeys(captures, 0)
    for name in captures:
        async with contextlib.aclosing(download(stubs[name], waiting.pop(name), name)) as pieces:
            async for piece in pieces:
                write(name, piece)
                sizes[name] += len(piece)
                if loop.time() - renewed_at > _RENEW_AFTER_S:
                    renewed_at = loop.time()
                    await keep_turn()
                    await _renew(stubs, waiting)
    await asyncio.gather(*(release(stubs[name], captures[name], sizes[name]) for name in captures))


async def download(
    stub: BackupServiceStub, capture: pb.CaptureStateResponse, service: str = "the service"
) -> AsyncGenerator[bytes, None]:
    """Yields the pieces in order. Raises a ServiceError that names `service`."""

    async def read(offset: int) -> pb.ReadCaptureResponse:
        request = pb.ReadCaptureRequest(capture_id=capture.capture_id, offset=offset)
        with naming(service):
            return await stub.ReadCapture(request, timeout=_TIMEOUT_S)

    piece = await read(0)
    if not piece.size_bytes:
        offset = 0
        while piece.data:
            yield piece.data
            offset += len(piece.data)
            piece = await read(offset)
        return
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
