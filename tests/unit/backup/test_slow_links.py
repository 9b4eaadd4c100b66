"""Backups and restores on links that are slow or long, in virtual time."""

import asyncio
import contextlib
import io
import random
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from typing import Any, Self
from unittest import mock

import pytest

from bookstore.backup import tables
from bookstore.backup.archive import ArchivedTable
from bookstore.backup.downloads import download_all, release
from tests.support.order_queue.harness import Context
from utils.cluster import backup_service
from utils.cluster.backup_service import KEPT_S, BackupServicer, Capture
from utils.pb import backup_pb2 as pb
from utils.rpc.errors import FailedPrecondition, NotFound

PIECE_BYTES = 10
HOUR_S = 3_600
COVERS = ArchivedTable(1, ("digest",))


class DistantService:
    """The stub of a service whose responses take `delay_s` each."""

    def __init__(self, pieces: int, delay_s: float) -> None:
        self.state = random.randbytes(pieces * PIECE_BYTES - 1)
        self.release = mock.Mock()
        self.servicer = BackupServicer(mock.AsyncMock(return_value=Capture(self._content, release=self.release)))
        self._delay_s = delay_s

    def _content(self) -> io.BytesIO:
        return io.BytesIO(self.state)

    async def ReadCapture(self, request: pb.ReadCaptureRequest, timeout: float) -> pb.ReadCaptureResponse:
        response = await self.servicer.ReadCapture(request, Context(timeout))
        await asyncio.sleep(self._delay_s)
        return response


class Release14Service(DistantService):
    async def ReadCapture(self, request: pb.ReadCaptureRequest, timeout: float) -> pb.ReadCaptureResponse:
        return pb.ReadCaptureResponse(data=(await super().ReadCapture(request, timeout)).data)


@pytest.fixture(autouse=True)
async def _small_pieces_without_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    def run_here(_: None, work: Callable[[], object]) -> asyncio.Future[object]:
        return asyncio.ensure_future(asyncio.sleep(0, work()))

    monkeypatch.setattr(backup_service, "PIECE_BYTES", PIECE_BYTES)
    monkeypatch.setattr(asyncio.get_running_loop(), "run_in_executor", run_here)


async def back_up(services: dict[str, DistantService]) -> list[float]:
    """Checks the downloads, and returns the times at which the backup showed that it is alive, with its end."""
    loop = asyncio.get_running_loop()
    began_at = loop.time()
    request = pb.CaptureStateRequest()
    captures = {name: await service.servicer.CaptureState(request, Context()) for name, service in services.items()}
    parts: dict[str, bytearray] = defaultdict(bytearray)
    times_s = []

    async def note_time() -> None:
        times_s.append(loop.time() - began_at)

    stubs: Any = services
    sizes = await download_all(stubs, captures, lambda name, piece: parts[name].extend(piece), note_time)
    await note_time()
    for name, capture in captures.items():
        await release(stubs[name], capture, sizes[name])
    assert parts == {name: service.state for name, service in services.items()}
    assert all(service.release.call_count == 1 for service in services.values())
    return times_s


async def test_a_download_of_hours_keeps_the_other_captures_and_its_turn() -> None:
    large, small = DistantService(pieces=2_000, delay_s=20), DistantService(pieces=2, delay_s=20)
    times_s = await back_up({"large": large, "small": small})
    assert times_s[-1] > 2 * HOUR_S
    assert max(later - earlier for earlier, later in zip([0, *times_s], times_s, strict=False)) < KEPT_S


async def test_a_capture_without_a_size_is_refused_and_not_cut_short() -> None:
    with pytest.raises(FailedPrecondition, match=r"db_node runs a release before 1\.5"):
        await back_up({"db_node": Release14Service(pieces=2, delay_s=1)})


async def test_a_download_takes_fewer_round_trips_than_it_has_pieces() -> None:
    (round_trips,) = await back_up(
        {name: DistantService(pieces, delay_s=1) for name, pieces in (("small", 1), ("large", 41), ("last", 1))}
    )
    assert round_trips == 11


async def test_a_backup_that_hangs_loses_its_capture_and_is_told_why() -> None:
    with pytest.raises(NotFound, match=r"^large: the capture .* was not read for 600 s"):
        await back_up({"large": DistantService(pieces=2, delay_s=KEPT_S + 1)})


class SlowPostgres:
    """A connection whose COPY needs `row_s` for each of three rows."""

    rowcount = 3

    def __init__(self, row_s: float) -> None:
        self._row_s = row_s

    def cursor(self) -> "SlowPostgres":
        return self

    def copy(self, _: object) -> contextlib.nullcontext["SlowPostgres"]:
        return contextlib.nullcontext(self)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        pass

    async def execute(self, _: object) -> "SlowPostgres":
        return self

    async def write(self, _: bytes) -> None:
        await asyncio.sleep(self._row_s)

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for _ in range(self.rowcount):
            yield await asyncio.sleep(self._row_s, b"row\n")


@pytest.mark.parametrize("direction", ["dump", "load"])
async def test_a_table_may_take_hours_while_its_rows_move(direction: str) -> None:
    async def copy(row_s: float) -> None:
        connection: Any = SlowPostgres(row_s)
        if direction == "dump":
            await tables.dump(connection, "covers", COVERS, mock.Mock())
        else:
            await tables.load(connection, "covers", COVERS, [b"row\n"] * 3)

    await copy(row_s=HOUR_S - 1)
    with pytest.raises(TimeoutError):
        await copy(row_s=HOUR_S + 1)
