"""Measures what an order costs, and compares that with durable workflow engines and with a plain shop.

python -m benchmarks.checkout [--seconds N] [--cluster-nodes N ...] [--runs N] [--rivals NAME ...]

First runs 1, 8 and 32 clients against a plain shop (benchmarks/plain_shop.py), then against bookstores with clusters of
1, 3 and 5 nodes. Each client waits for its order's final status. Prints throughput and latency, and the RPCs, log
entries, fsyncs and CPU time per order. Then runs a rush (benchmarks/rush.py), and compares the default bookstore with
its rivals (benchmarks/comparison.py). The last line is a JSON object. Run the benchmark on an otherwise idle machine.
"""

import argparse
import json
import time
from collections.abc import Callable
from typing import Any

import httpx2
import psutil

from benchmarks import comparison, rush
from benchmarks.costs import costs_of, cpu_total_ms, settle, usage
from benchmarks.drive import FINAL_STATUSES, REQUEST_TIMEOUT_S, LoadPhase, drive, running_bookstore
from benchmarks.processes import cpu_ms
from benchmarks.shops import running_plain_shop
from benchmarks.steps import step_times_ms
from bookstore.testing.shop_client import CLUSTERS
from tests.support.environment import isolate
from utils.cluster.topology import ORCHESTRATOR

CLUSTER_SIZES = (1, 3, 5)
CLIENTS = (1, 8, 32)
WARM_UP_S = 2.0
# The cluster size to compare with the plain shop.
COMPARED = "3"


def order(
    port: int, seconds: float, spent_ms: Callable[[], float]
) -> tuple[list[LoadPhase], dict[str, dict[str, float]]]:
    """Runs one load phase per client count. Returns the phases, and their summaries keyed by client count.

    `spent_ms` returns the shop's cumulative CPU time.
    """
    phases, summaries = [], {}
    print(
        f"{'clients':>8} {'orders/s':>9} {'p50 ms':>8} {'p95 ms':>8} {'p99 ms':>8} {'CPU ms/order':>13} {'errors':>7}"
    )
    for clients in CLIENTS:
        used_ms = spent_ms()
        phase = drive(port, clients, seconds)
        summary = phase.summary()
        summary["cpu_ms"] = round((spent_ms() - used_ms) / max(1, len(phase.latencies_ms)), 2)
        times = f"{summary['p50_ms']:>8} {summary['p95_ms']:>8} {summary['p99_ms']:>8}"
        print(
            f"{clients:>8} {summary['orders_per_s']:>9} {times} {summary['cpu_ms']:>13} {summary['errors']:>7}",
            flush=True,
        )
        phases.append(phase)
        summaries[str(clients)] = summary
    return phases, summaries


def lost(address: str, order_ids: list[str], timeout_s: float = 30.0) -> int:
    """Returns how many of these orders have still not completed after `timeout_s`."""
    deadline = time.monotonic() + timeout_s
    with httpx2.Client(base_url=f"http://{address}", timeout=REQUEST_TIMEOUT_S, trust_env=False) as client:
        while order_ids and time.monotonic() < deadline:
            responses = {order_id: client.get(f"/v2/orders/{order_id}").json() for order_id in order_ids}
            order_ids = [order_id for order_id, body in responses.items() if body.get("status") not in FINAL_STATUSES]
    return len(order_ids)


def measure(cluster_nodes: int, seconds: float) -> dict[str, Any]:
    """Measures a bookstore with `cluster_nodes` nodes in each cluster."""
    with running_bookstore(CLUSTER_NODES=str(cluster_nodes)) as system:
        port = system.state.process(ORCHESTRATOR).port
        drive(port, 8, WARM_UP_S)
        settle(system)
        before = usage(system)
        phases, clients = order(port, seconds, lambda: cpu_total_ms(system))
        costs = costs_of(usage(system) - before, sum(len(phase.latencies_ms) for phase in phases))
        steps = step_times_ms(system.data_directory / "logs", phases[0].began_at, phases[1].began_at)
        print(f"{'calls/order':>14}  method")
        for method, count in costs["rpcs_per_order_by_method"].items():
            print(f"{count:>14}  {method}")
        unfinished = [order_id for phase in phases for order_id in phase.errors if order_id]
        return {"clients": clients, "steps_ms": steps, **costs, "lost": lost(system.address(ORCHESTRATOR), unfinished)}


