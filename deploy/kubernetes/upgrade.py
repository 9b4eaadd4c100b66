"""Applies an overlay to a running shop, one workload at a time, while the shop keeps selling.

    python -m deploy.kubernetes.upgrade --kustomize deploy/kubernetes/overlays/mine

If the command stops or is interrupted, run it again.
"""

import argparse
import json
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from deploy.kubernetes import health
from deploy.kubernetes.kubectl import Kubectl, KubectlError, Object, name_of
from deploy.kubernetes.staging import NODES, is_idle

# Any order is safe. A service precedes its callers, because they cannot become ready while it is broken. Unlisted
# workloads, such as extra participants, go between the two lists. docker/rolling-upgrade.sh has the same order.
_FIRST: Final = ("authority", "postgres", "db-node", "order-queue", "order-executor", "payment")
_LAST: Final = (
    "fraud-detection", "suggestions", "transaction-verification", "orchestrator", "frontend", "back-office",
    "operator", "backups",
)  # fmt: skip
# This includes the time to pull an image.
TIMEOUT_S: Final = 600.0
# A cluster's DNS may serve the old address of a replaced pod for this long.
DNS_CACHE_S: Final = 30.0
_POLL_S: Final = 2.0
_NODE_PROBE: Final = Path(__file__).with_name("node_probe.py")
# Kubernetes replaces a StatefulSet's pod if this label differs from the latest revision.
_REVISION: Final = "controller-revision-hash"
# The revision that a pod really runs, if we have changed the label above.
_RUNNING_REVISION: Final = "bookstore/running-revision"


class UpgradeError(Exception):
    pass


