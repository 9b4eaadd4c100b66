"""The steps of a soak test on a running Compose project."""

import json
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

from benchmarks.drive import APPROVED, TITLES
from bookstore.launcher.system import POSTGRES
from bookstore.shop import storage
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from bookstore.testing.shop_client import CLUSTERS
from tests.faults.soak.load import Load
from tests.faults.soak.usage import Meter
from tests.faults.soak.verdict import Verdict, listed
from tests.support.compose import READY_TIMEOUT_S, SETTINGS, Compose, docker
from utils.cluster.node_status import NodeStatus, ask_each, ask_status
from utils.db_client.client import Operation
from utils.db_client.keys import stock_key
from utils.domain.movements import MovementKind
from utils.pb.order_queue_pb2 import GetQueueStatsRequest

_COPIES: Final = 100_000_000
_CHECK_INTERVAL_S: Final = 5.0
_CATCH_UP_TIMEOUT_S: Final = 900.0
_AUDIT_TIMEOUT_S: Final = 1_800.0
# A busy leader logs this many lines in about 15 s. Docker rotates them away within minutes.
_LOG_LINES: Final = 10_000
# Saving logs takes CPU time from the shop, so it is done only for the first elections.
_ELECTIONS_LOGGED_MAX: Final = 5
_PUBLISHED_PORTS: Final = {"order_queue": (71, 72, 73), "order_executor": (61, 62, 63), "db_node": (66, 67, 68)}

say = partial(print, flush=True)


def soak(compose: Compose, minutes: int, evidence: Path) -> bool:
    """Returns whether the shop has passed. Writes timeline.jsonl and the logs of each failure to `evidence`."""
    with Shop(queue_nodes=_addresses("order_queue"), database_nodes=_addresses("db_node")) as shop:
        return _Soak(compose, shop, evidence).run(minutes)


