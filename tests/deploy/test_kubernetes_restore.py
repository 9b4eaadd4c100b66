"""Restores through a real API server into a real PostgreSQL. Local directories and processes stand in for the pods."""

import base64
import contextlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg
import pyrage
import pytest

from bookstore.backup import keys
from bookstore.backup.restore import read_keys
from bookstore.shop.errors import InvalidInputError, RefusedError
from deploy.compose_file import ROOT
from deploy.kubernetes.kubectl import Kubectl, KubectlError
from deploy.kubernetes.restore import Restore
from deploy.kubernetes.staging import NODES, RESTORE, is_idle
from deploy.secret_files import SecretFiles
from tests.deploy.api_server import api_server, needs_kubernetes
from tests.deploy.manifests import KUBERNETES
from tests.support.postgres import running_postgres
from utils.cluster.engines import UNFINISHED_RESTORE
from utils.raft.io.storage import FileStorage

pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow, needs_kubernetes]

BACKUP = ROOT / "tests/e2e/version-1.backup"
OVERLAY = KUBERNETES / "overlays/production"


class KilledError(Exception):
    pass


class Cluster(Kubectl):
    """Does the work of the controllers and kubelets, and passes everything else to the API server."""

    def __init__(self, directory: Path, database_url: str) -> None:
        super().__init__("bookstore")
        self.directory = directory
        self.database_url = database_url
        self.kill_at: str | None = None
        program = directory / "bookstore"
        program.write_text(f'#!/bin/sh\nPYTHONPATH={ROOT} exec {sys.executable} -P -m bookstore "$@"\n')
        program.chmod(0o755)

    def run(self, *arguments: str, stdin: bytes | Path = b"") -> bytes:
        if self.kill_at and self.kill_at in " ".join(arguments):
            raise KilledError
        match arguments:
            case ("exec", pod, *_, script):
                return self._exec(pod, script, stdin if "--stdin" in arguments else b"")
            case ("rollout", "status", name, _):
                self._create_volumes(name.removeprefix("statefulset/"))
            case ("wait", *_):
                (self.directory / RESTORE).mkdir()
            case ("delete", *names):
                if f"pod/{RESTORE}" in names:
                    shutil.rmtree(self.directory / RESTORE, ignore_errors=True)
                # No garbage collector would finish a deletion in the foreground.
                return super().run(*arguments, "--cascade=background")
            case _:
                return super().run(*arguments, stdin=stdin)
        return b""

    def _create_volumes(self, name: str) -> None:
        stored = json.loads(super().run("get", f"statefulset/{name}", "--output=json"))
        (claim,) = stored["spec"]["volumeClaimTemplates"]
        first = stored["spec"].get("ordinals", {}).get("start", 0)
        pods = [f"{name}-{first + number}" for number in range(stored["spec"]["replicas"])]
        for pod in pods:
            (self.directory / pod / "lost+found").mkdir(parents=True, exist_ok=True)
        self.apply([claim | {"metadata": {"name": f"{claim['metadata']['name']}-{pod}"}} for pod in pods])
        self.apply([{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}}])

    def _exec(self, pod: str, script: str, stdin: bytes | Path) -> bytes:
        environment = {
            "PATH": f"{self.directory}:{os.environ['PATH']}",
            "REMOTE_SHOP": "on",
            "DATABASE_URL": self.database_url,
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        }
        data = stdin.read_bytes() if isinstance(stdin, Path) else stdin
        command = ["sh", "-ec", script]
        done = subprocess.run(
            command, cwd=self.directory / pod, env=environment, input=data, capture_output=True, check=False
        )
        if done.returncode:
            raise KubectlError(done.stderr.decode())
        return done.stdout

    def restore(self, backup: Path = BACKUP, identity: Path | None = None, secrets: str = "secrets") -> str:
        return Restore(self, OVERLAY, lambda _: None).run(backup, identity, SecretFiles(self.directory / secrets))

    def interrupt(self, at: str, restore: Callable[[], str]) -> None:
        self.kill_at = at
        with pytest.raises(KilledError):
            restore()
        self.kill_at = None

    def running_clusters(self) -> set[str]:
        return {found["metadata"]["name"] for found in self.get("statefulsets") if not is_idle(found)} & NODES.keys()

    def sql(self, statement: str) -> list[tuple[object, ...]]:
        with psycopg.connect(self.database_url) as connection:
            return connection.execute(statement.encode()).fetchall()


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    home = tmp_path_factory.mktemp("kubernetes")
    with api_server(home), running_postgres() as postgres, monkeypatch.context() as patch:
        patch.setenv("KUBECONFIG", str(home / "kubeconfig"))
        patch.setenv("KUBECACHEDIR", str(home / "cache"))
        yield Cluster(tmp_path_factory.mktemp("pods"), postgres.dsn)


