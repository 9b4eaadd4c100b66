"""Prints the Secrets for the manifests: `python -m deploy.kubernetes.secrets DIRECTORY | kubectl apply --filename -`.

The output has no certificates. The Deployment `authority` issues and renews them, and reads the directory's certificate
authority only once, as a seed. So you can run the command again at any time, for example to change a key.

The command prints nothing if the shop in kubectl's current cluster has other keys than the directory.
"""

import argparse
import base64
import json
import sys
from pathlib import Path
from typing import Any, Final

from deploy.kubernetes.kubectl import Kubectl, KubectlError
from deploy.secret_files import SHOP_KEYS, SecretFiles

_HOLDERS: Final = (
    "orchestrator", "payment", "fraud_detection", "suggestions", "order_queue", "postgres", "back_office", "operator",
)  # fmt: skip
_TIMEOUT: Final = "--request-timeout=10s"


def secrets(files: SecretFiles) -> dict[str, dict[str, bytes]]:
    """Returns the Secrets as {Secret name: {file name: content}}."""
    paths = {**{holder: files.granted(holder) for holder in _HOLDERS}, "authority": files.authority()}
    return {
        f"{holder.replace('_', '-')}-secrets": {path.name: path.read_bytes() for path in granted}
        for holder, granted in paths.items()
    }


def manifests(files: SecretFiles, namespace: str) -> list[dict[str, Any]]:
    return [
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "namespace": namespace},
            "data": {key: base64.b64encode(value).decode() for key, value in values.items()},
        }
        for name, values in secrets(files).items()
    ]


def _deployed_keys(namespace: str) -> set[bytes]:
    """Returns no keys for a new shop, or if the cluster cannot be asked: the output may be meant for another tool."""
    kubectl = Kubectl(namespace)
    try:
        # Without a context, kubectl would call localhost:8080.
        kubectl.run("config", "current-context")
        found = kubectl.run("get", "secret/operator-secrets", "--ignore-not-found", "--output=json", _TIMEOUT)
    except (KubectlError, OSError) as error:
        print(f"Warning: the keys were not compared with the cluster's: {error}", file=sys.stderr)
        return set()
    data = json.loads(found).get("data", {}) if found.strip() else {}
    return {base64.b64decode(data[name]).strip() for name in SHOP_KEYS if name in data}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m deploy.kubernetes.secrets", description=__doc__)
    parser.add_argument("directory", type=Path, help="where the secrets are kept")
    parser.add_argument("--namespace", default="bookstore")
    arguments = parser.parse_args()
    files = SecretFiles(arguments.directory)
    files.make([])
    deployed = _deployed_keys(arguments.namespace)
    if deployed and deployed.isdisjoint(files.shop_keys()):
        sys.exit(
            f"The shop in the namespace {arguments.namespace} has other keys than {arguments.directory}, and would "
            "lose its customers' addresses and its secrets. Name the shop's own directory, or select another cluster "
            "with KUBECONFIG. If the directory is lost, see docs/operate/kubernetes.md#secrets."
        )
    print(json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests(files, arguments.namespace)}))


if __name__ == "__main__":
    main()
