"""Tests of OsFiles. tests/faults/simulation/test_power_cuts.py tests the order of writes and syncs."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.support.platforms import needs_linux
from utils.raft.io.files import OsFiles
from utils.runtime import portability

_SIZE = 64 * 1024


def test_creating_a_directory_syncs_its_parent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[int] = []
    monkeypatch.setattr(portability, "sync", lambda descriptor: synced.append(os.fstat(descriptor).st_ino))
    OsFiles().make_directory(tmp_path / "node_1" / "raft")
    assert synced[-2:] == [tmp_path.stat().st_ino, (tmp_path / "node_1").stat().st_ino]


@needs_linux("posix_fadvise")
def test_reads_bypass_the_page_cache(tmp_path: Path) -> None:
    """After a failed fsync the page cache may hold data that is not on disk, so `read` drops the cache first."""
    path = tmp_path / "file"
    path.write_bytes(bytes(_SIZE))
    kind = subprocess.run(["stat", "-f", "-c", "%T", str(path)], capture_output=True, text=True, check=True).stdout
    if kind.strip() == "tmpfs":
        pytest.skip("these files are in memory, and there is no disk to read")
    for _ in range(2):
        before = _bytes_fetched()
        assert OsFiles().read(path) == bytes(_SIZE)
        assert _bytes_fetched() - before >= _SIZE


def _bytes_fetched() -> int:
    """Returns the number of bytes that this process has read from disk (proc(5), /proc/self/io)."""
    lines = Path("/proc/self/io").read_text().splitlines()
    return next(int(line.partition(":")[2]) for line in lines if line.startswith("read_bytes"))
