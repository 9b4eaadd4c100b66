"""Applies the manifests as in docs/operate/kubernetes.md. A real API server must accept them and admit their pods."""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from deploy.compose_file import ROOT
from deploy.kubernetes import health, kubectl as product, upgrade
from deploy.kubernetes.certificates import TLS_SECRETS
from tests.deploy.api_server import Kubectl, KubectlError, api_server, needs_kubernetes
from tests.deploy.kustomization import Object
from tests.deploy.manifests import BASE, CLUSTERS, KUBERNETES, OVERLAYS, PRODUCTION, of_kind, own_overlay

pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow, needs_kubernetes]


@pytest.fixture
def kubectl(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubectl]:
    """Each test gets its own API server.

    A shared server could not be cleaned up, because deleting a namespace needs a controller.
    """
    with api_server(tmp_path_factory.mktemp("kubernetes")) as kubectl:
        kubectl("apply", "--filename", BASE / "namespace.yaml")
        # Pods need the default service account, and this cluster has no controller to create it.
        kubectl("create", "serviceaccount", "default")
        yield kubectl


def stored(kubectl: Kubectl, kinds: str) -> dict[str, Object]:
    """Returns the server's objects by name."""
    return {found["metadata"]["name"]: found for found in json.loads(kubectl("get", kinds, "--output=json"))["items"]}


