"""The manifests have what a restore relies on. test_kubernetes_restore.py runs the restore."""

from deploy.kubernetes.staging import NODES, RESTORE, is_idle, staged
from tests.deploy.manifests import BASE, objects, of_kind, pods


def test_only_the_authority_and_postgresql_run_during_a_restore() -> None:
    found = [each for each in staged(list(objects(BASE))) if each["kind"] in {"StatefulSet", "Deployment", "Pod"}]
    workloads = {each["metadata"]["name"]: each for each in found}
    assert workloads.keys() == {"authority", "postgres", RESTORE, *NODES}
    for name in NODES:
        idle, real = workloads[name], of_kind(BASE, "StatefulSet")[name]
        assert (is_idle(idle), is_idle(real)) == (True, False)
        (container,) = idle["spec"]["template"]["spec"]["containers"]
        assert container["command"] == ["sleep", "infinity"]
        assert {"name": "data", "mountPath": container["workingDir"]} in container["volumeMounts"]


def test_each_volume_gets_the_files_of_the_node_that_its_pod_runs() -> None:
    expected: dict[str, dict[str, str]] = {}
    for pod in (pod for pod in pods(BASE) if pod.host and pod.workload != "postgres"):
        expected.setdefault(pod.workload, {})[f"{pod.workload}-{pod.index}"] = pod.environment["NODE_ID"]
    assert expected == NODES
