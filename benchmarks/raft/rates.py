"""Compares how many commands each system commits per second.

Because a machine's speed drifts within minutes, the systems take turns, and are compared only within the same round.
"""

import statistics
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec
import psutil

from benchmarks.raft.cluster import LostLeadershipError, OurCluster, PySyncObjCluster
from benchmarks.raft.etcd import EtcdCluster
from benchmarks.raft.load import Figures

Cluster = OurCluster | PySyncObjCluster | EtcdCluster

IN_FLIGHT = (1, 16, 64, 1024)
# etcd receives all commands by RPC. For a fair comparison, our cluster is therefore also measured with this many unary
# RPCs in flight.
_RPCS_IN_FLIGHT = 64
_RPC_LOAD = f"{_RPCS_IN_FLIGHT} unary RPCs"
ROUNDS = 3
_WARM_UP_S = 0.5
_TRIES = 10


class Rate(Figures, frozen=True):
    # This is the total CPU time of all nodes. On a busy machine, CPU time varies less than the commit rate.
    cpu_us_per_commit: float


async def compare(systems: Sequence[type[Cluster]], directory: Path, seconds: float) -> dict[str, Any]:
    """Measures every system under every load. Returns the medians, and the first system's speedup over each rival.

    The speedup is a ratio of commits/s. Each load runs for a total of `seconds` per system, split over the rounds.
    """
    rounds: dict[str, list[dict[str, Rate]]] = {system.name: [] for system in systems}
    for number in range(1, ROUNDS + 1):
        for system in systems:
            cluster = system(directory / f"{system.name}_{number}", snapshots=True)
            rounds[system.name].append(await _measure(cluster, seconds / ROUNDS))
            print(f"{system.name}: round {number} of {ROUNDS} is over", flush=True)
    ours, *rivals = rounds
    results: dict[str, Any] = {name: _medians(rates) for name, rates in rounds.items()}
    results["ratios"] = {rival: ratios(rounds[ours], rounds[rival], rival) for rival in rivals}
    for system in systems:
        name = system.name
        print(f"{name}, proposers: {system.proposers}")
        for load, rate in results[name].items():
            ratio = results["ratios"].get(name, {}).get(load)
            print(
                f"{name}, {load} in flight: {rate['commits_per_s']:.0f} commits/s, p50 {rate['p50_ms']} ms, "
                f"p99 {rate['p99_ms']} ms, {rate['cpu_us_per_commit']:.0f} µs of CPU for a commit"
                + (f"; under the same kind of load, {ours} has {ratio:.2f} times this rate" if ratio else "")
            )
    return results


async def steady_load(
    cluster: Cluster, load: Callable[..., Awaitable[Figures]], in_flight: int, **limit: float
) -> Rate:
    """Measures a load, and restarts it if an election interrupts it."""
    for _ in range(_TRIES):
        await cluster.first_commit()
        cpu_before_s = _cpu_s()
        try:
            figures = await load(in_flight, **limit)
        except LostLeadershipError as error:
            print(f"{cluster.name}: an election interrupted the load, so it restarts ({error})", flush=True)
        else:
            cpu_us = (_cpu_s() - cpu_before_s) * 1_000_000
            return Rate(**msgspec.structs.asdict(figures), cpu_us_per_commit=round(cpu_us / figures.commits, 1))
    raise RuntimeError(f"{cluster.name} has no stable leader under load")


async def _measure(cluster: Cluster, seconds: float) -> dict[str, Rate]:
    loads = {str(in_flight): (cluster.load, in_flight) for in_flight in IN_FLIGHT}
    if isinstance(cluster, OurCluster):
        loads[_RPC_LOAD] = (cluster.unary_load, _RPCS_IN_FLIGHT)
    rates = {}
    try:
        await cluster.start()
        for name, (load, in_flight) in loads.items():
            await steady_load(cluster, load, in_flight, seconds=_WARM_UP_S)
            rates[name] = await steady_load(cluster, load, in_flight, seconds=seconds)
    finally:
        await cluster.kill()
    return rates


def _medians(rounds: Sequence[dict[str, Rate]]) -> dict[str, dict[str, float]]:
    return {
        load: {
            field: statistics.median(getattr(rates[load], field) for rates in rounds)
            for field in Rate.__struct_fields__
        }
        for load in rounds[0]
    }


def ratios(ours: Sequence[dict[str, Rate]], rival: Sequence[dict[str, Rate]], rival_name: str) -> dict[str, float]:
    """Returns, for each load, the median ratio of the two systems' commits/s.

    An RPC costs more than a commit, so RPC loads are compared only with RPC loads, and in-process loads only with
    in-process loads.
    """
    alike = {str(_RPCS_IN_FLIGHT): _RPC_LOAD} if rival_name == EtcdCluster.name else {load: load for load in rival[0]}
    return {
        load: round(
            statistics.median(
                mine[our_load].commits_per_s / its[load].commits_per_s for mine, its in zip(ours, rival, strict=True)
            ),
            2,
        )
        for load, our_load in alike.items()
    }


def _cpu_s() -> float:
    """Returns the CPU time of this process's children."""
    times = [process.cpu_times() for process in psutil.Process().children()]
    return sum(time.user + time.system for time in times)
