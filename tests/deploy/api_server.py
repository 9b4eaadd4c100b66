"""A real kube-apiserver with its etcd, on loopback. It has no kubelet and no controllers, so no pod runs."""

import json
import os
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from bookstore.launcher.ports import is_in_use, reserve_ports
from tests.support.needs import needs
from tests.support.waiting import eventually

needs_kubernetes = needs(
    "kubernetes",
    is_there=all(map(shutil.which, ("kube-apiserver", "kubectl", "etcd"))),
    otherwise="kube-apiserver, kubectl or etcd is not installed (see docs/operate/kubernetes.md)",
)
_START_TIMEOUT_S = 120.0


class KubectlError(Exception):
    """A kubectl command failed or warned. The exception's message is what kubectl wrote to standard error."""


class Kubectl:
    """Runs kubectl with the kubeconfig in `home`, in the namespace `bookstore`."""

    def __init__(self, home: Path) -> None:
        self._home = home

    def __call__(self, *arguments: str | Path, stdin: str = "") -> str:
        """Returns kubectl's output. Raises KubectlError if the command fails or the server sends a warning."""
        done = subprocess.run(
            ["kubectl", f"--kubeconfig={self._home / 'kubeconfig'}", "--warnings-as-errors", *arguments],
            input=stdin,
            env=_environment(self._home),
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise KubectlError(done.stderr)
        return done.stdout


@contextmanager
def api_server(directory: Path) -> Iterator[Kubectl]:
    """Yields an administrator's kubectl when the server is ready. Data and logs are in `directory`."""
    port, etcd_port, peer_port = reserve_ports(3)
    etcd_url, peer_url = f"http://127.0.0.1:{etcd_port}", f"http://127.0.0.1:{peer_port}"
    _write_credentials(directory, port)
    etcd = (
        "etcd",
        "--data-dir=etcd",
        f"--listen-client-urls={etcd_url}",
        f"--advertise-client-urls={etcd_url}",
        f"--listen-peer-urls={peer_url}",
        f"--initial-advertise-peer-urls={peer_url}",
        f"--initial-cluster=default={peer_url}",
    )
    server = (
        "kube-apiserver",
        f"--etcd-servers={etcd_url}",
        "--bind-address=127.0.0.1",
        f"--secure-port={port}",
        "--advertise-address=127.0.0.1",
        # Turn off the endpoint reconciler. It would publish the server's loopback address as an endpoint, which
        # Kubernetes forbids.
        "--endpoint-reconciler-type=none",
        "--cert-dir=.",
        "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC",
        f"--service-account-issuer=https://127.0.0.1:{port}",
        "--service-account-key-file=accounts.key",
        "--service-account-signing-key-file=accounts.key",
        "--service-cluster-ip-range=10.96.0.0/24",
        # Allow privileged pods, as most clusters do. Otherwise the API server's validation would refuse such pods, and
        # the pod security check would never see them.
        "--allow-privileged",
    )
    kubectl = Kubectl(directory)
    with ExitStack() as stack:
        processes = [stack.enter_context(_running(command, directory)) for command in (etcd, server)]

        def is_ready() -> bool:
            assert all(process.poll() is None for process in processes), f"a server exited: see {directory}/*.log"
            try:
                return is_in_use(port) and kubectl("get", "--raw=/readyz") == "ok"
            except KubectlError:
                return False

        eventually(is_ready, f"the API server is ready (see {directory}/*.log)", _START_TIMEOUT_S)
        yield kubectl


def _write_credentials(directory: Path, port: int) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    (directory / "accounts.key").write_bytes(pem)
    token = secrets.token_hex()
    (directory / "tokens.csv").write_text(f"{token},test,test,system:masters\n")
    # The server writes its self-signed certificate when it starts.
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "apiserver.crt"}
    kubeconfig = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "bookstore"}}],
        "current-context": "test",
    }
    (directory / "kubeconfig").write_text(json.dumps(kubeconfig))


@contextmanager
def _running(command: tuple[str, ...], directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    with (
        (directory / f"{command[0]}.log").open("wb") as log,
        subprocess.Popen(command, cwd=directory, env=_environment(directory), stdout=log, stderr=log) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def _environment(home: Path) -> dict[str, str]:
    """Returns a minimal environment, without the user's settings for proxies, clusters and etcd."""
    return {"PATH": os.environ["PATH"], "HOME": str(home)}
