"""The production overlay keeps selling while a machine is dead and during a rollout, and its probes are cheap."""

import math
from pathlib import Path

import pytest

from deploy.compose_file import ROOT
from tests.deploy.kustomization import Object
from tests.deploy.manifests import BASE, CLUSTERS, OVERLAYS, PRODUCTION, VERIFICATION_SERVICES, Pod, of_kind, pods

everywhere = pytest.mark.parametrize("directory", [BASE, *OVERLAYS], ids=lambda path: path.name)
STATELESS = ("frontend", "orchestrator", *VERIFICATION_SERVICES)
DEAD_MACHINE = {"node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"}
# CoreDNS, as kubeadm configures it, caches a Service's addresses for this long.
DNS_CACHE_S = 30


def replicas(workload: str, directory: Path = PRODUCTION) -> list[Pod]:
    return [pod for pod in pods(directory) if pod.workload == workload]


def may_share_a_machine(pod: Pod, other: Pod) -> bool:
    for term in pod.spec["affinity"]["podAntiAffinity"].get("requiredDuringSchedulingIgnoredDuringExecution", ()):
        assert term["topologyKey"] == "kubernetes.io/hostname"
        own = {key: pod.labels[key] for key in term.get("matchLabelKeys", ())}
        if other.selected_by(term["labelSelector"]) and other.selected_by({"matchLabels": own}):
            return False
    return True


@pytest.mark.parametrize("workload", [*STATELESS, *CLUSTERS])
def test_the_loss_of_any_one_machine_leaves_enough_of_everything_that_checkout_needs(workload: str) -> None:
    first, *others = replicas(workload)
    survivors = [other for other in others if not may_share_a_machine(first, other)]
    assert len(survivors) >= (2 if workload in CLUSTERS else 1)
    assert workload in of_kind(PRODUCTION, "PodDisruptionBudget")


def test_only_replicas_and_the_two_copies_of_old_orders_are_kept_apart() -> None:
    everybody = pods(PRODUCTION)
    apart = {
        (pod.workload, other.workload)
        for pod in everybody
        for other in everybody
        if not may_share_a_machine(pod, other)
    }
    assert {(one, other) for one, other in apart if one != other} == {("backups", "postgres")}


def test_the_base_runs_on_one_machine() -> None:
    assert all(may_share_a_machine(pod, other) for pod in pods(BASE) for other in pods(BASE))


@pytest.mark.parametrize("service", VERIFICATION_SERVICES)
def test_every_orchestrator_can_use_every_ready_replica_of_a_verification_service(service: str) -> None:
    spec = of_kind(PRODUCTION, "Service")[service]["spec"]
    assert spec["clusterIP"] == "None"
    assert not spec.get("publishNotReadyAddresses")
    addresses = {pod.environment[service.replace("-", "_").upper()] for pod in replicas("orchestrator")}
    assert addresses == {f"dns:///{service}:{spec['ports'][0]['port']}"}


@everywhere
def test_pods_without_state_leave_a_dead_machine_soon_and_the_others_stay(directory: Path) -> None:
    assert of_kind(directory, "StatefulSet").keys() == {*CLUSTERS, "postgres"}
    for pod in pods(directory):
        stays_s = {rule["key"]: rule.get("tolerationSeconds", math.inf) for rule in pod.spec["tolerations"]}
        assert stays_s == dict.fromkeys(DEAD_MACHINE, math.inf if pod.host else 10), pod.workload
        # Tolerating NoSchedule would put new pods on the dead machine.
        assert {rule["effect"] for rule in pod.spec["tolerations"]} == {"NoExecute"}
    with_claims = {pod.workload for pod in pods(directory) if "persistentVolumeClaim" in str(pod.spec["volumes"])}
    assert with_claims == {"backups"}


@everywhere
@pytest.mark.parametrize("workload", [*STATELESS, "back-office"])
def test_a_rollout_keeps_a_replica_serving_and_progresses_on_two_machines(directory: Path, workload: str) -> None:
    spec = of_kind(directory, "Deployment")[workload]["spec"]
    count, limits = spec["replicas"], spec["strategy"]["rollingUpdate"]
    may_stop = count * int(limits["maxUnavailable"].removesuffix("%")) // 100
    assert count - may_stop >= 1
    pod, *_ = replicas(workload, directory)
    has_room = count < 2 or may_share_a_machine(pod, pod)
    assert may_stop >= 1 or (has_room and limits["maxSurge"] >= 1)
    assert spec["minReadySeconds"] > DNS_CACHE_S
    assert (
        0 < pod.container["lifecycle"]["preStop"]["sleep"]["seconds"] <= pod.spec["terminationGracePeriodSeconds"] - 10
    )


@everywhere
def test_every_node_recovers_from_its_peers(directory: Path) -> None:
    for cluster in CLUSTERS:
        for pod in replicas(cluster, directory):
            assert pod.environment["RAFT_RECOVERY"] == "on"


def probes(pod: Pod) -> dict[str, Object]:
    return {name.removesuffix("Probe"): probe for name, probe in pod.container.items() if name.endswith("Probe")}


@everywhere
def test_no_probe_starts_python_or_any_other_interpreter(directory: Path) -> None:
    ((workload, probe),) = (
        (pod.workload, probe) for pod in pods(directory) for probe in probes(pod).values() if "exec" in probe
    )
    program, *options = probe["exec"]["command"]
    assert workload == "postgres"
    # /usr/bin/pg_isready is a Perl script.
    assert program == "/usr/lib/postgresql/17/bin/pg_isready"
    assert f"PATH={Path(program).parent}:" in (ROOT / "docker/postgres.Dockerfile").read_text()
    (timeout_s,) = (int(option.removeprefix("--timeout=")) for option in options if option.startswith("--timeout="))
    assert timeout_s < probe["timeoutSeconds"]


@everywhere
def test_probes_use_existing_paths_and_ports(directory: Path) -> None:
    # The liveness path, the readiness path, and the file that serves them.
    routes = {
        **dict.fromkeys((*CLUSTERS, *VERIFICATION_SERVICES), ("/livez", "/readyz", "utils/rpc/probes.py")),
        "orchestrator": ("/healthz", "/readyz/checkout", "orchestrator/routes.py"),
        "frontend": ("/healthz", "/healthz", "frontend/nginx.conf"),
        "back-office": ("/healthz", "/healthz", "bookstore/back_office/gateway.py"),
    }
    for workload, (live, ready, source) in routes.items():
        pod, *_ = replicas(workload, directory)
        assert probes(pod).keys() >= {"liveness", "readiness"}
        port = pod.environment.get("HEALTH_PORT") or pod.environment.get("PORT", "80")
        for kind, probe in probes(pod).items():
            assert probe["httpGet"]["path"] == (ready if kind == "readiness" else live)
            assert probe["httpGet"]["path"] in (ROOT / source).read_text()
            assert pod.ports[probe["httpGet"]["port"]] == int(port)
