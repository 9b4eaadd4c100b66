"""A running shop of any version, whose leaders the benchmark kills or stops."""

import contextlib
import math
import os
import signal
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.against import code_of
from benchmarks.customer import approvals
from benchmarks.drive import running_bookstore
from benchmarks.stalls import Stalls
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import runtime
from tests.support.etcd import EtcdMembers
from utils.cluster.node_status import NodeStatus, ask_each, ask_status

CLUSTERS: Final = {"queue": "order_queue", "database": "db_node", "executors": "order_executor"}
STOPPED: Final = "stopped"
KILLED: Final = "killed"
FAULTS: Final = {STOPPED: signal.SIGSTOP, KILLED: signal.SIGKILL}
ENGINES: Final = {
    "raft": {},
    "bully": {"EXECUTOR_ELECTION": "bully"},
    "etcd": {"STORE": "etcd", "QUEUE": "etcd", "EXECUTOR_ELECTION": "etcd"},
}
# A longer failover counts as infinite.
FAILOVER_S_MAX: Final = 60.0
_RECOVERY_S_MAX: Final = 120.0
_STATUS_TIMEOUT_S: Final = 2.0
_POLL_S: Final = 0.25


class InterruptedRunError(Exception):
    """The run ends early, because of Ctrl-C or another shop's error."""


class Shop:
    """`pids` are the roots of all processes on the shop's machine."""

    def __init__(self, version: str, system: RunningSystem, pids: Sequence[int]) -> None:
        self.version = version
        self.system = system
        self.pids = pids
        self.interrupted = threading.Event()

    def wait(self, seconds: float) -> None:
        """Raises InterruptedRunError."""
        if self.interrupted.wait(seconds):
            raise InterruptedRunError

    def next_approval_s(self) -> float:
        """Returns the time until an order is approved."""
        began_at = time.monotonic()
        for _ in approvals(self.system.orchestrator_url, FAILOVER_S_MAX):
            return time.monotonic() - began_at
        return math.inf

    def failover_s(self, cluster: str, fault: str, stalls: Stalls | None = None) -> float:
        """Fails the cluster's leader, and returns the time until the next order is approved.

        The launcher restarts a killed leader immediately. A stopped one is continued after the measurement.
        """
        # This order opens the connections that a shop in use has, and outlasts any election that is under way.
        if math.isinf(self.next_approval_s()):
            return math.inf
        pid = self.system.pid(self.leader(cluster))
        kept_stopped = stalls.kept_stopped if stalls else set()
        kept_stopped.add(pid)
        os.kill(pid, FAULTS[fault])
        try:
            return self.next_approval_s()
        finally:
            kept_stopped.remove(pid)
            if fault != KILLED:
                os.kill(pid, signal.SIGCONT)

    def leader(self, cluster: str) -> str:
        """Waits until every node follows the same leader, and returns it. Raises TimeoutError."""
        addresses = self.system.state.addresses(CLUSTERS[cluster])
        ask = partial(ask_status, timeout_s=_STATUS_TIMEOUT_S)
        deadline = time.monotonic() + _RECOVERY_S_MAX
        while True:
            results = runtime().run(ask_each(addresses, ask))
            statuses = [it for it in results if isinstance(it, NodeStatus) and not it.is_in_doubt]
            for leader in (status.node_id for status in statuses if status.ready):
                if sum(status.leader_id == leader for status in statuses) == len(addresses):
                    return leader
            if time.monotonic() > deadline:
                raise TimeoutError(f"the {cluster} of {self.version} did not recover: {results}")
            self.wait(_POLL_S)


@contextlib.contextmanager
def running_shop(version: str, engine: str) -> Iterator[Shop]:
    with contextlib.ExitStack() as stack:
        # A declined card would look like a longer failover.
        settings = {"PAYMENT_CARD_SUCCESS_RATE": "1", **ENGINES[engine]}
        etcd_pids = []
        if engine == "etcd":
            etcd = stack.enter_context(_running_etcd())
            settings["ETCD_ENDPOINTS"] = ",".join(etcd.endpoints.values())
            etcd_pids = etcd.pids
        # A bookstore runs the code of the directory in which it is started.
        with contextlib.chdir(stack.enter_context(code_of(version))):
            system = stack.enter_context(running_bookstore(**settings))
        yield Shop(version, system, [system.state.pid, *etcd_pids])


@contextlib.contextmanager
def _running_etcd() -> Iterator[EtcdMembers]:
    """One member suffices, because only the shop's own nodes fail."""
    with tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory:
        etcd = EtcdMembers(Path(directory), count=1)
        try:
            runtime().run(etcd.start_all())
            yield etcd
        finally:
            runtime().run(etcd.close())
