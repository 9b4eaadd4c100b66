import subprocess
import sys
from pathlib import Path

import pytest

LOG_AND_CONTINUE = """
from utils.observe.logging import configure_logging, get_logger
configure_logging("a service", "a node")
for _ in range(1_000):
    get_logger().error("the disk is full")
print("went on")
"""


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this platform has no /dev/full")
def test_a_process_keeps_running_when_its_log_disk_is_full() -> None:
    with Path("/dev/full").open("w") as full:
        process = subprocess.run(
            [sys.executable, "-c", LOG_AND_CONTINUE], stdout=subprocess.PIPE, stderr=full, text=True, check=False
        )
    assert process.stdout == "went on\n"
