"""Compares utils.raft with pysyncobj and, where it is installed, etcd: three processes each, 100-byte commands.

python -m benchmarks.raft [--seconds N] [--failovers N] [--entries N] [--rivals pysyncobj,etcd]

The benchmark prints commits/s, latencies and CPU time with 1, 16, 64 and 1,024 commands in flight. Ratios compare only
loads of the same kind: calls inside the leader's process for pysyncobj, and unary RPCs for etcd. With --failovers the
benchmark also measures:

- the time without a leader after kill -9, on a quiet machine and beside a busy bookstore
- the time without a leader after SIGSTOP, which closes no connection
- the time from a restart of all processes to the first commit

The last line is one JSON object. Nothing else should run on the machine.
"""

import argparse
import json
import shutil
import tempfile
import time
from pathlib import Path
from typing import Any

import psutil
import uvloop

from benchmarks.raft.cluster import OurCluster, PySyncObjCluster
from benchmarks.raft.etcd import EtcdCluster
from benchmarks.raft.phases import Runner
from benchmarks.raft.rates import Cluster, compare
from tests.support.environment import isolate

_RIVALS: dict[str, type[Cluster]] = {"pysyncobj": PySyncObjCluster, "etcd": EtcdCluster}


async def measure(rivals: list[str], seconds: float, runner: Runner) -> dict[str, Any]:
    systems: list[type[Cluster]] = [OurCluster, *(_RIVALS[rival] for rival in rivals)]
    with tempfile.TemporaryDirectory(prefix="bookstore-raft-") as directory:
        results = await compare(systems, Path(directory), seconds)
        if runner.failovers:
            for system in systems:
                results[system.name] |= await runner.measure(system, Path(directory) / system.name)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.raft", description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=10.0, help="how long each system has each load")
    parser.add_argument("--failovers", type=int, default=0, help="how often the leader is killed")
    parser.add_argument("--entries", type=int, default=100_000, help="how many a restart begins with")
    parser.add_argument("--rivals", default=",".join(_RIVALS), help="those to compare with, comma-separated, or none")
    arguments = parser.parse_args()
    rivals = [rival for rival in arguments.rivals.split(",") if rival not in ("", "none")]
    if unknown := set(rivals) - set(_RIVALS):
        parser.error(f"no such rivals: {', '.join(sorted(unknown))}")
    if "etcd" in rivals and not shutil.which("etcd"):
        print("etcd: skipped, as it is not installed (Debian: etcd-server)", flush=True)
        rivals.remove("etcd")
    print(f"{psutil.cpu_count()} cores, three processes each, one disk for all", flush=True)
    began = time.monotonic()
    results = uvloop.run(measure(rivals, arguments.seconds, Runner(arguments.failovers, arguments.entries)))
    print(f"it took {(time.monotonic() - began) / 60:.1f} minutes")
    print(json.dumps(results))


if __name__ == "__main__":
    isolate()
    main()
