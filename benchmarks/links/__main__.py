"""Moves large amounts of data over slow links with 50 ms each way, on real gRPC, and checks the limits.

python -m benchmarks.links [TRANSFER ...] [--rates MBIT_PER_S ...] [--commit COMMIT]

A transfer may take twice its ideal time plus 2 s, and send 1.5 times its payload. It must cause no election. One that
is far beyond its limit is given up. The transfers on etcd need that program.

The exit status is 1 if a limit is missed. Run the benchmark on an otherwise idle machine.
"""

import argparse
import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from typing import Any, Final

from benchmarks.against import code_of
from benchmarks.links import between_nodes, etcd, from_afar
from benchmarks.links.transfer import SENT_PER_PAYLOAD_BYTE_MAX, Transfer, ideal_s, limit_s
from tests.support.environment import isolate
from utils.observe.logging import configure_logging

_ON_RAFT: Final = {transfer.__name__: transfer for transfer in (*between_nodes.TRANSFERS, *from_afar.TRANSFERS)}
_ON_ETCD: Final = {f"etcd_{transfer.__name__}": transfer for transfer in etcd.TRANSFERS}
_TRANSFERS: Final = {**_ON_RAFT, **_ON_ETCD}
_RATES: Final = (2.0, 10.0, 100.0)
_ROW: Final = "{:<36}{:>7}{:>9}{:>7}{:>7}{:>14}{:>11}  {}"


def _missed_limits(transfer: Transfer, mbit_per_s: float) -> list[str]:
    is_met = {
        "time": transfer.seconds is not None and transfer.seconds <= limit_s(transfer.payload_bytes, mbit_per_s),
        "bytes": transfer.sent_bytes <= SENT_PER_PAYLOAD_BYTE_MAX * transfer.payload_bytes,
        "elections": not transfer.elections,
    }
    return [limit for limit in is_met if not is_met[limit]]


def _row(transfer: Transfer, mbit_per_s: float) -> str:
    return _ROW.format(
        transfer.name,
        f"{mbit_per_s:g}",
        "never" if transfer.seconds is None else f"{transfer.seconds:.1f}",
        f"{ideal_s(transfer.payload_bytes, mbit_per_s):.1f}",
        f"{limit_s(transfer.payload_bytes, mbit_per_s):.1f}",
        f"{transfer.sent_bytes / transfer.payload_bytes:.2f}",
        transfer.elections,
        ", ".join(_missed_limits(transfer, mbit_per_s)),
    )


def _ignore_closed_loops(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Each client has its own event loop, and gRPC passes a closed one's last events to any other."""
    if str(context.get("exception")) != "Event loop is closed":
        loop.default_exception_handler(context)


async def _measure(names: Sequence[str], rates: Sequence[float]) -> int:
    """Returns the exit status."""
    asyncio.get_running_loop().set_exception_handler(_ignore_closed_loops)
    print(_ROW.format("transfer", "Mbit/s", "seconds", "ideal", "limit", "sent/payload", "elections", "missed"))
    misses = 0
    for name in names:
        for mbit_per_s in rates:
            transfer = await _TRANSFERS[name](mbit_per_s)
            print(_row(transfer, mbit_per_s).rstrip(), flush=True)
            misses += bool(_missed_limits(transfer, mbit_per_s))
    print(f"\n{misses} of {len(names) * len(rates)} transfers missed a limit.")
    return 1 if misses else 0


def _measure_commit(commit: str, names: Sequence[str], rates: Sequence[float]) -> int:
    """Runs the commit's own benchmark, and returns the exit status."""
    with code_of(commit) as code:
        command = [sys.executable, "-m", "benchmarks.links", *names, "--rates", *map(str, rates)]
        return subprocess.run(command, cwd=code, check=False).returncode


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.links", description=__doc__.splitlines()[0])
    parser.add_argument("names", nargs="*", metavar="TRANSFER", help=f"by default, all of {', '.join(_TRANSFERS)}")
    parser.add_argument("--rates", nargs="+", type=float, default=_RATES, metavar="MBIT_PER_S")
    parser.add_argument("--commit", help="measure this commit, from release 1.5 on, instead of the checkout")
    arguments = parser.parse_args()
    names = arguments.names or list(_TRANSFERS)
    if unknown := [name for name in names if name not in _TRANSFERS]:
        parser.error(f"{unknown[0]} is not one of {', '.join(_TRANSFERS)}")
    if not shutil.which("etcd") and not _ON_ETCD.keys().isdisjoint(names):
        parser.error(f"etcd is not installed: install it, or choose from {', '.join(_ON_RAFT)}")
    if min(arguments.rates) <= 0:
        parser.error("a rate must be above 0")
    if arguments.commit:
        return _measure_commit(arguments.commit, names, arguments.rates)
    return asyncio.run(_measure(names, arguments.rates))


if __name__ == "__main__":
    isolate()
    # The nodes on etcd run in this process, and would log between the rows.
    os.environ.setdefault("LOG_LEVEL", "warning")
    configure_logging("benchmark", "links")
    sys.exit(main())