class _Soak:
    """One run. Whatever it waits for, it keeps checking the clusters' terms."""

    def __init__(self, compose: Compose, shop: Shop, evidence: Path) -> None:
        self._compose = compose
        self._shop = shop
        self._evidence = evidence
        self._load = Load()
        self._meter = Meter()
        self._verdict = Verdict(self._meter.usage)
        self._terms: dict[str, int] = {}
        self._ids: dict[str, str] = {}
        for name, described in compose.inspect().items():
            is_one_off = described["HostConfig"]["RestartPolicy"]["Name"] == "no"
            if not is_one_off:
                self._watch(name, described)

    def run(self, minutes: int) -> bool:
        failures = []
        try:
            with self._meter.running():
                self._prepare()
                self._take_orders(minutes)
                docker("start", self._ids[POSTGRES])
                self._wait_until(self._has_caught_up, "PostgreSQL has caught up", _CATCH_UP_TIMEOUT_S)
                self._audit()
        except (TimeoutError, ShopError, AssertionError) as error:
            failures.append(f"the run ended early: {error}")
        self._count_exits()
        failures += self._verdict.failures()
        say(*self._verdict.summary(), *(f"FAILED: {failure}" for failure in failures), sep="\n")
        if failures:
            self._save_logs("end", self._ids)
        return not failures

    def _prepare(self) -> None:
        # With a recorded delivery, the audit compares these books' stock too.
        deliveries = [Operation(stock_key(title), add=_COPIES) for title in TITLES]
        storage.transact(self._shop, deliveries, books=(), cause=storage.cause_of(MovementKind.DELIVERY, "soak test"))
        self._wait_until(self._has_started, "every service has started", READY_TIMEOUT_S)
        # Only the elections from here on count.
        self._terms = {cluster: self._term_of(cluster) for cluster in _PUBLISHED_PORTS}

    def _take_orders(self, minutes: int) -> None:
        began = time.monotonic()
        with self._load.running():
            for half_minutes in range(1, 2 * minutes + 1):
                self._check_until(began + 30 * half_minutes)
                if half_minutes % 2 == 0:
                    self._report_minute(half_minutes // 2)
                if half_minutes == minutes:
                    self._count_exits()
                    docker("stop", self._ids[POSTGRES])
                    say("PostgreSQL is stopped")
        self._update_counts()

    def _audit(self) -> None:
        name = f"{self._compose.project}-audit"
        self._compose("run", "--detach", "-T", "--no-deps", "--name", name, "operator", "audit")
        try:
            self._meter.watch("operator", _inspect(name))
            self._wait_until(lambda: not _inspect(name)["State"]["Running"], "the audit has ended", _AUDIT_TIMEOUT_S)
            self._verdict.audit = _output_of(name)
            (self._evidence / "audit.txt").write_text(self._verdict.audit)
        finally:
            docker("rm", "--force", name)

    def _has_started(self) -> bool:
        """Suggestions is the last service to start, because it loads its model and indexes the books."""
        probe = ["docker", "exec", self._ids["suggestions"], "docker/probe.sh", "8090", "/readyz?full"]
        return subprocess.run(probe, capture_output=True, check=False).returncode == 0

    def _has_caught_up(self) -> bool:
        try:
            queue = self._shop.run(self._shop.queue.GetQueueStats, GetQueueStatsRequest(), timeout=_CHECK_INTERVAL_S)
        except ShopError:
            return False
        return queue.waiting + queue.claimed + queue.unrecorded == 0

    def _wait_until(self, condition: Callable[[], bool], what: str, timeout_s: float) -> None:
        began = time.monotonic()
        while not condition():
            if time.monotonic() > began + timeout_s:
                raise TimeoutError(f"waited {timeout_s:.0f} s until {what}")
            self._check_until(time.monotonic() + _CHECK_INTERVAL_S)
        say(f"{what} after {time.monotonic() - began:.0f} s")

    def _check_until(self, end: float) -> None:
        while (left_s := end - time.monotonic()) > 0:
            time.sleep(min(left_s, _CHECK_INTERVAL_S))
            self._meter.count_kills()
            self._check_terms()
            self._extend_timeline()

    def _check_terms(self) -> None:
        elections = self._verdict.elections
        for cluster, before in self._terms.items():
            term = self._term_of(cluster)
            if term <= before:
                continue
            self._terms[cluster] = term
            elections.append(f"{cluster} went from term {before} to {term} before {datetime.now(UTC):%T} UTC")
            say(elections[-1])
            if len(elections) <= _ELECTIONS_LOGGED_MAX:
                self._save_logs(f"{cluster}-term-{term}", CLUSTERS[cluster])

    def _term_of(self, cluster: str) -> int:
        statuses = self._shop.run(ask_each, _addresses(cluster), partial(ask_status, timeout_s=_CHECK_INTERVAL_S))
        return max((status.term for status in statuses if isinstance(status, NodeStatus)), default=0)

    def _report_minute(self, minute: int) -> None:
        outcomes, refusals = self._update_counts()
        orders_per_s = outcomes.pop(APPROVED, 0) / 60
        self._verdict.orders_per_s.append(orders_per_s)
        name, fullest = max(self._meter.usage.items(), key=lambda item: item[1].peak_share)
        say(
            f"minute {minute}: {orders_per_s:.0f} orders/s",
            f"failed {listed(outcomes)}",
            f"refusals {listed(refusals)}",
            f"terms {'/'.join(map(str, self._terms.values()))}",
            f"fullest so far {name}, {fullest.peak_bytes >> 20} of {fullest.limit_bytes >> 20} MiB",
            sep="; ",
        )

    def _update_counts(self) -> tuple[Counter[str], Counter[str]]:
        """Returns the outcomes and the refusals since the last call."""
        outcomes, refusals = self._load.counts()
        new = (outcomes - self._verdict.outcomes, refusals - self._verdict.refusals)
        self._verdict.outcomes = outcomes
        self._verdict.refusals = refusals
        return new

    def _count_exits(self) -> None:
        """Call this before stopping a container, because starting it resets Docker's count."""
        containers = json.loads(docker("inspect", *self._ids.values()))
        for name, described in zip(self._ids, containers, strict=True):
            usage = self._meter.usage[name]
            usage.restarts = max(usage.restarts, described["RestartCount"])
            usage.is_down |= not described["State"]["Running"]

    def _extend_timeline(self) -> None:
        """The host's pressure and the CPU statistics help to tell a starved node from a blocked one."""
        outcomes, refusals = self._load.counts()
        moment = {
            "at": datetime.now(UTC).isoformat(timespec="seconds"),
            "outcomes": outcomes,
            "refusals": refusals,
            "terms": self._terms,
            "mib": {name: usage.now_bytes >> 20 for name, usage in self._meter.usage.items()},
            "pressure": {path.name: path.read_text() for path in Path("/proc/pressure").glob("*")},
            "cpu": self._meter.cpu_statistics(),
        }
        with (self._evidence / "timeline.jsonl").open("a") as timeline:
            print(json.dumps(moment), file=timeline)

    def _save_logs(self, occasion: str, names: Iterable[str]) -> None:
        folder = self._evidence / occasion
        folder.mkdir()
        for name in names:
            (folder / f"{name}.log").write_text(_output_of(self._ids[name]))

    def _watch(self, name: str, described: dict[str, Any]) -> None:
        assert described["State"]["Pid"], f"{name} is not running:\n{_output_of(described['Id'])[-3000:]}"
        self._ids[name] = described["Id"]
        self._meter.watch(name, described)


def _addresses(cluster: str) -> list[str]:
    return [f"127.0.0.1:{SETTINGS['GRPC_PORT_PREFIX']}{port}" for port in _PUBLISHED_PORTS[cluster]]


def _inspect(container: str) -> Any:
    return json.loads(docker("inspect", container))[0]


def _output_of(container: str) -> str:
    command = ["docker", "logs", "--tail", str(_LOG_LINES), container]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout
