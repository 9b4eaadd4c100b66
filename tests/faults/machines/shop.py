"""The shop on the test cluster. It is installed and operated with the commands of docs/operate/kubernetes.md."""

import base64
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml

from bookstore.launcher.system import DB_NODES, QUEUE_NODES
from tests.faults.machines.cluster import CONTROL_ADDRESS, KEYS, POD_LOGS, STATE, Cluster, is_ready
from tests.faults.machines.programs import CACHE, run, unpack_images
from tests.support.compose import BUILD_TIMEOUT_S, ROOT, Compose
from tests.support.released import PREVIOUS_RELEASE, archive_of, unpack_unchanged
from tests.support.waiting import eventually
from utils.cluster.topology import PAYMENT
from utils.identity.files import CERTIFICATE, TlsFiles
from utils.rpc.transport import MutualTls, use_credentials
from utils.storage.durable_files import write_file

# With this lifetime, the certificates are renewed under load, every 7.5 minutes.
CERTIFICATE_HOURS = 0.25
READY_TIMEOUT_S = 420
# Listing the pods takes much CPU time, which the machines need most while pods start.
_POLL_S = 5.0
# The run installs this release, and upgrades it to the checkout. Both names are tags of the images.
RELEASE = PREVIOUS_RELEASE
_CHECKOUT = "checkout"
_RELEASED_CODE = CACHE / RELEASE
_IMAGES = ("services", "suggestions", "postgres", "frontend")
_PAYMENT_NODES = ("payment_1", "payment_2", "payment_3")
# The processes that the run calls directly, as the owner or to collect evidence.
_HOSTS = {
    **{node: f"order-queue-{node[-1]}.order-queue:50054" for node in QUEUE_NODES},
    **{node: f"db-node-{node[-1]}.db-node:50052" for node in DB_NODES},
    **{node: f"payment-{node[-1]}.payment:50053" for node in _PAYMENT_NODES},
    "postgres": "postgres:5432",
}
_PORTS = {name: port for port, name in enumerate(_HOSTS, 16_000)}
FORWARDS = {_PORTS[name]: host.replace(":", ".bookstore.svc.cluster.local:") for name, host in _HOSTS.items()}
_MANIFESTS = STATE / "kubernetes"
_OVERLAY = _MANIFESTS / "overlays" / "mine"
_SECRETS = STATE / "authority"
_OPERATOR = STATE / "operator"


def build_images() -> None:
    """Stands in for `docker push`, because the cluster reaches no registry."""
    shutil.rmtree(_RELEASED_CODE, ignore_errors=True)
    _RELEASED_CODE.mkdir()
    unpack_unchanged(archive_of(RELEASE), _RELEASED_CODE)
    if not all(run("docker", "images", "--quiet", f"bookstore-{name}:{RELEASE}") for name in _IMAGES):
        _build(_RELEASED_CODE, RELEASE)
    _build(ROOT, _CHECKOUT)
    images = [f"bookstore-{name}:{tag}" for name in _IMAGES for tag in (RELEASE, _CHECKOUT)]
    unpack_images({image: f"registry.example.org/{image}" for image in images})


def _build(code: Path, tag: str) -> None:
    Compose("--project-directory", str(code))("build", "secrets", *_IMAGES[1:], timeout_s=BUILD_TIMEOUT_S)
    for name in _IMAGES:
        run("docker", "tag", f"bookstore-{name}:latest", f"bookstore-{name}:{tag}")


