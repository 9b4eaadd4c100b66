"""Builds a Kubernetes cluster in Docker, upgrades a released shop, and kills each machine, while the shop sells.

The last machine returns with empty disks. Finally, the shop is backed up, deleted and restored.

It needs root, Docker, cgroup v1, 10 GB of disk and an idle host. The pods' logs are kept in build/machines/state/pods.
The last line of output is JSON. The exit status is 1 if an aim was missed.
"""

import argparse
import sys
import time

from tests.faults.machines import programs
from tests.faults.machines.cluster import KEYS, STATE
from tests.faults.machines.run import run
from tests.faults.machines.shop import build_images
from tests.support.chaos.run import new_seed
from tests.support.environment import isolate


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.machines", description=__doc__)
    parser.add_argument("--seed", type=int, default=new_seed(), help="repeats the customers' choices of an earlier run")
    parser.add_argument("--no-build", action="store_true", help="use the images of the previous run")
    parser.add_argument(
        "--upgrade-only", action="store_true", help="leave out the deaths, the idle time and the restore"
    )
    parser.add_argument("--pause", action="store_true", help="wait for Enter before the cluster is removed")
    arguments = parser.parse_args()
    began_s = time.monotonic()

    def say(line: str) -> None:
        print(f"{time.monotonic() - began_s:6.0f} s  {line}", flush=True)

    def pause() -> None:
        if arguments.pause:
            say(f"{sys.exception() or 'done'}\nKUBECONFIG={KEYS / 'kubeconfig'}; press Enter to remove the cluster")
            sys.stdin.readline()

    say(f"seed {arguments.seed}; the logs and the history go to {STATE}")
    if not arguments.no_build:
        programs.install()
        build_images()
    report = run(arguments.seed, say, pause, upgrade_only=arguments.upgrade_only)
    print(*report.lines(), sep="\n")
    return 1 if any(report.failures()) else 0


if __name__ == "__main__":
    isolate()
    sys.exit(main())
