"""Measures how long a cluster takes to fail over and to restart."""

import asyncio
import random
import signal
import statistics
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.raft.busy import busy_machine
from benchmarks.raft.rates import Cluster, steady_load

# The benchmark waits a random time before each failover, so that the leader can die at any point between two
# heartbeats.
_REST_S = (0.5, 1.0)
_FILL_IN_FLIGHT = 256
# The benchmark also measures failover with the leader paused instead of killed. Those times vary little, so it needs
# only this fraction of the usual number of runs.
_PAUSED_FRACTION = 0.25


@dataclass
class Runner:
    """Runs the benchmark's phases against a cluster, and prints each result."""

    failovers: int
    entries: int

    async def measure(self, make: type[Cluster], directory: Path) -> dict[str, Any]:
        """Measures one system, with its data in `directory`."""
        cluster = make(directory / "loaded", snapshots=True)
        results: dict[str, Any] = {}
        try:
            await cluster.start()
            paused = max(1, round(self.failovers * _PAUSED_FRACTION))
            results["failover_s"] = await self.failover(cluster, "quiet machine", self.failovers)
            results["failover_stopped_s"] = await self.failover(cluster, "quiet machine", paused, signal.SIGSTOP)
            async with busy_machine():
                results["failover_busy_s"] = await self.failover(cluster, "busy machine", self.failovers)
        finally:
            await cluster.kill()
        results["restart_s"] = {
            where: await self.restart_s(make(directory / where, snapshots=snapshots), where.replace("_", " "))
            for where, snapshots in (("without_snapshot", False), ("with_snapshot", True))
        }
        return results

    async def failover(
        self, cluster: Cluster, where: str, times: int, number: signal.Signals = signal.SIGKILL
    ) -> dict[str, float]:
        """Sends the signal `number` to the leader. Returns the seconds until a new command is committed."""
        gaps_s = []
        for _ in range(times):
            await cluster.first_commit()
            await asyncio.sleep(random.uniform(*_REST_S))
            signalled_at = await cluster.signal_leader(number)
            await cluster.first_commit()
            gaps_s.append(time.perf_counter() - signalled_at)
            await cluster.start()
            await cluster.settled()
        median_s, max_s = statistics.median(gaps_s), max(gaps_s)
        print(
            f"{cluster.name}, {where}, {number.name} to the leader {times} times: "
            f"{median_s:.2f} s without a leader (median), {max_s:.2f} s at most",
            flush=True,
        )
        return {"median": round(median_s, 3), "max": round(max_s, 3)}

    async def restart_s(self, cluster: Cluster, where: str) -> float:
        """Restarts all nodes with `self.entries` entries in their logs. Returns the seconds until the first commit."""
        try:
            await cluster.start()
            await steady_load(cluster, cluster.load, _FILL_IN_FLIGHT, count=self.entries)
            await cluster.kill()
            started_at = time.perf_counter()
            await cluster.start()
            await cluster.first_commit()
            seconds = round(time.perf_counter() - started_at, 2)
        finally:
            await cluster.kill()
        print(f"{cluster.name}, {self.entries} entries, {where}: {seconds:.2f} s to the first commit", flush=True)
        return seconds
