"""Prints the Secrets for the manifests: `python -m deploy.kubernetes.secrets DIRECTORY | kubectl apply --filename -`.

The output has no certificates. The Deployment `authority` issues and renews them, and reads the directory's certificate
authority only once, as a seed. So you can run the command again at any time, for example to change a key.
"""

import argparse
import base64
import json
from pathlib import Path
from typing import Any, Final

from deploy.compose_file import Process
from deploy.kubernetes import certificates
from deploy.kubernetes.certificates import REPLICAS_MAX as REPLICAS_MAX  # noqa: PLC0414 a released name
from deploy.secret_files import SecretFiles
from utils.identity.distribution import CertificateOwner

_HOLDERS: Final = (
    "orchestrator", "payment", "fraud_detection", "suggestions", "order_queue", "postgres", "back_office", "operator",
)  # fmt: skip


def workload_of(process: Process) -> str:
    return certificates.workload_name(process.module, process.node_id)


def hosts_of(process: Process) -> tuple[str, ...]:
    return certificates.host_names(process.module, process.node_id)


def member_of(process: Process) -> CertificateOwner:
    return certificates.owner(process.module, process.node_id)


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


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m deploy.kubernetes.secrets", description=__doc__)
    parser.add_argument("directory", type=Path, help="where the secrets are kept")
    parser.add_argument("--namespace", default="bookstore")
    arguments = parser.parse_args()
    files = SecretFiles(arguments.directory)
    files.make([])
    print(json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests(files, arguments.namespace)}))


if __name__ == "__main__":
    main()