class Upgrade:
    """Every step is idempotent, and follows from the state of the Kubernetes cluster, so a run stores no progress.

    | fault | effect | the next run |
    |---|---|---|
    | A new pod never becomes ready. | No other pod stops. The run fails after TIMEOUT_S. | replaces that pod first |
    | A node is down, lags or is in doubt. | No other node of its cluster stops. The run fails likewise. | waits again |
    | Old nodes exit, as at a newer format. | They are replaced first, even without a quorum. | |
    | A cluster has no quorum. | Its old pods are replaced together, unless a node is in doubt. | |
    | The API server or `operator` is down. | A wait goes on. A change fails the run. | repeats the change |
    | The command is killed. | A Deployment completes its rollout. A StatefulSet keeps its old pods. | continues |
    | A drain or a second run evicts a node. | The disruption budget refuses our eviction, so we wait. | |
    """

    def __init__(self, kubectl: Kubectl, overlay: Path, say: Callable[[str], None]) -> None:
        self._kubectl = kubectl
        self._overlay = overlay
        self._say = say

    def run(self) -> None:
        """Raises UpgradeError, KubectlError or OSError."""
        objects = self._kubectl.kustomize(self._overlay)
        workloads = [found for found in objects if found["kind"] in ("StatefulSet", "Deployment")]
        if not workloads:
            raise UpgradeError(f"{self._overlay} has no workloads")
        self._kubectl.namespace = workloads[0]["metadata"]["namespace"]
        self._check_shop()
        # A change that the API server refuses must not stop the upgrade halfway.
        self._kubectl.apply(objects, "--dry-run=server")
        # This restarts no pod, because changed settings are in a ConfigMap with a new name.
        self._kubectl.apply([found for found in objects if found not in workloads])
        order = [*_FIRST, *(name for name in map(name_of, workloads) if name not in _FIRST + _LAST), *_LAST]
        for number, workload in enumerate(sorted(workloads, key=lambda found: order.index(name_of(found))), 1):
            self._say(f"{name_of(workload)} ({number} of {len(workloads)})")
            if workload["kind"] == "StatefulSet":
                self._upgrade_stateful_set(workload)
            else:
                self._upgrade_deployment(workload)

    def _check_shop(self) -> None:
        running = {name_of(found) for found in self._kubectl.get("statefulsets") if not is_idle(found)}
        running |= {name_of(found) for found in self._kubectl.get("deployments")}
        if missing := sorted({*NODES, "operator"} - running):
            raise UpgradeError(
                f"the namespace {self._kubectl.namespace} does not run {', '.join(missing)}. Check kubectl's context. "
                "If the shop is older than these workloads, see CHANGELOG.md"
            )

    def _upgrade_deployment(self, deployment: Object) -> None:
        self._kubectl.apply([deployment])
        self._wait_until(deployment, lambda: health.check_deployment(*self._read(deployment)))

    def _upgrade_stateful_set(self, stateful_set: Object) -> None:
        try:
            self._apply_without_restarts(stateful_set)
        except KeyboardInterrupt:
            self._say(f"  stopping as soon as {name_of(stateful_set)} has its update strategy back")
            self._apply_without_restarts(stateful_set)
            raise
        while self._wait_until(stateful_set, lambda: self._replace_next_pod(stateful_set)):
            pass

    def _apply_without_restarts(self, stateful_set: Object) -> None:
        """Kubernetes' own rolling update ignores who leads, and stops a node even while another is down or catching up.

        OnDelete prevents that, but also disables `kubectl rollout restart`. So it lasts only until the old pods are
        labelled as up to date, which takes seconds.
        """
        paused = {"updateStrategy": {"type": "OnDelete", "rollingUpdate": None}}
        self._kubectl.apply([stateful_set | {"spec": stateful_set["spec"] | paused}])
        self._wait_until(stateful_set, lambda: self._relabel_and_resume(stateful_set))

    def _relabel_and_resume(self, stateful_set: Object) -> None:
        stored, pods = self._read(stateful_set)
        latest, pods = stored["status"]["updateRevision"], health.not_stopping(pods)
        stale = [pod for pod in pods if pod["metadata"]["labels"][_REVISION] != latest]
        for pod in stale:
            labels = (f"{_REVISION}={latest}", f"{_RUNNING_REVISION}={_revision(pod)}")
            self._kubectl.run("label", f"pod/{name_of(pod)}", "--overwrite", *labels)
        # The controller acts on its own cache of the pods.
        if stale or stored["status"].get("updatedReplicas", 0) < len(pods):
            raise health.NotReadyError(f"Kubernetes has not noticed the change of {name_of(stored)}")
        self._kubectl.apply([stateful_set])

    def _replace_next_pod(self, stateful_set: Object) -> bool:
        """Returns False if all pods are new and healthy. Raises NotReadyError while no pod may stop."""
        stored, pods = self._read(stateful_set)
        staying = health.not_stopping(pods)
        old = [pod for pod in staying if _revision(pod) != stored["status"]["updateRevision"]]
        # The new version may be what repairs an old pod. One without a process can go even if its cluster is down.
        if down := [pod for pod in old if not health.is_running(pod)]:
            return self._delete(down, "which is down")
        # A node is ready while it knows a leader, and for some seconds longer, so this is no ordinary election.
        if old and name_of(stored) in NODES and all(map(health.pod_problem, staying)):
            health.check_leaderless(self._probe(stored, staying), old=[*map(name_of, old)])
            return self._delete(old, "whose cluster has no quorum")
        health.check_pods_exist(stored, pods)
        broken = next((pod for pod in old if health.pod_problem(pod)), None)
        leader = self._check_health(stored, [pod for pod in pods if pod is not broken])
        if not old:
            return False
        # With the leader last, leadership changes only once.
        pod = broken or min(old, key=lambda pod: name_of(pod) == leader)
        if name_of(pod) == leader:
            # Otherwise its successor might be a node whose new address the callers cannot resolve yet.
            self._say(f"  {leader} leads, and hands over in {DNS_CACHE_S:.0f} s")
            time.sleep(DNS_CACHE_S)
            self._check_health(*self._read(stateful_set))
        self._kubectl.evict(pod)
        self._say(f"  replacing {name_of(pod)}")
        return True

    def _delete(self, pods: list[Object], why: str) -> bool:
        """A disruption budget would refuse to evict the pods of a cluster that is down."""
        for pod in pods:
            self._kubectl.run("delete", f"pod/{name_of(pod)}", "--wait=false")
            self._say(f"  replacing {name_of(pod)}, {why}")
        return True

    def _check_health(self, stateful_set: Object, pods: list[Object]) -> str | None:
        """Returns the pod that leads, if this is a cluster. Raises NotReadyError unless all `pods` are healthy."""
        health.check_pods(pods)
        health.check_available(stateful_set, len(pods))
        return health.check_cluster(self._probe(stateful_set, pods)) if name_of(stateful_set) in NODES else None

    def _probe(self, stateful_set: Object, pods: list[Object]) -> dict[str, Object]:
        (port,) = (it for it in pods[0]["spec"]["containers"][0]["ports"] if it["name"] == "grpc")
        hosts = [f"{name_of(pod)}.{stateful_set['spec']['serviceName']}:{port['containerPort']}" for pod in pods]
        states = self._kubectl.run(
            "exec", "deployment/operator", "--stdin", "--", "env", "PYTHONPATH=/app", "python", "-P", "-", *hosts,
            stdin=_NODE_PROBE,
        )  # fmt: skip
        # The probe's libraries log to standard output too, for example when they reload a certificate.
        (listed,) = (line for line in states.splitlines() if line.startswith(b"["))
        return dict(zip(map(name_of, pods), json.loads(listed), strict=True))

    def _read(self, workload: Object) -> tuple[Object, list[Object]]:
        """Returns the stored workload and its pods. Raises NotReadyError while its status is out of date."""
        stored = json.loads(self._kubectl.run("get", f"{workload['kind']}/{name_of(workload)}", "--output=json"))
        if stored.get("status", {}).get("observedGeneration") != stored["metadata"]["generation"]:
            raise health.NotReadyError(f"Kubernetes has not noticed the change of {name_of(workload)}")
        selector = ",".join(f"{key}={value}" for key, value in workload["spec"]["selector"]["matchLabels"].items())
        return stored, self._kubectl.get("pods", f"--selector={selector}")

    def _wait_until(self, workload: Object, attempt: Callable[[], bool | None]) -> bool | None:
        """Repeats `attempt` until it succeeds, and reports each new obstacle. Raises UpgradeError after TIMEOUT_S."""
        deadline = time.monotonic() + TIMEOUT_S + workload["spec"].get("minReadySeconds", 0)
        reported = set()
        while True:
            try:
                return attempt()
            except (health.NotReadyError, KubectlError) as error:
                if time.monotonic() > deadline:
                    raise UpgradeError(f"after {TIMEOUT_S / 60:.0f} minutes, {error}") from error
                if str(error) not in reported:
                    reported.add(str(error))
                    self._say(f"  waiting: {error}")
            time.sleep(_POLL_S)


def _revision(pod: Object) -> str:
    labels = pod["metadata"]["labels"]
    return str(labels.get(_RUNNING_REVISION, labels[_REVISION]))


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m deploy.kubernetes.upgrade",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--kustomize", type=Path, required=True, metavar="OVERLAY", help="the overlay to apply")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    kubectl = Kubectl()
    try:
        Upgrade(kubectl, arguments.kustomize, lambda text: print(text, flush=True)).run()
    except (UpgradeError, KubectlError, OSError) as error:
        sys.exit(f"The upgrade is not complete: {error}\nRemove the cause, and run the same command again.")
    except KeyboardInterrupt:
        sys.exit("The upgrade is not complete: run the same command again.")
    print("Every pod is replaced. Once you no longer need to go back, run `bookstore upgrade finish`:")
    print(f"  kubectl -n {kubectl.namespace} exec deployment/backups -- bookstore upgrade finish")


if __name__ == "__main__":
    main()