class KubernetesShop:
    """Provides what the chaos run's Observer needs. `secrets` are variables for `deploy.kubernetes.secrets`."""

    def __init__(self, cluster: Cluster, secrets: Mapping[str, str], settings: Mapping[str, str]) -> None:
        self._cluster, self._kubectl, self._secrets, self._settings = cluster, cluster.kubectl, secrets, settings
        # Every certificate that the operator has had.
        self.certificates: set[bytes] = set()

    def install(self) -> None:
        """Installs the release, with its own manifests and secrets."""
        self._write_manifests(_RELEASED_CODE, RELEASE)
        self._kubectl("apply", "--filename", _MANIFESTS / "base" / "namespace.yaml")
        self._apply_secrets(_RELEASED_CODE)
        self._kubectl("apply", "--kustomize", _OVERLAY)
        self._finish_installation()

    def upgrade(self, say: Callable[[str], None]) -> None:
        """Upgrades to the checkout. The command is killed once, while the queue has nodes of both versions."""
        self._write_manifests(ROOT, _CHECKOUT)
        self._apply_secrets(ROOT)
        assert self._run_upgrade(say, kill_after="replacing order-queue-") < 0, "the upgrade did not reach the queue"
        assert {it["spec"]["updateStrategy"]["type"] for it in self._cluster.items("statefulsets")} == {"RollingUpdate"}
        say("the command was killed; running it again")
        assert self._run_upgrade(say) == 0, "the upgrade failed"
        pods = [pod for pod in self._cluster.items("pods") if "deletionTimestamp" not in pod["metadata"]]
        assert {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pods} == {_CHECKOUT}
        finished = self.command("upgrade", "finish", workload="backups")
        assert "The upgrade is finished" in finished, finished

    def replace_machine(self, worker: str) -> None:
        """Performs the only manual steps of a run, after `worker` has died for good."""
        volumes = [it for it in self._cluster.items("persistentvolumes") if it["metadata"]["name"].startswith(worker)]
        claims = [it["spec"]["claimRef"]["name"] for it in volumes if it["status"]["phase"] == "Bound"]
        self._kubectl("delete", "persistentvolumeclaims", "--wait=false", *claims)
        self._kubectl("delete", "pods", "--force", f"--field-selector=spec.nodeName={worker}")
        self._kubectl("delete", "node", worker)
        self._cluster.replace(worker)
        if "backups" in claims:
            self._kubectl("apply", "--kustomize", _OVERLAY)
        self.wait_until_ready()
        # With an unchanged overlay, the command restarts nothing, and succeeds once every node has recovered.
        assert self._run_upgrade(lambda _: None) == 0, "a node has not recovered"

    def back_up_and_restore(self) -> None:
        """Takes a backup off the cluster, deletes the whole shop, and restores it."""
        backup = STATE / "shop.backup"
        (pod,) = self.placement()["backups"]
        files = [name for name in self._kubectl("exec", pod, "--", "ls").split() if "before-upgrade" not in name]
        assert any(".backup" in name for name in files), "the schedule has written no backup"
        self.command("backup", backup.name, workload="backups")
        self._kubectl("cp", f"{pod}:/backups/{backup.name}", backup)
        self._kubectl("delete", "namespace", "bookstore")
        shutil.rmtree(_SECRETS)
        restore = (sys.executable, "-m", "deploy.kubernetes.restore", backup, _SECRETS, "--kustomize", _OVERLAY)
        run(*restore, timeout_s=1_200, **self._secrets, **self._cluster.environment)
        self._finish_installation()

    def command(self, *arguments: str, workload: str = "operator") -> str:
        return self._kubectl("exec", f"deployment/{workload}", "--", "bookstore", *arguments)

    def placement(self) -> dict[str, dict[str, str]]:
        """Returns the ready pods as {workload: {pod: machine}}."""
        found: dict[str, dict[str, str]] = {}
        for pod in self._cluster.items("pods"):
            if is_ready(pod) and "deletionTimestamp" not in pod["metadata"]:
                found.setdefault(pod["metadata"]["labels"]["app"], {})[pod["metadata"]["name"]] = pod["spec"][
                    "nodeName"
                ]
        return found

    def wait_until_ready(self) -> None:
        self._wait_for("statefulsets,deployments", (), "")

    def wait_until_moved(self, worker: str) -> None:
        """Waits until all stateless pods run on other machines. Backups are tied to their volume."""
        self._wait_for("deployments", ("backups",), worker)

    def renew_certificate(self) -> None:
        """Copies the operator's current certificate, with which this process calls the clusters."""
        files = json.loads(self._kubectl("get", "secret", "operator-tls", "--output=json"))["data"]
        if files[CERTIFICATE] not in self.certificates:
            self.certificates.add(files[CERTIFICATE])
            _OPERATOR.mkdir(exist_ok=True)
            for name, content in files.items():
                write_file(_OPERATOR / name, base64.b64decode(content), mode=0o600)
            use_credentials(MutualTls(TlsFiles(_OPERATOR), host="localhost"))

    def address(self, name: str) -> str:
        return ",".join(f"{CONTROL_ADDRESS}:{_PORTS[node]}" for node in (_PAYMENT_NODES if name == PAYMENT else [name]))

    @property
    def database_url(self) -> str:
        return (
            (_SECRETS / "secrets" / "database_url")
            .read_text()
            .strip()
            .replace("postgres:5432", self.address("postgres"))
        )

    def logged(self, _name: str) -> tuple[str, ...]:
        """Kubernetes deletes old logs, so they cannot show the order in which the queue dispatched."""
        return ()

    def alarms(self) -> Iterator[str]:
        """Yields the alarms in the pods' logs, including those of replaced pods."""
        self._cluster.keep_logs()
        for path in POD_LOGS.glob("*/*.log"):
            for line in path.read_text(errors="replace").splitlines():
                if '"event": "alarm: ' in line:
                    yield line[line.index("{") :]

    def _write_manifests(self, code: Path, tag: str) -> None:
        shutil.rmtree(_MANIFESTS, ignore_errors=True)
        shutil.copytree(code / "deploy" / "kubernetes", _MANIFESTS)
        shutil.copytree(_MANIFESTS / "overlays" / "production", _OVERLAY)
        overlay = yaml.safe_load((_OVERLAY / "kustomization.yaml").read_text())
        for image in overlay["images"]:
            image["newTag"] = tag
        lifetime = {
            "op": "replace",
            "path": "/spec/template/spec/containers/0/env/0/value",
            "value": str(CERTIFICATE_HOURS),
        }
        overlay["patches"].append(
            {"target": {"kind": "Deployment", "name": "authority"}, "patch": json.dumps([lifetime])}
        )
        generator = next(it for it in overlay["configMapGenerator"] if it["name"] == "settings")
        generator["literals"] += [f"{name}={value}" for name, value in self._settings.items()]
        (_OVERLAY / "kustomization.yaml").write_text(yaml.safe_dump(overlay))

    def _apply_secrets(self, code: Path) -> None:
        variables = {**self._secrets, **self._cluster.environment}
        secrets = run(sys.executable, "-m", "deploy.kubernetes.secrets", _SECRETS, cwd=code, **variables)
        self._kubectl("apply", "--filename=-", stdin=secrets)

    def _run_upgrade(self, say: Callable[[str], None], kill_after: str = "") -> int:
        """Returns the command's exit status. It is negative if a line had `kill_after`."""
        command = (sys.executable, "-m", "deploy.kubernetes.upgrade", "--kustomize", _OVERLAY)
        environment = os.environ | self._cluster.environment
        with subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True) as process:
            for line in process.stdout:
                say(line.rstrip())
                if kill_after and kill_after in line:
                    process.kill()
        return process.returncode

    def _finish_installation(self) -> None:
        self._kubectl("create", "secret", "tls", "shop-tls", f"--cert={KEYS / 'all.crt'}", f"--key={KEYS / 'all.key'}")
        self.wait_until_ready()
        self.renew_certificate()

    def _wait_for(self, kinds: str, exempt: tuple[str, ...], dead_worker: str) -> None:
        def missing() -> list[str]:
            placement = self.placement()
            return [
                name
                for workload in self._cluster.items(kinds)
                if (name := workload["metadata"]["name"]) not in exempt
                and not _is_complete(workload, [it for it in placement.get(name, {}).values() if it != dead_worker])
            ]

        eventually(lambda: not missing(), lambda: f"{', '.join(missing())} ready", READY_TIMEOUT_S, pause_s_min=_POLL_S)


def _is_complete(workload: Any, machines: list[str]) -> bool:
    status, wanted = workload["status"], workload["spec"]["replicas"]
    is_current = status.get("observedGeneration") == workload["metadata"]["generation"]
    return is_current and status.get("updatedReplicas") == status.get("replicas") == len(machines) == wanted
