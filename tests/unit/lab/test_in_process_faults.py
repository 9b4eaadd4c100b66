"""A slow disk in a process of its own, because it changes what all code there calls.

tests/chaos/test_crash_points.py kills real processes at each point.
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


def test_only_a_process_that_was_started_for_it_has_a_slow_disk(tmp_path: Path) -> None:
    faults = tmp_path / "faults"
    arm(faults, SLOW_DISK)
    write(tmp_path)
    assert not has_sprung(faults)
    write(tmp_path, INNER_FAULTS=str(faults))
    assert has_sprung(faults)
