"""Finds the process that limits a bookstore's throughput, and measures the effect of more orchestrators.

python -m benchmarks.growth [--seconds N] [--clients N ...] [--cells N ...]

A cell is an orchestrator with its own three verification services. Clients are spread evenly over the cells. For each
number of cells and clients, the benchmark prints orders/s and the CPU use of the busiest processes, in cores. The
figure in parentheses is the throughput at which the process would saturate one core, which is the most that a Python
process can use. The last line is a JSON object. Run the benchmark on an otherwise idle machine.
"""

import argparse
import json
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import Any

import httpx2
import psutil

from benchmarks.checkout import WARM_UP_S
from benchmarks.costs import settle
from benchmarks.drive import drive, running_bookstore
from benchmarks.processes import cpu_ms, running, wait_until
from bookstore.launcher import postgres
from bookstore.launcher.system import POSTGRES, free_ports, processes
from bookstore.testing.running import RunningSystem
from tests.support.environment import isolate
from utils.cluster.topology import HOST, ORCHESTRATOR, VERIFICATION_SERVICES

CLIENTS = (8, 32, 128)
CELLS = (1, 2)
# All clients share one IP address here, so they would exceed the default per-address limit.
LIMITS = {"HTTP_THREADS_PER_ADDRESS": "512", "HTTP_THREADS": "512"}
SHOWN = 6
# The utilisation at which a core, or the whole machine, counts as saturated.
SATURATED = 0.9


@contextmanager
def running_cells(system: RunningSystem, count: int) -> Iterator[tuple[list[int], dict[str, int]]]:
    """Scales the bookstore to `count` cells. Yields the orchestrators' ports and each process's pid."""
    ports = {process.name: process.port for process in system.state.processes}
    pids = {process.name: process.pid for process in system.state.processes if process.pid is not None}
    url = postgres.database_url(system.data_directory, ports[POSTGRES])
    orchestrators = [ports[ORCHESTRATOR]]
    with ExitStack() as stack:
        for number in range(2, count + 1):
            own = free_ports((ORCHESTRATOR, *VERIFICATION_SERVICES))
            cell = []
            for spec in processes(system.data_directory, {**ports, **own}, url, {ORCHESTRATOR: LIMITS}):
                if spec.name in own:
                    log = system.data_directory / "logs" / f"{spec.name}-cell{number}.log"
                    cell.append(stack.enter_context(running(spec.command, spec.environment, log)))
                    pids[f"{spec.name} {number}"] = cell[-1].pid
            wait_until(lambda port=own[ORCHESTRATOR]: _is_ready(port), cell)  # type: ignore[misc]
            orchestrators.append(own[ORCHESTRATOR])
        yield orchestrators, pids


def _is_ready(port: int) -> bool:
    try:
        return httpx2.get(f"http://{HOST}:{port}/readyz", timeout=5, trust_env=False).is_success
    except httpx2.HTTPError:
        return False


def measure(ports: Sequence[int], pids: Mapping[str, int], clients: int, seconds: float) -> dict[str, Any]:
    """Returns the throughput and each process's CPU use, in cores."""
    shares = [clients // len(ports) + (index < clients % len(ports)) for index in range(len(ports))]
    before = {name: cpu_ms(pid) for name, pid in pids.items()}
    began, idle_before_s = time.monotonic(), psutil.cpu_times().idle
    with ThreadPoolExecutor(len(ports)) as threads:
        phases = list(threads.map(drive, ports, shares, [seconds] * len(ports)))
    elapsed_s = time.monotonic() - began
    cores = psutil.cpu_count() or 1
    taken = cores - (psutil.cpu_times().idle - idle_before_s) / elapsed_s
    orders_per_s = sum(len(phase.latencies_ms) for phase in phases) / elapsed_s
    busy = {name: (cpu_ms(pid) - before[name]) / 1_000 / elapsed_s for name, pid in pids.items()}
    busy = dict(sorted(busy.items(), key=lambda item: -item[1]))
    busiest = next(iter(busy))
    saturated = "none: too few clients, or waiting for I/O"
    if busy[busiest] >= SATURATED:
        saturated = busiest
    elif taken >= SATURATED * cores:
        saturated = "the machine"
    return {
        "orders_per_s": round(orders_per_s, 1),
        "errors": sum(len(phase.errors) for phase in phases),
        "cores_taken": round(taken, 2),
        "cores_by_process": {name: round(share, 2) for name, share in busy.items()},
        "full_at_orders_per_s": {name: round(orders_per_s / busy[name]) for name in list(busy)[:SHOWN] if busy[name]},
        "saturated": saturated,
    }


def _row(cells: int, clients: int, result: Mapping[str, Any]) -> str:
    shares = ", ".join(
        f"{name} {result['cores_by_process'][name]:.2f} ({full_at})"
        for name, full_at in result["full_at_orders_per_s"].items()
    )
    figures = f"{result['orders_per_s']:>9} {result['errors']:>7} {result['cores_taken']:>6}"
    return f"{cells:>5} {clients:>8} {figures}  {result['saturated']:<16} {shares}"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.growth", description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=15.0, help="the duration of each load phase")
    parser.add_argument("--clients", type=int, nargs="+", default=CLIENTS, metavar="N")
    parser.add_argument("--cells", type=int, nargs="+", default=CELLS, metavar="N")
    arguments = parser.parse_args()
    results: dict[str, dict[str, Any]] = {}
    print(f"{psutil.cpu_count()} cores, which the clients share")
    columns = f"{'cells':>5} {'clients':>8} {'orders/s':>9} {'errors':>7} {'cores':>6}  {'saturated':<16}"
    print(f"{columns} cores by process (orders/s at saturation)")
    for count in arguments.cells:
        with running_bookstore(**LIMITS) as system, running_cells(system, count) as (ports, pids):
            for port in ports:
                drive(port, 8, WARM_UP_S)
            settle(system)
            for clients in arguments.clients:
                result = measure(ports, pids, clients, arguments.seconds)
                results.setdefault(str(count), {})[str(clients)] = result
                print(_row(count, clients, result), flush=True)
    print(json.dumps({"cores": psutil.cpu_count(), "cells": results}))


if __name__ == "__main__":
    isolate()
    main()
