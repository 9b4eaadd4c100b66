"""Fills a queue node to its limits, and prints its peak memory and its event loop's longest pause in each situation.

python -m benchmarks.memory [--items N]

The queue's variables, such as QUEUE_MEMORY_MIB, change the limits. The benchmark needs an otherwise idle Linux machine.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmarks.processes import running_postgres
from bookstore.launcher.system import free_ports
from tests.support.environment import isolate
from utils.cluster.topology import HOST


def play(scenario: str, data: Path, port: int, items: int, **settings: str) -> None:
    """Runs a scenario of node.py in a new process. The node is named after its directory."""
    environment = os.environ | settings
    environment |= {
        "NODE_ID": data.name,
        "BIND_HOST": HOST,
        "PORT": str(port),
        "RAFT_PEERS": f"{data.name}={HOST}:{port}",
        "DATA_DIR": str(data),
    }
    command = [sys.executable, "-m", "benchmarks.memory.node", scenario, str(items)]
    finished = subprocess.run(command, env=environment, stderr=subprocess.PIPE, text=True, check=False)
    if finished.returncode:
        sys.exit(f"{scenario} has failed:\n{finished.stderr[-5_000:]}")


def measure(root: Path, items: int) -> None:
    ports = free_ports(("leader", "follower"))
    print(f"{'':<28} {'orders':>8} {'peak MiB':>9} {'CPU s':>6} {'pause ms':>9} {'pause CPU ms':>13}", flush=True)
    play("fill", root / "leader", ports["leader"], items)
    play("restart", root / "leader", ports["leader"], items)
    # The follower joins a copy, because the leader could not continue without it afterwards.
    copy = shutil.copytree(root / "leader", root / "copy" / "leader")
    with ThreadPoolExecutor() as threads:
        sending = threads.submit(play, "send", copy, ports["leader"], items)
        play("install", root / "follower", ports["follower"], items, RAFT_JOIN=f"{HOST}:{ports['leader']}")
        sending.result()
    with running_postgres(root) as (url, _):
        play("catch_up", root / "leader", ports["leader"], items, DATABASE_URL=url)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.memory", description=__doc__.splitlines()[0])
    parser.add_argument("--items", type=int, default=1, help="the number of different books in each order")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory:
        measure(Path(directory), arguments.items)


if __name__ == "__main__":
    isolate()
    main()