def test_an_encrypted_backup_is_restored_however_often_the_command_is_interrupted(
    cluster: Cluster, tmp_path: Path
) -> None:
    recipients = keys.parse_recipients(keys.create_key(key := tmp_path / "key"))
    (encrypted := tmp_path / "backup").write_bytes(pyrage.encrypt(BACKUP.read_bytes(), recipients))
    with pytest.raises(InvalidInputError, match="is encrypted"):
        cluster.restore(encrypted)

    def restore() -> str:
        return cluster.restore(encrypted, key)

    for step in ("rollout status", "exec order-executor-2 --stdin"):
        cluster.interrupt(step, restore)
        assert cluster.get("deployments")[0]["metadata"]["name"] == "authority"
        assert cluster.running_clusters() == set()
    with pytest.raises(KubectlError, match="forbidden"):
        cluster.run("apply", "--kustomize", str(OVERLAY))
    assert cluster.running_clusters() == set()
    for step in (f"payment-2 -- sh -ec rm -f {UNFINISHED_RESTORE}", "apply --kustomize", "delete configmap/restore"):
        cluster.interrupt(step, restore)
    # The shop runs now, so its volumes must stay as they are.
    (later := cluster.directory / "db-node-1/raft/later").touch()
    with pytest.raises(RefusedError, match="another file"):
        cluster.restore()
    assert "000-021" in restore()
    later.unlink()

    assert cluster.running_clusters() == NODES.keys()
    assert cluster.get("pods") == []
    for name, pods in NODES.items():
        for pod, node in pods.items():
            found = {path.name for path in (cluster.directory / pod).iterdir()} - {"lost+found"}
            assert found == (set() if name == "payment" else {"raft"})
            if found:
                storage = FileStorage(cluster.directory / pod / "raft", cluster_id=name.replace("-", "_"), node_id=node)
                with contextlib.closing(storage):
                    assert storage.open().snapshot.data
    assert cluster.sql("SELECT digest FROM covers") == [("c0ffee",)]
    stored = json.loads(cluster.run("get", "secret/operator-secrets", "--output=json"))["data"]
    assert {name: base64.b64decode(stored[name]) for name in ("order_id_key", "fraud_key")} == read_keys(BACKUP)
    with pytest.raises(RefusedError, match="never overwrites a shop"):
        restore()


def test_the_data_of_another_shop_is_never_overwritten(cluster: Cluster) -> None:
    SecretFiles(cluster.directory / "other").make([])
    with pytest.raises(RefusedError, match="belongs to another shop"):
        cluster.restore(secrets="other")
    assert "bookstore" not in {found["metadata"]["name"] for found in cluster.get("namespaces")}

    (retained := cluster.directory / "payment-3/raft").mkdir(parents=True)
    with pytest.raises(KubectlError, match="its volume has data"):
        cluster.restore()
    retained.rmdir()

    cluster.interrupt("tar -czf", cluster.restore)
    cluster.sql("UPDATE covers SET image = 'another' RETURNING 1")
    with pytest.raises(KubectlError, match="PostgreSQL has the orders"):
        cluster.restore()
    assert cluster.sql("SELECT image FROM covers") == [(b"another",)]
    assert cluster.running_clusters() == set()
