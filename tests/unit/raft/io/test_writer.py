"""Messages are sent only after their Ready is durable. Readies that arrive during an fsync share the next fsync."""

import asyncio
import errno
from collections.abc import Sequence
from pathlib import Path
from unittest import mock

import pytest

from tests.unit.raft.io.disks import HeldStorage, break_call, entry, storage_in
from tests.unit.raft.io.memory import MemoryStorage
from utils.raft.core.messages import LogBase, PreVoteResponse, RaftMessage, RaftSnapshot
from utils.raft.core.ready import Compaction, HardState, Ready
from utils.raft.io.writer import LogWriter
from utils.runtime.retries import Backoff

_MESSAGE = RaftMessage("node_1", "node_2", PreVoteResponse(1, granted=True))


def _ready(index: int, hard_state: HardState | None = None) -> Ready:
    return Ready(hard_state=hard_state, entries=(entry(index),), messages=(_MESSAGE,))


class Written(asyncio.Queue[Ready]):
    def put_all(self, group: Sequence[Ready]) -> None:
        for ready in group:
            self.put_nowait(ready)


async def test_readies_that_arrive_during_a_write_share_the_next_one(held: HeldStorage) -> None:
    written = Written()
    writer = LogWriter(held, written.put_all, lambda _: None)
    writer.start()
    readies = [_ready(1, HardState(1)), _ready(2), _ready(3, HardState(2)), _ready(4, HardState(3)), _ready(5)]
    # A Ready that has messages but nothing to write must still wait until earlier writes are durable.
    readies.append(Ready(messages=(_MESSAGE,)))
    writer.put(readies[0])
    await asyncio.to_thread(held.begun.acquire)
    for ready in readies[1:]:
        writer.put(ready)
    assert written.empty()
    idle = [writer.is_idle]
    held.let.release()
    assert await written.get() is readies[0]
    await asyncio.to_thread(held.begun.acquire)
    assert written.empty()
    held.let.release()
    assert [await written.get() for _ in readies[1:]] == readies[1:]
    assert held.writes == [(HardState(1), [1]), (HardState(3), [2, 3, 4, 5])]
    assert [*idle, writer.is_idle] == [False, True]
    # Stopping waits for the write in progress, and starts no new write.
    writer.put(_ready(6))
    await asyncio.to_thread(held.begun.acquire)
    writer.put(_ready(7))
    stopping = asyncio.create_task(writer.stop())
    held.let.release()
    await stopping
    assert held.writes[2:] == [(None, [6])]


async def test_a_compaction_is_written_in_order_and_after_its_snapshot() -> None:
    storage = mock.Mock(spec=MemoryStorage)
    written = Written()
    writer = LogWriter(storage, written.put_all, lambda _: None)
    snapshot, base = RaftSnapshot(9, 1), LogBase(9, 1)
    readies = [
        _ready(1, HardState(1)),
        Ready(snapshot=snapshot, compaction=Compaction(base), hard_state=HardState(2)),
        Ready(compaction=Compaction(base, (entry(10),)), entries=(entry(11),)),
        _ready(12, HardState(3)),
    ]
    for ready in readies:
        writer.put(ready)
    writer.start()
    assert [await written.get() for _ in readies] == readies
    assert storage.mock_calls == [
        mock.call.append(HardState(1), [entry(1)]),
        mock.call.save_snapshot(snapshot),
        mock.call.begin_log(base, HardState(2), ()),
        mock.call.begin_log(base, HardState(3), (entry(10), entry(11), entry(12))),
    ]
    await writer.stop()


async def test_a_full_disk_is_reported_and_the_write_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.raft.io.writer._WHILE_FULL", Backoff(longest_s=0.001))
    storage = MemoryStorage()
    storage.is_full = True
    full_reports: asyncio.Queue[bool] = asyncio.Queue()
    written = Written()
    writer = LogWriter(storage, written.put_all, full_reports.put_nowait)
    writer.start()
    writer.put(_ready(1, HardState(1)))
    assert await full_reports.get() is True
    assert written.empty()
    storage.is_full = False
    assert await full_reports.get() is False
    assert await written.get() == _ready(1, HardState(1))
    assert storage.hard_state == HardState(1)
    assert full_reports.empty()
    await writer.stop()


@pytest.mark.parametrize(
    ("call", "number"), [("fdatasync", errno.EIO), ("fdatasync", errno.ENOSPC), ("pwrite", errno.EIO)]
)
async def test_a_failed_write_or_sync_ends_the_process_before_anything_is_acknowledged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, exits: "asyncio.Queue[tuple[int, str]]", call: str, number: int
) -> None:
    """ENOSPC from fsync is fatal, too, because earlier writes may have been lost."""
    storage = storage_in(tmp_path)
    storage.open()
    written: list[Sequence[Ready]] = []
    writer = LogWriter(storage, written.append, lambda _: None)
    break_call(monkeypatch, call, number)
    writer.start()
    writer.put(_ready(1, HardState(1)))
    assert await exits.get() == (74, "the log cannot be written")
    await writer.stop()
    assert written == []
