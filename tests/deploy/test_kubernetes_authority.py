"""The authority against a real API server, with the service account and the role of its manifest."""

import base64
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest

from bookstore.launcher.ports import reserve_ports
from deploy.compose_file import ROOT
from deploy.kubernetes.certificates import TLS_SECRETS
from deploy.kubernetes.renewal import CA_SECRET, Renewer
from deploy.kubernetes.secret_store import ApiError, SecretChangedError, SecretStore
from tests.deploy.api_server import Kubectl, api_server, needs_kubernetes
from tests.deploy.certificate_secrets import Secrets, assert_all_trust_each_other, certificates, issuers
from tests.deploy.manifests import BASE
from tests.support.waiting import eventually

pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow, needs_kubernetes]


@dataclass
class Cluster:
    kubectl: Kubectl
    url: str
    account: Path
    directory: Path

    def install(self) -> None:
        command = [sys.executable, "-m", "deploy.kubernetes.secrets", self.directory]
        secrets = subprocess.check_output(command, cwd=ROOT, env=os.environ | {"KUBECONFIG": os.devnull}, text=True)
        self.kubectl("apply", "--filename=-", stdin=secrets)
        self.kubectl("apply", "--kustomize", BASE)

    def rotate_token(self) -> None:
        (self.account / "token").write_text(self.kubectl("create", "token", "authority"))

    def secrets(self) -> Secrets:
        return {
            name: {key: base64.b64decode(text) for key, text in found.get("data", {}).items()}
            for found in json.loads(self.kubectl("get", "secrets", "--output=json"))["items"]
            if (name := found["metadata"]["name"]) in {CA_SECRET, *TLS_SECRETS}
        }


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    home, account, directory = map(tmp_path_factory.mktemp, ("kubernetes", "account", "secrets"))
    with api_server(home) as kubectl:
        url = json.loads((home / "kubeconfig").read_text())["clusters"][0]["cluster"]["server"]
        cluster = Cluster(kubectl, url, account, directory)
        kubectl("apply", "--filename", BASE / "namespace.yaml")
        cluster.install()
        (account / "ca.crt").write_bytes((home / "apiserver.crt").read_bytes())
        (account / "namespace").write_text("bookstore")
        cluster.rotate_token()
        yield cluster


def test_a_year_of_renewals_survives_the_install_commands(cluster: Cluster) -> None:
    now, store = datetime.now(UTC), SecretStore(cluster.url, cluster.account)
    seed = cluster.directory / "authority"
    renewer = Renewer(store, seed, lifetime=timedelta(days=30), overlap=timedelta(hours=1), now=lambda: now)
    state: Secrets = {}
    for _ in range(20):
        now += timedelta(days=20)
        renewer.renew()
        before, state = state, cluster.secrets()
        assert_all_trust_each_other(before, state)
        assert all(each.not_valid_after_utc > now + timedelta(days=15) for each in certificates(state))
    assert issuers(state) == {"2"}
    cluster.install()
    renewer.renew()
    assert cluster.secrets() == state

    stale = store.read(CA_SECRET)
    store.replace(stale, {**stale.data, "note": b""})
    with pytest.raises(SecretChangedError):
        store.replace(stale, {})
    for name in ("payment-secrets", "another-tls"):
        with pytest.raises(ApiError, match="403"):
            store.read(name)


def test_the_pod_is_not_ready_while_renewal_fails_and_recovers_with_a_new_token(cluster: Cluster) -> None:
    (port,) = reserve_ports(1)
    environment = {
        "PATH": os.environ["PATH"],
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "KUBERNETES_SERVICE_PORT": cluster.url.rpartition(":")[2],
        "SERVICE_ACCOUNT_DIR": str(cluster.account),
        "AUTHORITY_DIR": str(cluster.directory / "authority"),
        "HEALTH_PORT": str(port),
        "CERTIFICATE_HOURS": "0.1",
    }

    def status(path: str) -> int:
        try:
            return httpx.get(f"http://127.0.0.1:{port}{path}", trust_env=False).status_code
        except httpx.TransportError:
            return 0

    command, log = [sys.executable, "-m", "deploy.kubernetes.authority"], cluster.account / "log"
    with log.open("w") as file, subprocess.Popen(command, cwd=ROOT, env=environment, stdout=file, stderr=file) as pod:
        try:
            eventually(lambda: status("/readyz") == 200, "the authority is ready", 120)
            assert cluster.secrets().keys() == {CA_SECRET, *TLS_SECRETS}
            (cluster.account / "token").write_text("expired")
            eventually(lambda: status("/readyz") == 503, "the authority is not ready", 120)
            assert status("/livez") == 200
            files = cluster.secrets()["payment-tls"].keys()
            assert files
            cluster.kubectl("delete", "secret", "payment-tls")
            cluster.rotate_token()
            eventually(lambda: status("/readyz") == 200, "the authority has recovered", 120)
            assert cluster.secrets()["payment-tls"].keys() == files
        finally:
            pod.terminate()
    assert pod.returncode == 0
    assert "401 Unauthorized" in log.read_text()
