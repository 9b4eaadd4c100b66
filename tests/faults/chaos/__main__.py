"""Injects faults into a private bookstore while clients order, then checks every guarantee against the clients' log.

The last line of output is a JSON object. The exit status is 1 if a guarantee was violated or the run is inconclusive.
"""

import argparse
import math
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from tests.support import packet_loss
from tests.support.chaos.containers import Containers
from tests.support.chaos.live import run as live
from tests.support.chaos.machines import Machines
from tests.support.chaos.processes import Processes
from tests.support.chaos.run import GAP_S_MAX, Plan, new_seed, run
from tests.support.chaos.schedule import DEPENDENCIES, PROVIDERS
from tests.support.compose import Compose
from tests.support.environment import isolate
from tests.support.shop import FIXED_PAYMENT_OUTCOMES

OUTAGE_S = 300.0


def parse(options: Sequence[str] | None = None) -> tuple[Plan, argparse.Namespace]:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.chaos", description=__doc__)
    parser.add_argument("--seconds", type=float, help="how long to inject faults (default: 600)")
    parser.add_argument("--cycles", type=int, help="inject this many faults, however long they take")
    parser.add_argument("--seed", type=int, help="replays the schedule of an earlier run")
    where = parser.add_mutually_exclusive_group()
    where.add_argument("--containers", action="store_true", help="test the containers of the compose file")
    where.add_argument(
        "--live",
        action="store_true",
        help=f"test a live shop whose payment provider and mail server fail, too (default: {live.CYCLES} faults)",
    )
    only = parser.add_mutually_exclusive_group()
    only.add_argument("--disks", action="store_true", help="inject only emptied, truncated and corrupt disks")
    only.add_argument(
        "--outages",
        nargs="*",
        choices=(*DEPENDENCIES, *PROVIDERS),
        metavar="NAME",
        help="inject only a long outage of each dependency, or of the named ones: %(choices)s",
    )
    parser.add_argument("--outage-s", type=float, help=f"how long each of them lasts (default: {OUTAGE_S:.0f})")
    parser.add_argument("--keep", action="store_true", help="keep logs and history of a run without violations too")
    arguments = parser.parse_args(options)
    seed = new_seed() if arguments.seed is None else arguments.seed
    plan = Plan(seed, arguments.seconds or 600.0, arguments.cycles, gap_s_max=GAP_S_MAX, disks=arguments.disks)
    if arguments.outages is not None:
        possible = (*DEPENDENCIES, *(PROVIDERS if arguments.live else ()))
        names = tuple(arguments.outages) or possible
        if arguments.containers:
            parser.error("--outages needs local processes on Linux")
        if reason := packet_loss.why_no_packet_loss():
            parser.error(f"--outages is unavailable: {reason}")
        if not set(names) <= set(possible):
            parser.error(f"an outage of {' or '.join(PROVIDERS)} needs --live")
        cycles = arguments.cycles or len(names)
        plan = replace(plan, cycles=cycles, outages=names, outage_s=arguments.outage_s or OUTAGE_S)
    elif arguments.outage_s:
        parser.error("--outage-s needs --outages")
    if arguments.containers:
        # When running in containers, do not limit the gaps between completed orders. Docker takes seconds to disconnect
        # or start a container, and stalls the other containers meanwhile.
        plan = replace(plan, where="--containers", gap_s_max=math.inf)
    if arguments.live:
        cycles = plan.cycles or (None if arguments.seconds else live.CYCLES)
        # Customers also wait for payment pages, so a time without a completed order need not be a stall.
        plan = replace(plan, cycles=cycles, where="--live", gap_s_max=math.inf)
    return plan, arguments


def main() -> int:
    plan, arguments = parse()
    directory = Path(tempfile.mkdtemp(prefix="bookstore-chaos-"))
    say = partial(print, flush=True)
    if arguments.live:
        verdict = live.run(plan, directory, say)
    else:
        with _machines(directory, in_containers=arguments.containers) as machines:
            verdict = run(plan, machines, directory, say)
    if verdict.passed and not arguments.keep:
        shutil.rmtree(directory)
        shutil.rmtree(f"{directory}-backups", ignore_errors=True)
    else:
        print(f"logs, history and evidence are in {directory}")
    print(verdict.summary())
    return 0 if verdict.passed else 1


@contextmanager
def _machines(directory: Path, *, in_containers: bool) -> Iterator[Machines]:
    if in_containers:
        with Compose("--profile", "chaos") as compose:
            yield Containers(compose)
    else:
        with Processes(directory, FIXED_PAYMENT_OUTCOMES) as processes:
            yield processes


if __name__ == "__main__":
    isolate()
    sys.exit(main())
