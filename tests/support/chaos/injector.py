"""Injects faults one at a time, and records when each one was active."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

from bookstore.testing.shop_client import CLUSTERS
from tests.support.chaos.checker import Violation
from tests.support.chaos.disks import Disks
from tests.support.chaos.healing import Healing
from tests.support.chaos.history import Disturbance, Recorder
from tests.support.chaos.machines import Machines, Supervised, has_disks
from tests.support.chaos.memory import bounded_growth
from tests.support.chaos.observer import Observer
from tests.support.chaos.schedule import DISK_FAULTS, LEADER, Circumstance, Fault, Kind, Target
from tests.support.chaos.shop_client import ShopClient
from tests.support.waiting import eventually

# The timeout is generous, because the test machine may be busy.
RECOVERY_TIMEOUT_S = 120.0


class Injector:
    """When `inject` returns, the fault is over, but the affected processes may still be starting.

    After a silent death or an outage, `inject` also waits until the shop has healed.
    """

    def __init__(
        self,
        machines: Machines,
        *,
        observer: Observer,
        shop: ShopClient,
        recorder: Recorder,
        say: Callable[[str], None],
    ) -> None:
        self._observer = observer
        self._machines = machines
        self._shop = shop
        self._recorder = recorder
        self._say = say
        reported = machines.reported_unhealthy if isinstance(machines, Supervised) else list
        self.healing = Healing(shop, recorder, lambda: machines.database_url, reported)
        self._disks = Disks(machines, observer, RECOVERY_TIMEOUT_S) if has_disks(machines) else None
        self.violations: list[Violation] = []

    def inject(self, fault: Fault) -> None:
        """Blocks until the fault is over. Raises TimeoutError if the system does not recover."""
        if not fault.into_recovery or fault.kind in DISK_FAULTS:
            self.wait_until_healthy()
        nodes = [self._node(target) for target in fault.targets]
        what = f"{self._phase(fault, nodes)} {fault.circumstance}".rstrip()
        self._say(
            f"{what}: {', '.join(nodes) or 'all'}" + (f" for {fault.duration_s:.1f} s" if fault.duration_s else "")
        )
        from_s = self._recorder.now_s()
        if not nodes or fault.circumstance is Circumstance.KILL_ALL:
            self._shop.closed()
        with self._watching_memory(fault, nodes):
            if self._disks and fault.kind in DISK_FAULTS:
                self._disks.damage(fault, nodes)
            else:
                self._machines.harms[fault.kind](nodes, fault.duration_s)
        self._shop.opened(self._machines.shop_port)
        self._recorder.disturbed(Disturbance(what, fault.one_node, from_s, self._recorder.now_s()))
        if fault.kind in (Kind.SILENT_DEATH, Kind.OUTAGE):
            took_s = self.healing.wait(what, RECOVERY_TIMEOUT_S)
            self._say(f"  healed by itself in {max(took_s.values()):.1f} s; last: {max(took_s, key=took_s.get)}")

    def wait_until_running(self) -> None:
        """Waits until every process is running. Raises TimeoutError."""
        self._wait(self._machines.absent, "running")

    def wait_until_healthy(self) -> None:
        """Waits until every process passes its health check, and every damaged node has recovered.

        Raises TimeoutError.
        """
        self._wait(self._machines.unhealthy, "healthy")
        if self._disks:
            self.violations += self._disks.wait_until_recovered()

    def _wait(self, missing: Callable[[], list[str]], what: str) -> None:
        try:
            eventually(lambda: not missing(), f"everything is {what}", RECOVERY_TIMEOUT_S)
        except AssertionError as error:
            raise TimeoutError(f"not {what} after {RECOVERY_TIMEOUT_S:.0f} s: {missing()}") from error

    def _watching_memory(self, fault: Fault, nodes: list[str]) -> AbstractContextManager[None]:
        machines = self._machines
        if fault.kind is not Kind.OUTAGE or not isinstance(machines, Supervised):
            return nullcontext()
        return bounded_growth(
            lambda: {name: size for name, size in machines.memory_bytes().items() if name not in nodes},
            lambda: self._recorder.counts()[0],
            fault.duration_s,
            self.violations,
            self._say,
        )

    def _node(self, target: Target) -> str:
        return self._observer.leader(target.cluster) if target.node == LEADER else target.node

    def _phase(self, fault: Fault, nodes: list[str]) -> str:
        """Returns the fault's label in the table of gaps. A cluster node is identified by its role, not by its name."""
        if fault.kind is Kind.CRASH:
            return f"{fault.kind} {nodes[0]}"
        if fault.one_node:
            cluster = fault.targets[0].cluster
            role = "leader" if self._observer.leader(cluster) == nodes[0] else "follower"
            return f"{fault.kind} {cluster} {role}"
        again = " into recovery" if fault.into_recovery else ""
        clusters = {target.cluster for target in fault.targets}
        if len(nodes) == 1:
            return f"{fault.kind} {fault.targets[0].cluster}{again}"
        if len(clusters) == 1:
            cluster = clusters.pop()
            return f"{fault.kind} {'all' if len(nodes) == len(CLUSTERS[cluster]) else 'a majority'} of {cluster}{again}"
        if clusters:
            return f"{fault.kind} one node each" + "".join(f" and {node}" for node in nodes[len(CLUSTERS) :]) + again
        return f"{fault.kind}{again}"