def measure_plain_shop(seconds: float) -> dict[str, Any]:
    with running_plain_shop() as shop:
        drive(shop.port, 8, WARM_UP_S)
        return {"clients": order(shop.port, seconds, lambda: sum(map(cpu_ms, shop.services)))[1]}


def print_sizes(results: dict[str, dict[str, Any]]) -> None:
    """Prints the costs of one order, with a column for each cluster size in `results`."""
    most = str(CLIENTS[-1])

    def row(name: str, value: Callable[[dict[str, Any]], float]) -> None:
        print(f"{name:<34}" + "".join(f"{value(result):>10}" for result in results.values()))

    print(f"{'nodes in each cluster':<34}" + "".join(f"{size:>10}" for size in results))
    row(f"orders/s, {most} clients", lambda result: result["clients"][most]["orders_per_s"])
    row("latency in ms, 1 client, p50", lambda result: result["clients"]["1"]["p50_ms"])
    for step in next(iter(results.values()))["steps_ms"]:
        row(f"  {step}", lambda result, step=step: result["steps_ms"].get(step, 0.0))  # type: ignore[misc]
    row("calls", lambda result: result["rpcs_per_order"])
    row("  in verification", lambda result: result["verification_rpcs_per_order"])
    row("messages that carried them", lambda result: result["messages_per_order"])
    for cluster in CLUSTERS:
        row(f"log entries, {cluster}", lambda result, name=cluster: result["raft_entries_per_order"][name])  # type: ignore[misc]
    row("syncs", lambda result: result["syncs_per_order"])
    row("CPU ms", lambda result: result["cpu_ms_per_order"])
    for service in next(iter(results.values()))["cpu_ms_per_order_by_service"]:
        row(f"  {service}", lambda result, name=service: result["cpu_ms_per_order_by_service"].get(name, 0.0))  # type: ignore[misc]


def ratios(ours: dict[str, Any], plain: dict[str, Any]) -> dict[str, float]:
    """Returns the factors by which the plain shop beats the bookstore in throughput, latency and CPU time."""
    ours, plain, most = ours["clients"], plain["clients"], str(CLIENTS[-1])
    return {
        "orders_per_s": round(plain[most]["orders_per_s"] / ours[most]["orders_per_s"], 1),
        "p50_ms": round(ours["1"]["p50_ms"] / plain["1"]["p50_ms"], 1),
        "cpu_ms": round(ours[most]["cpu_ms"] / plain[most]["cpu_ms"], 1),
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.checkout", description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=3.5, help="the duration of each load phase")
    parser.add_argument(
        "--cluster-nodes", type=int, nargs="+", default=CLUSTER_SIZES, metavar="N",
        help="the cluster sizes to measure",
    )  # fmt: skip
    parser.add_argument("--runs", type=int, default=5, help="how often each side of the comparison is measured")
    parser.add_argument(
        "--rivals", nargs="*", choices=comparison.RIVALS, default=comparison.RIVALS,
        help="the shops to compare with; those that are not installed are skipped",
    )  # fmt: skip
    arguments = parser.parse_args()
    print(f"{psutil.cpu_count()} cores; the plain shop", flush=True)
    plain = measure_plain_shop(arguments.seconds)
    results = {}
    for size in arguments.cluster_nodes:
        print(f"{psutil.cpu_count()} cores; clusters of {size}", flush=True)
        results[str(size)] = measure(size, arguments.seconds)
    print_sizes(results)
    compared = ratios(results.get(COMPARED, next(iter(results.values()))), plain)
    print(
        f"The plain shop has {compared['orders_per_s']} times the throughput with {CLIENTS[-1]} clients. The bookstore"
        f" has {compared['p50_ms']} times the latency with one client, and {compared['cpu_ms']} times the CPU cost."
    )
    rushed = rush.measure(arguments.seconds)
    sides = comparison.compare(arguments.rivals, max(1, arguments.runs), arguments.seconds)
    print(
        json.dumps({"cluster_nodes": results, "plain": plain, "ratios": compared, "rush": rushed, "comparison": sides})
    )


if __name__ == "__main__":
    isolate()
    main()
