"""The simulator replays a seed exactly."""

import os
import subprocess
import sys

from tests.faults.system.campaign import Job


def test_the_printed_command_replays_a_seed_to_the_microsecond() -> None:
    job = Job(seed=4)
    report = job.run()
    # Strings have other hashes in the other process, so sets of them iterate in another order.
    environment = os.environ | {"PYTHONHASHSEED": "1"}
    command = [sys.executable, *job.command.split()[1:]]
    replay = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert f"with trace {report.trace}:" in replay.stdout
    assert "FAULT" in replay.stdout
