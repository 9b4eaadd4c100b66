"""A short run of `make bench-raft`."""

import asyncio
import gzip
import pickle
import signal
import socket
from pathlib import Path

import pytest

from benchmarks.raft import cluster as module
from benchmarks.raft.cluster import OurCluster, PySyncObjCluster
from benchmarks.raft.etcd import EtcdCluster
from benchmarks.raft.phases import Runner
from benchmarks.raft.rates import Cluster, Rate, ratios
from tests.support.etcd import needs_etcd

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("make", [OurCluster, PySyncObjCluster, pytest.param(EtcdCluster, marks=needs_etcd)])
async def test_load_failover_and_restart_are_measured(tmp_path: Path, make: type[Cluster]) -> None:
    runner = Runner(failovers=1, entries=300)
    cluster = make(tmp_path / "loaded", snapshots=True)
    try:
        await cluster.start()
        await cluster.first_commit()
        figures = await cluster.load(16, count=200)
        assert figures.commits_per_s > 0
        assert 0 < figures.p50_ms <= figures.p99_ms
        gaps = [await runner.failover(cluster, "here", 1, number) for number in (signal.SIGKILL, signal.SIGSTOP)]
        assert all(0 < gap["median"] <= gap["max"] for gap in gaps)
    finally:
        await cluster.kill()
    assert await runner.restart_s(make(tmp_path / "restarted", snapshots=False), "without snapshot") > 0


def test_ratios_compare_only_loads_of_the_same_kind() -> None:
    def one_round(commits_per_s: dict[str, float]) -> list[dict[str, Rate]]:
        return [{load: Rate(1, rate, 1, 1, 1) for load, rate in commits_per_s.items()}]

    ours = one_round({"1": 200, "64": 8000, "64 unary RPCs": 500})
    rival = one_round({"1": 100, "64": 2000})
    assert ratios(ours, rival, PySyncObjCluster.name) == {"1": 2, "64": 4}
    assert ratios(ours, rival, EtcdCluster.name) == {"64": 0.25}


def test_snapshots_of_pysyncobj_hold_its_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "SNAPSHOT_ENTRIES", 100)
    runner = Runner(failovers=1, entries=300)
    assert asyncio.run(runner.restart_s(PySyncObjCluster(tmp_path, snapshots=True), "with snapshot")) > 0
    snapshot = next(tmp_path.glob("*/dump"))
    # Unpickling imports pysyncobj, which replaces `inet_ntop` with a Windows-only version. Patching the function with
    # itself makes pytest restore the original after the test.
    monkeypatch.setattr(socket, "inet_ntop", socket.inet_ntop)
    [_, latest], *_ = pickle.loads(gzip.decompress(snapshot.read_bytes()))
    [commands] = latest.values()
    assert commands