def create(kubectl: Kubectl, objects: list[Object]) -> None:
    kubectl("create", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def replica_of(workload: Object) -> list[Object]:
    """Returns a Pod and its PersistentVolumeClaims, as the workload's controller would create them."""
    name, template = workload["metadata"]["name"], workload["spec"]["template"]
    claims, volumes = [], list(template["spec"]["volumes"])
    for claim in workload["spec"].get("volumeClaimTemplates", ()):
        volume = claim["metadata"]["name"]
        claims.append(claim | {"metadata": {"name": f"{volume}-{name}"}})
        volumes.append({"name": volume, "persistentVolumeClaim": {"claimName": f"{volume}-{name}"}})
    metadata, spec = template["metadata"] | {"name": name}, template["spec"] | {"volumes": volumes}
    return [{"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}, *claims]


@pytest.mark.parametrize("directory", [BASE, *OVERLAYS], ids=lambda path: path.name)
def test_the_manifests_apply_and_their_pods_are_admitted(kubectl: Kubectl, directory: Path, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "deploy.kubernetes.secrets", tmp_path]
    secrets = subprocess.check_output(command, cwd=ROOT, env=os.environ | {"KUBECONFIG": os.devnull}, text=True)
    # Applying the manifests a second time is an update, which must not change immutable fields.
    for _ in range(2):
        kubectl("apply", "--filename=-", stdin=secrets)
        kubectl("apply", "--kustomize", directory)

    # Create actual Pods, because Kubernetes does not enforce pod security on the templates in workloads.
    workloads = stored(kubectl, "statefulsets,deployments")
    create(kubectl, [found for workload in workloads.values() for found in replica_of(workload)])

    pods = stored(kubectl, "pods")
    assert pods.keys() == of_kind(directory, "StatefulSet", "Deployment").keys()
    volumes = [volume for pod in pods.values() for volume in pod["spec"]["volumes"]]
    mounted = {volume["secret"]["secretName"] for volume in volumes if "secret" in volume}
    assert mounted == stored(kubectl, "secrets").keys() | TLS_SECRETS.keys()
    assert {tuple(claim["spec"]["accessModes"]) for claim in stored(kubectl, "pvc").values()} == {("ReadWriteOnce",)}
    # The server expands matchLabelKeys. An empty selector would keep each pod away from every other pod.
    for name, pod in pods.items():
        ((term,),) = pod["spec"]["affinity"]["podAntiAffinity"].values()
        selector = term.get("podAffinityTerm", term)["labelSelector"]
        if (directory, name) == (PRODUCTION, "backups"):
            assert selector == {"matchLabels": {"app": "postgres"}}
        else:
            assert selector == {"matchExpressions": [{"key": "app", "operator": "In", "values": [name]}]}


def test_a_copy_of_the_released_overlay_still_applies(kubectl: Kubectl, tmp_path: Path) -> None:
    overlay = own_overlay(tmp_path)
    shutil.copy(Path(__file__).with_name("released_overlay.yaml"), overlay / "kustomization.yaml")
    kubectl("apply", "--kustomize", overlay)

    assert stored(kubectl, "statefulsets").keys() == {*CLUSTERS, "postgres"}
    assert stored(kubectl, "deployments")["fraud-detection"]["spec"]["replicas"] == 2
    shop = stored(kubectl, "services")["shop"]["spec"]
    assert (shop["type"], [port["port"] for port in shop["ports"]]) == ("LoadBalancer", [8080, 8081])


def test_a_privileged_pod_is_refused(kubectl: Kubectl) -> None:
    kubectl("apply", "--kustomize", BASE)
    (pod,) = replica_of(stored(kubectl, "deployments")["frontend"])
    pod["spec"]["containers"][0]["securityContext"] |= {"privileged": True, "allowPrivilegeEscalation": True}
    with pytest.raises(KubectlError, match='forbidden: violates PodSecurity "restricted:latest": privileged'):
        create(kubectl, [pod])
    assert stored(kubectl, "pods") == {}


def test_a_deployment_keeps_read_write_once_pod_with_the_documented_patch(kubectl: Kubectl, tmp_path: Path) -> None:
    overlay = own_overlay(tmp_path)
    (patch,) = re.findall(r"```yaml\n(.*?)```", (ROOT / "CHANGELOG.md").read_text(), re.DOTALL)
    with (overlay / "kustomization.yaml").open("a") as kustomization:
        kustomization.write(patch)
    kubectl("apply", "--kustomize", overlay)

    with pytest.raises(KubectlError, match=r"updates to statefulset spec .* are forbidden"):
        kubectl("apply", "--kustomize", KUBERNETES / "overlays" / "production")
    kubectl("apply", "--kustomize", overlay)

    sets = stored(kubectl, "statefulsets").values()
    claims = [claim for found in sets for claim in found["spec"].get("volumeClaimTemplates", ())]
    assert {tuple(claim["spec"]["accessModes"]) for claim in claims} == {("ReadWriteOncePod",)}


def test_an_upgrade_is_validated_first_and_pauses_a_stateful_set_only_while_it_works_on_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    overlay = own_overlay(tmp_path)
    file = overlay / "kustomization.yaml"
    file.write_text(file.read_text().replace('newTag: "1"', 'newTag: "2"'))
    paused: list[str] = []

    def instead_of_relabelling(_: object, stateful_set: Object) -> None:
        sets = stored(kubectl, "statefulsets")
        paused.extend(name for name in sets if sets[name]["spec"]["updateStrategy"]["type"] == "OnDelete")
        product.Kubectl("bookstore").apply([stateful_set])

    def tags() -> set[str]:
        workloads = stored(kubectl, "statefulsets,deployments").values()
        return {found["spec"]["template"]["spec"]["containers"][0]["image"][-1] for found in workloads}

    # This server has no controllers, so nothing that the command waits for happens.
    monkeypatch.setattr(upgrade.Upgrade, "_relabel_and_resume", instead_of_relabelling)
    monkeypatch.setattr(upgrade.Upgrade, "_replace_next_pod", lambda *_: False)
    monkeypatch.setattr(upgrade.Upgrade, "_read", lambda *_: ())
    monkeypatch.setattr(health, "check_deployment", lambda: None)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setenv("KUBECACHEDIR", str(tmp_path / "cache"))
    run = upgrade.Upgrade(product.Kubectl(), overlay, lambda _: None).run
    with api_server(tmp_path) as kubectl:
        kubectl("apply", "--kustomize", PRODUCTION)
        valid = file.read_text()
        immutable = "- {op: replace, path: /spec/serviceName, value: other}"
        file.write_text(f"{valid}  - {{target: {{kind: StatefulSet, name: payment}}, patch: '{immutable}'}}\n")
        with pytest.raises(product.KubectlError, match="forbidden"):
            run()
        assert tags() == {"1"}

        file.write_text(valid)
        run()
        assert tags() == {"2"}
        assert paused == ["postgres", "db-node", "order-queue", "order-executor", "payment"]
