"""Prints the Secrets for the manifests: `python -m deploy.kubernetes.secrets DIRECTORY | kubectl apply --filename -`.

Run the command again to renew certificates that are due. Pods read the new certificates within two minutes, without a
restart.
"""

import argparse
import base64
import json
import re
from pathlib import Path
from typing import Final

from deploy.compose_file import Process, processes
from deploy.secret_files import SecretFiles
from utils.identity.distribution import CertificateOwner

_NODE: Final = re.compile(r"\D+(\d+)")
# The certificates of the orchestrator and the verification services include host names for this many replicas.
REPLICAS_MAX: Final = 8
_HOLDERS: Final = ("orchestrator", "payment", "fraud_detection", "suggestions", "order_queue", "postgres")


def workload_of(process: Process) -> str:
    """Returns the name of the process's StatefulSet and Service. Names in Kubernetes have no underscores."""
    return (process.module if _NODE.fullmatch(process.node_id) else process.node_id).replace("_", "-")


def hosts_of(process: Process) -> tuple[str, ...]:
    """Returns the host names at which others reach the process."""
    workload = workload_of(process)
    if number := _NODE.fullmatch(process.node_id):
        return (f"{workload}-{number[1]}.{workload}",)
    return (workload, *(f"{workload}-{number}.{workload}" for number in range(REPLICAS_MAX)))


def member_of(process: Process) -> CertificateOwner:
    return CertificateOwner.parse(f"{process.module}/{process.node_id}={','.join(hosts_of(process))}")


def secrets(files: SecretFiles) -> dict[str, dict[str, bytes]]:
    """Returns the Secrets as {Secret name: {file name: content}}."""
    made = {
        f"{holder.replace('_', '-')}-secrets": {path.name: path.read_bytes() for path in files.granted(holder)}
        for holder in _HOLDERS
    }
    for process in processes():
        # The nodes of a cluster share a Secret.
        prefix = f"{process.node_id}." if _NODE.fullmatch(process.node_id) else ""
        into = made.setdefault(f"{workload_of(process)}-tls", {})
        into.update({prefix + path.name: path.read_bytes() for path in files.tls(process.node_id)})
    return made


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m deploy.kubernetes.secrets", description=__doc__)
    parser.add_argument("directory", type=Path, help="where secrets and the certificate authority are kept")
    parser.add_argument("--namespace", default="bookstore")
    arguments = parser.parse_args()
    files = SecretFiles(arguments.directory)
    files.make(map(member_of, processes()))
    items = [
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "namespace": arguments.namespace},
            "data": {key: base64.b64encode(value).decode() for key, value in values.items()},
        }
        for name, values in secrets(files).items()
    ]
    print(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


if __name__ == "__main__":
    main()
