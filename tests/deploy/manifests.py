"""Reads the manifests as a cluster would: pods with their environments, and services."""

import functools
import re
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from deploy.compose_file import ROOT
from tests.deploy.kustomization import Object, built

KUBERNETES = ROOT / "deploy" / "kubernetes"
BASE = KUBERNETES / "base"
OVERLAYS = tuple(sorted(path.parent for path in (KUBERNETES / "overlays").glob("*/kustomization.yaml")))
PRODUCTION = KUBERNETES / "overlays" / "production"
CLUSTERS = ("order-queue", "order-executor", "db-node", "payment")
VERIFICATION_SERVICES = ("transaction-verification", "fraud-detection", "suggestions")
_REFERENCE = re.compile(r"\$\((\w+)\)")
_POD_INDEX = "metadata.labels['apps.kubernetes.io/pod-index']"


def own_overlay(folder: Path) -> Path:
    """Copies deploy/kubernetes into `folder`, and returns the production overlay of the copy."""
    return shutil.copytree(KUBERNETES, folder / "kubernetes") / PRODUCTION.relative_to(KUBERNETES)


def with_external_postgres(folder: Path) -> Path:
    """Returns a copy of the production overlay in which the component's line is no longer a comment."""
    file = own_overlay(folder) / "kustomization.yaml"
    file.write_text(file.read_text().replace("# - ../../components/external", "- ../../components/external"))
    return file.parent


@functools.cache
def objects(directory: Path) -> tuple[Object, ...]:
    return tuple(built(directory))


def of_kind(directory: Path, *kinds: str) -> dict[str, Object]:
    """Returns objects by name."""
    return {found["metadata"]["name"]: found for found in objects(directory) if found["kind"] in kinds}


@dataclass(frozen=True)
class Pod:
    """`host` is the pod's stable DNS name, or "" if the pod is not part of a StatefulSet."""

    workload: str
    host: str
    index: int
    spec: Object
    labels: Mapping[str, str]
    environment: Mapping[str, str]

    @property
    def container(self) -> Object:
        (container,) = self.spec["containers"]
        assert isinstance(container, dict)
        return container

    @property
    def ports(self) -> dict[str, int]:
        return {port["name"]: port["containerPort"] for port in self.container.get("ports", ())}

    @property
    def command(self) -> list[str]:
        return [_expanded(word, self.environment) for word in self.container["command"]]

    def selected_by(self, selector: Mapping[str, object]) -> bool:
        """Returns whether the label selector matches this pod. An empty selector matches every pod."""
        assert selector.keys() <= {"matchLabels", "matchExpressions"}
        expressions: list[Object] = selector.get("matchExpressions", [])
        labels: Mapping[str, str] = selector.get("matchLabels", {})
        assert all(expression["operator"] == "In" for expression in expressions)
        return labels.items() <= self.labels.items() and all(
            self.labels.get(expression["key"]) in expression["values"] for expression in expressions
        )


@functools.cache
def pods(directory: Path) -> tuple[Pod, ...]:
    return tuple(_pods(directory))


def _pods(directory: Path) -> Iterator[Pod]:
    for name, workload in of_kind(directory, "StatefulSet", "Deployment").items():
        spec = workload["spec"]
        first = spec.get("ordinals", {}).get("start", 0)
        for index in range(first, first + spec["replicas"]):
            template = spec["template"]
            host = f"{name}-{index}.{spec['serviceName']}" if workload["kind"] == "StatefulSet" else ""
            environment = _environment(directory, template["spec"]["containers"][0], index)
            yield Pod(name, host, index, template["spec"], template["metadata"]["labels"], environment)


def _environment(directory: Path, container: Object, index: int) -> dict[str, str]:
    maps = of_kind(directory, "ConfigMap")
    environment: dict[str, str] = {}
    for source in container.get("envFrom", ()):
        environment |= maps[source["configMapRef"]["name"]]["data"]
    for variable in container.get("env", ()):
        if "value" in variable:
            value = _expanded(variable["value"], environment)
        else:
            assert variable["valueFrom"] == {"fieldRef": {"fieldPath": _POD_INDEX}}
            value = str(index)
        environment[variable["name"]] = value
    return environment


def _expanded(text: str, environment: Mapping[str, str]) -> str:
    """A reference to an undefined variable is an error here, although Kubernetes would just leave it unexpanded."""
    return _REFERENCE.sub(lambda found: environment[found[1]], text)
