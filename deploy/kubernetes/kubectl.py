"""Runs kubectl in one namespace, with the user's kubeconfig."""

import json
import subprocess
from pathlib import Path
from typing import Any, TypeAlias

import yaml

Object: TypeAlias = dict[str, Any]


def name_of(found: Object) -> str:
    return str(found["metadata"]["name"])


class KubectlError(Exception):
    """The message is what kubectl, or the command in a pod, wrote to standard error."""


class Kubectl:
    """All methods raise KubectlError, or OSError if kubectl is not installed."""

    def __init__(self, namespace: str = "") -> None:
        self.namespace = namespace

    def run(self, *arguments: str, stdin: bytes | Path = b"") -> bytes:
        command = ["kubectl", f"--namespace={self.namespace}", *arguments]
        if isinstance(stdin, Path):
            with stdin.open("rb") as file:
                done = subprocess.run(command, stdin=file, capture_output=True, check=False)
        else:
            done = subprocess.run(command, input=stdin, capture_output=True, check=False)
        if done.returncode:
            raise KubectlError(f"kubectl {' '.join(arguments[:2])}: {done.stderr.decode(errors='replace').strip()}")
        return done.stdout

    def kustomize(self, overlay: Path) -> list[Object]:
        return list(yaml.safe_load_all(self.run("kustomize", str(overlay))))

    def get(self, kinds: str, *options: str) -> list[Object]:
        items: list[Object] = json.loads(self.run("get", kinds, *options, "--output=json"))["items"]
        return items

    def apply(self, objects: list[Object], *options: str) -> None:
        listed = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.run("apply", "--filename=-", *options, stdin=json.dumps(listed).encode())

    def save(self, found: Object) -> Object:
        """Creates the object. If it has a resourceVersion, replaces that version instead. Returns the new version."""
        verb = "replace" if "resourceVersion" in found["metadata"] else "create"
        saved: Object = json.loads(self.run(verb, "--filename=-", "--output=json", stdin=json.dumps(found).encode()))
        return saved

    def delete(self, *names: str) -> None:
        """Returns when the objects and their pods are gone. A name has the form `kind/name`."""
        if names:
            self.run("delete", *names, "--ignore-not-found", "--cascade=foreground", "--timeout=5m")

    def evict(self, pod: Object) -> None:
        """Stops the pod if its disruption budget allows that, and if no other pod has taken its name."""
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name_of(pod)},
            "deleteOptions": {"preconditions": {"uid": pod["metadata"]["uid"]}},
        }
        path = f"/api/v1/namespaces/{self.namespace}/pods/{name_of(pod)}/eviction"
        self.run("create", f"--raw={path}", "--filename=-", stdin=json.dumps(eviction).encode())

    def shell(self, pod: str, script: str, stdin: bytes | Path = b"") -> bytes:
        """Runs `script` in the pod's working directory, and stops at its first error."""
        return self.run("exec", pod, *(["--stdin"] if stdin else []), "--", "sh", "-ec", script, stdin=stdin)
