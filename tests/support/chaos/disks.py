"""Damages the disks of cluster nodes without telling them, and checks that they recover unaided."""

import enum
import time
from contextlib import ExitStack

from bookstore.testing.shop_client import CLUSTERS
from tests.support.chaos.checker import Violation
from tests.support.chaos.machines import WithDisks
from tests.support.chaos.observer import Observer
from tests.support.chaos.schedule import Circumstance, Fault, Kind
from tests.support.waiting import eventually
from utils.pb.raft_pb2 import GetRaftStatusResponse

_CLUSTER_OF = {node: cluster for cluster, nodes in CLUSTERS.items() for node in nodes}


class DiskRule(enum.StrEnum):
    UNREPORTED = "a node did not report its damaged disk"


def damage_script(kind: Kind, permille: int) -> str:
    """Returns shell commands for a node's directory, which also work in a container. `permille` places the damage."""
    if kind is Kind.EMPTIED_DISK:
        return "find . -mindepth 1 -delete"
    files = "raft/snapshot-*.raft" if kind is Kind.CORRUPT_SNAPSHOT else "raft/log-*.raft"
    # A log ends with zero padding. An offset below the number of other bytes is never in it.
    place = f"file=$(ls {files} | tail -n 1); at=$(($(LC_ALL=C tr -d '\\000' <$file | wc -c) * {permille} / 1000))"
    if kind is Kind.TRUNCATED_LOG:
        return f"{place}; dd if=/dev/null of=$file bs=1 seek=$at"
    return f"{place}; printf 'a bad sector' | dd of=$file bs=1 seek=$at conv=notrunc"


class Disks:
    """Call `wait_until_recovered` before each `damage`, so that only a minority of a cluster has lost data."""

    def __init__(self, machines: WithDisks, observer: Observer, timeout_s: float) -> None:
        self._machines, self._observer, self._timeout_s = machines, observer, timeout_s
        # The nodes that have yet to recover, each with its fault and its status before that.
        self._damaged: dict[str, tuple[Kind, GetRaftStatusResponse]] = {}

    def damage(self, fault: Fault, nodes: list[str]) -> None:
        """Raises TimeoutError if a node does not respond."""
        for node in nodes:
            self._damaged[node] = fault.kind, self._status(node)
            if fault.kind is Kind.CORRUPT_SNAPSHOT:
                # Few runs are long enough for a node to take one by itself.
                self._observer.take_snapshot(node)
        if fault.circumstance is Circumstance.LAGGING_PEER:
            self._damage_the_second_copy(fault, *nodes)
            return
        with self._machines.halted([] if fault.circumstance is Circumstance.KILL_ALL else nodes):
            for node in nodes:
                self._machines.on_disk(node, damage_script(fault.kind, fault.permille))
        if fault.circumstance is Circumstance.PAUSED_PEER:
            self._machines.harms[Kind.PAUSE](_peers(*nodes)[:1], fault.duration_s)

    def wait_until_recovered(self) -> list[Violation]:
        """Raises TimeoutError if a node does not recover."""
        violations = []
        for node, (kind, before) in list(self._damaged.items()):
            after = self._recovered(node)
            del self._damaged[node]
            # An emptied disk is reported only until the next restart, which a later fault may have caused.
            if kind is not Kind.EMPTIED_DISK and after.disk_fault == before.disk_fault:
                violations.append(Violation(DiskRule.UNREPORTED, node, kind))
        return violations

    def _damage_the_second_copy(self, fault: Fault, node: str) -> None:
        """Leaves the latest entries on one node, and then gives the other two time to elect a leader without it."""
        lagging, intact = sorted(_peers(node), key=self._observer.leader(_CLUSTER_OF[node]).__eq__)
        with ExitStack() as only_copy:
            with self._machines.halted([lagging]):
                time.sleep(fault.duration_s)
                with self._machines.halted([node]):
                    only_copy.enter_context(self._machines.halted([intact]))
                    self._machines.on_disk(node, damage_script(fault.kind, fault.permille))
            for restarted in (node, lagging):
                self._status(restarted)
            time.sleep(fault.duration_s)

    def _recovered(self, node: str) -> GetRaftStatusResponse:
        committed = self._status(self._observer.leader(_CLUSTER_OF[node])).commit_index
        return self._status(node, applied_min=committed)

    def _status(self, node: str, applied_min: int = 0) -> GetRaftStatusResponse:
        """Waits until the node responds. With `applied_min`, it must also have caught up, and count as a voter."""

        def ask() -> GetRaftStatusResponse | None:
            status = self._observer.status(node)
            return None if status and applied_min and (status.doubt or status.last_applied < applied_min) else status

        try:
            return eventually(ask, f"{node} responds", self._timeout_s)
        except AssertionError as error:
            status = " ".join(str(self._observer.status(node) or "no response").split())
            raise TimeoutError(f"{node} has not recovered after {self._timeout_s:.0f} s: {status}") from error


def _peers(node: str) -> list[str]:
    return [peer for peer in CLUSTERS[_CLUSTER_OF[node]] if peer != node]
