"""The disk watcher's thread, which looks for the file."""

import asyncio
import queue
import threading

import pytest

from utils.runtime.tasks import background
from utils.storage.disk_watcher import DiskWatcher


async def test_the_checks_need_no_event_loop_and_end_with_their_task(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.storage.disk_watcher.CHECK_PAUSE_S", 0.001)
    checks: queue.Queue[threading.Thread] = queue.Queue()
    disk = DiskWatcher(lambda: 0.0, hung_after_s=5)
    async with background(disk.until_file_is_lost(lambda: checks.put(threading.current_thread()))):
        await asyncio.sleep(0)
        # These calls block the loop.
        (thread,) = {checks.get(timeout=20) for _ in range(3)}
    thread.join(timeout=20)
    assert not thread.is_alive()
