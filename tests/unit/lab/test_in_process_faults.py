"""Tests the slow-disk fault in a subprocess, because its hooks patch classes globally.

tests/faults/chaos/test_crash_points.py tests the crash points.
"""

import os
import subprocess
import sys
from pathlib import Path

from lab.faults.in_process import SLOW_DISK, arm, has_sprung

WRITE = """
import sys
from pathlib import Path
from lab.faults import in_process
from utils.raft.io.files import OsFiles
in_process.install()
file = OsFiles().create(Path(sys.argv[1]))
file.write(b"x", 0)
file.sync_data()
"""


def write(folder: Path, **settings: str) -> None:
    environment = {**os.environ, "NODE_ID": "order_queue_1", **settings}
    subprocess.run([sys.executable, "-c", WRITE, str(folder / "written")], env=environment, check=True)


def test_only_a_process_with_fault_hooks_has_a_slow_disk(tmp_path: Path) -> None:
    faults = tmp_path / "faults"
    arm(faults, SLOW_DISK)
    write(tmp_path)
    assert not has_sprung(faults)
    write(tmp_path, INNER_FAULTS=str(faults))
    assert has_sprung(faults)
