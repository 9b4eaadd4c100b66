"""Injects faults one at a time, and records when each one was active."""

from collections.abc import Callable

from bookstore.testing.shop_client import CLUSTERS
from tests.chaos.history import Disturbance, Recorder
from tests.chaos.machines import Machines
from tests.chaos.observer import Observer
from tests.chaos.schedule import LEADER, Fault, Kind, Target
from tests.chaos.shop_client import ShopClient
from tests.support.waiting import eventually

# The timeout is generous, because the test machine may be busy.
RECOVERY_TIMEOUT_S = 120.0


class Injector:
    """When `inject` returns, the fault is over, but the affected processes may still be starting."""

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

    def inject(self, fault: Fault) -> None:
        """Blocks until the fault is over. Raises TimeoutError if the system has not recovered from earlier faults."""
        if not fault.into_recovery:
            self.wait_until_healthy()
        nodes = [self._node(target) for target in fault.targets]
        what = self._phase(fault, nodes)
        self._say(
            f"{what}: {', '.join(nodes) or 'all'}" + (f" for {fault.duration_s:.1f} s" if fault.duration_s else "")
        )
        from_s = self._recorder.now_s()
        if not nodes:
            self._shop.closed()
        self._machines.harms[fault.kind](nodes, fault.duration_s)
        self._shop.opened(self._machines.shop_port)
        self._recorder.disturbed(Disturbance(what, fault.one_node, from_s, self._recorder.now_s()))

    def wait_until_running(self) -> None:
        """Waits until every process is running. Raises TimeoutError."""
        self._wait(self._machines.absent, "running")

    def wait_until_healthy(self) -> None:
        """Waits until every process passes its health check. Raises TimeoutError."""
        self._wait(self._machines.unhealthy, "healthy")

    def _wait(self, missing: Callable[[], list[str]], what: str) -> None:
        try:
            eventually(lambda: not missing(), f"everything is {what}", RECOVERY_TIMEOUT_S)
        except AssertionError as error:
            raise TimeoutError(f"not {what} after {RECOVERY_TIMEOUT_S:.0f} s: {missing()}") from error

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
            return f"{fault.kind} all of {clusters.pop()}{again}"
        if clusters:
            return f"{fault.kind} one node each" + (f" and {nodes[-1]}" if len(nodes) > len(CLUSTERS) else "") + again
        return f"{fault.kind}{again}"
