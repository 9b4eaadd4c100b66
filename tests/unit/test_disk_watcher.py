"""When the disk watcher looks for its file, in simulated time."""

import asyncio
from unittest import mock

import pytest

from tests.faults.simulation.loop import SimulatedLoop
from utils.storage.disk_watcher import DiskWatcher


def test_an_idle_process_checks_rarely_and_a_check_follows_each_write_within_a_second(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(asyncio, "to_thread", mock.AsyncMock(side_effect=lambda check: check()))
    loop, disk = SimulatedLoop(), DiskWatcher(lambda: 0.0, hung_after_s=5)
    checked_at: list[float] = []

    def check_exists() -> None:
        checked_at.append(loop.time())
        if loop.time() > 30:
            raise FileNotFoundError

    watching = loop.create_task(disk.until_file_is_lost(check_exists))
    for at_us in (25_000_000, 25_100_000, 25_200_000):
        loop.schedule(at_us, disk.write_completed)
    loop.run_until(60_000_000)
    assert checked_at == [9, 19, 25, 26, 36]
    assert isinstance(watching.result(), FileNotFoundError)
