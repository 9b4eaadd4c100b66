"""How a replica reads a snapshot."""

import asyncio
from unittest.mock import Mock

import pytest

from utils.etcd.chunks import CHUNKS_IN_FLIGHT
from utils.etcd.errors import EtcdUnavailableError
from utils.etcd.layout import Layout, SnapshotPointer, View
from utils.etcd.replica import EtcdReplica

CHUNKS = 2 * CHUNKS_IN_FLIGHT


class EtcdDouble:
    """Stands for the client and the layout. A request and its response are a chunk's number, or else None."""

    def __init__(self) -> None:
        self.snapshot = SnapshotPointer(last_included_index=10, chunks=CHUNKS)
        self.unavailable_chunk: int | None = CHUNKS - 1
        self.sent: list[int] = []
        self.layout = Mock(Layout, follow=lambda _: None, view=self._view, chunk=lambda number: bytes([number]))
        self.layout.read_chunk = lambda _, number: number
        self.layout.read_version = lambda _: None

    async def transfer(self, number: int | None, **_: object) -> int | None:
        if number is not None:
            await asyncio.sleep(1)
            if number == self.unavailable_chunk:
                await asyncio.sleep(1)
                raise EtcdUnavailableError("timeout")
            self.sent.append(number)
        return number

    def _view(self, _: None) -> View:
        head = self.snapshot.last_included_index
        return View(revision=1, term=0, leader=None, head=head, snapshot=self.snapshot, entries=())


async def interrupted_replica(etcd: EtcdDouble) -> EtcdReplica:
    replica = EtcdReplica(etcd, etcd.layout, Mock(), Mock())
    with pytest.raises(EtcdUnavailableError):
        await replica.look()
    etcd.unavailable_chunk, etcd.sent = None, []
    return replica


async def test_an_interrupted_read_resumes() -> None:
    etcd = EtcdDouble()
    replica = await interrupted_replica(etcd)
    await replica.look()
    assert etcd.sent == [CHUNKS - 1]
    replica.machine.restore.assert_called_once_with(bytes(range(CHUNKS)))


async def test_a_newer_snapshot_is_read_from_its_start_and_pipelined() -> None:
    etcd = EtcdDouble()
    replica = await interrupted_replica(etcd)
    etcd.snapshot = SnapshotPointer(last_included_index=20, chunks=CHUNKS)
    await asyncio.wait_for(replica.look(), CHUNKS / 2)
    assert sorted(etcd.sent) == list(range(CHUNKS))
    assert replica.last_applied == 20
