"""Builds manifests as `kubectl kustomize` does, except that generated names have no hash.

It supports only what deploy/kubernetes uses. Anything else is an error.
"""

import copy
import re
from pathlib import Path
from typing import Any

import yaml

Object = dict[str, Any]


def built(directory: Path) -> list[Object]:
    """Builds the kustomization in `directory`, and returns its Kubernetes objects.

    Raises AssertionError if it uses an unsupported feature, or if a patch changes nothing.
    """
    return _build(directory).objects


def _build(directory: Path, parent: "_Build | None" = None) -> "_Build":
    """A component changes its `parent`."""
    described = yaml.safe_load((directory / "kustomization.yaml").read_text())
    version, kind = ("v1alpha1", "Component") if parent else ("v1beta1", "Kustomization")
    assert described.pop("apiVersion") == f"kustomize.config.k8s.io/{version}"
    assert described.pop("kind") == kind
    build = parent or _Build()
    for name in described.pop("resources"):
        path = directory / name
        build.objects += _build(path).objects if path.is_dir() else _read(path)
    for generator in described.pop("configMapGenerator", ()):
        build.generate(**generator)
    for name in described.pop("components", ()):
        _build(directory / name, build)
    for patch in described.pop("patches", ()):
        assert patch.keys() <= {"path", "patch", "target"}
        text = patch.get("patch") or (directory / patch["path"]).read_text()
        build.patch(yaml.safe_load(text), **patch["target"])
    for image in described.pop("images", ()):
        build.image(image["name"], f"{image['newName']}:{image['newTag']}")
    for replicas in described.pop("replicas", ()):
        (workload,) = [found for found in build.workloads() if found["metadata"]["name"] == replicas["name"]]
        workload["spec"]["replicas"] = replicas["count"]
    for replacement in described.pop("replacements", ()):
        build.replace(**replacement)
    if not parent:
        build.place(described.pop("namespace"))
    assert described == {}, f"{directory}: the tests do not know {sorted(described)}"
    return build


def _read(file: Path) -> list[Object]:
    """Replaces a List by its items. Each is a copy, so that a patch cannot reach another item through a YAML alias."""
    documents = yaml.safe_load_all(file.read_text())
    return [copy.deepcopy(item) for one in documents for item in (one["items"] if one["kind"] == "List" else [one])]


class _Build:
    def __init__(self) -> None:
        self.objects: list[Object] = []

    def matching(self, kind: str, name: str = ".*") -> list[Object]:
        return [
            found
            for found in self.objects
            if re.fullmatch(kind, found["kind"]) and re.fullmatch(name, found["metadata"]["name"])
        ]

    def generate(self, name: str, literals: list[str], behavior: str = "create") -> None:
        if behavior != "merge":
            self.objects.append({"apiVersion": "v1", "kind": "ConfigMap", "data": {}, "metadata": {"name": name}})
        pairs = dict(literal.split("=", 1) for literal in literals)
        assert len(pairs) == len(literals), f"{name} says something twice"
        (config_map,) = self.matching("ConfigMap", name)
        config_map["data"].update(pairs)

    def patch(self, operations: list[Object] | Object, kind: str, name: str = ".*") -> None:
        matched = self.matching(kind, name)
        assert matched, f"no {kind} is called {name}"
        for found in matched:
            if isinstance(operations, dict):
                assert operations["$patch"] == "delete"
                self.objects.remove(found)
                continue
            for operation in operations:
                _apply(found, **operation)

    def replace(self, source: Object, targets: list[Object]) -> None:
        (origin,) = self.matching(source["kind"], source["name"])
        value = _at(origin, source["fieldPath"].split("."))
        for target in targets:
            (found,) = self.matching(**target["select"])
            for path in target["fieldPaths"]:
                *parents, last = path.split(".")
                place, key = _at(found, parents), int(last) if last.isdigit() else last
                options = target.get("options")
                parts = place[key].split(options["delimiter"]) if options else [place[key]]
                parts[options["index"] if options else 0] = value
                place[key] = (options["delimiter"] if options else "").join(parts)

    def image(self, name: str, new: str) -> None:
        containers = [
            container
            for workload in self.workloads()
            for container in workload["spec"]["template"]["spec"]["containers"]
            if container["image"] == name
        ]
        # An overlay still names PostgreSQL's image when a component has removed PostgreSQL.
        assert containers or name == "bookstore-postgres", f"nothing has the image {name}"
        for container in containers:
            container["image"] = new

    def workloads(self) -> list[Object]:
        return self.matching("StatefulSet|Deployment")

    def place(self, namespace: str) -> None:
        for found in self.objects:
            if found["kind"] == "Namespace":
                found["metadata"]["name"] = namespace
            else:
                found["metadata"]["namespace"] = namespace
            for subject in found.get("subjects", ()):
                subject["namespace"] = namespace


def _at(place: Any, path: list[str]) -> Any:
    for name in path:
        place = place[int(name)] if isinstance(place, list) else place[name]
    return place


def _apply(target: Object, op: str, path: str, value: Any) -> None:
    """Applies one JSON Patch operation (RFC 6902). Supports only the operations that the manifests use."""
    *parents, last = path.strip("/").split("/")
    place = _at(target, parents)
    if isinstance(place, list):
        assert op == "add", f"{op} {path}"
        place.insert(len(place) if last == "-" else int(last), copy.deepcopy(value))
        return
    assert op == ("replace" if last in place else "add"), f"{op} {path} in {target['metadata']['name']}"
    place[last] = copy.deepcopy(value)
