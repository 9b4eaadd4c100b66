"""Background load: runs a bookstore and places orders until standard input closes, then prints the orders/s."""

import asyncio
import contextlib
import select
import sys
from collections.abc import AsyncIterator

from benchmarks.drive import drive, running_bookstore
from utils.cluster.topology import ORCHESTRATOR

_CLIENTS = 8
_ROUND_S = 1.0


@contextlib.asynccontextmanager
async def busy_machine() -> AsyncIterator[None]:
    """Runs the background load for the duration of the `async with` block."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "benchmarks.raft.busy"), stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    try:
        if not await process.stdout.readline():
            raise RuntimeError("the bookstore did not start")
        yield
    finally:
        orders, _ = await process.communicate(b"")
    print(f"  beside {orders.decode().strip()}", flush=True)


def main() -> None:
    orders, seconds = 0, 0.0
    with running_bookstore() as system:
        port = system.state.process(ORCHESTRATOR).port
        # Place orders until standard input is closed, which `select` reports as readable.
        while not select.select([sys.stdin], [], [], 0)[0]:
            phase = drive(port, _CLIENTS, _ROUND_S)
            if phase.latencies_ms and not orders:
                print("orders flow", flush=True)
            orders += len(phase.latencies_ms)
            seconds += phase.seconds
    print(f"{orders / seconds:.0f} orders/s")


if __name__ == "__main__":
    main()
