"""A real Kubernetes cluster on one host: a control plane and three workers, each in a Docker container."""

import base64
import json
import os
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

from tests.faults.machines.programs import CACHE, NODE_FILES, NODE_IMAGE, PROGRAMS, copy_images, run
from tests.support.waiting import eventually

WORKERS = ("w1", "w2", "w3")
# The address of the API server and of the load balancer. tests/faults/machines/node/common.sh has the address plan.
CONTROL_ADDRESS = "10.77.0.10"
# The address at which the pods reach the host.
HOST_ADDRESS = "10.77.0.1"
DOMAIN = "shop.example.org"
# The state of the latest run. It must be on the file system of the images, which it links to.
STATE = CACHE / "state"
KEYS = STATE / "keys"
POD_LOGS = STATE / "pods"
_NETWORK = "bookstore-machines"
_CONTROL = "control"
# A released volume is never bound again, so each machine needs spare ones for replacements and restores.
_VOLUMES = 20
_CAPABILITIES = ("SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE", "DAC_READ_SEARCH")
# A real machine boots on its own CPU. With an equal share of the host's, it would starve the machines that are selling.
_CPU_SHARES = 1024
_BOOTING_CPU_SHARES = 256


class Cluster:
    """`forwards` maps ports of the load balancer to host:port in the cluster, for the run's own clients."""

    def __init__(self, forwards: Mapping[int, str]) -> None:
        self._forwards = forwards
        self.environment = {"KUBECONFIG": str(KEYS / "kubeconfig"), "PATH": f"{PROGRAMS}:{os.environ['PATH']}"}
        # The user's proxy cannot reach Docker's network.
        self.environment["no_proxy"] = "*"

    def __enter__(self) -> Self:
        self.remove()
        shutil.rmtree(STATE, ignore_errors=True)
        try:
            self._start()
        except BaseException:
            self.remove()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def kubectl(self, *arguments: str | Path, stdin: str | None = None, timeout_s: float = 600) -> str:
        command = (PROGRAMS / "kubectl", "--namespace=bookstore", *arguments)
        return run(*command, stdin=stdin, timeout_s=timeout_s, **self.environment)

    def items(self, kind: str) -> list[Any]:
        return json.loads(self.kubectl("get", kind, "--output=json"))["items"]

    def cut_off(self, worker: str) -> None:
        """Takes the machine's link down. Its processes go on, and its peers get neither FIN nor RST."""
        run("docker", "exec", _container(worker), "ip", "link", "set", "eth0", "down")

    def kill(self, worker: str) -> None:
        run("docker", "kill", _container(worker))

    def boot(self, worker: str) -> None:
        """The machine has a small share of the CPU until `share_cpu_equally`."""
        _set_cpu_shares(worker, _BOOTING_CPU_SHARES)
        run("docker", "start", _container(worker))

    def replace(self, worker: str) -> None:
        """Starts a machine with the name and the address of a dead one, and with empty disks.

        It keeps an equal share of the CPU, because its nodes must copy all their data.
        """
        run("docker", "rm", "--volumes", _container(worker))
        for disk in ("containerd", "kubelet", "volumes"):
            shutil.rmtree(STATE / worker / disk)
        self._start_worker(worker)

    def share_cpu_equally(self) -> None:
        for worker in WORKERS:
            _set_cpu_shares(worker, _CPU_SHARES)

    def keep_logs(self) -> None:
        """Links the pods' current logs into POD_LOGS, because Kubernetes rotates them, and deletes them with a pod."""
        for pods in STATE.glob("w*/log/pods"):
            for pod in pods.iterdir():
                _keep_logs_of(pod)

    def cpu_s(self) -> float:
        """Returns the CPU time that the workers have used: their pods, probes, kubelet, containerd and kube-proxy."""
        usage = "/sys/fs/cgroup/cpuacct/cpuacct.usage"
        return sum(int(run("docker", "exec", _container(worker), "cat", usage)) for worker in WORKERS) / 1e9

    def remove(self) -> None:
        for machine in (*WORKERS, _CONTROL):
            with suppress(RuntimeError):
                run("docker", "rm", "--force", "--volumes", _container(machine))
        with suppress(RuntimeError):
            run("docker", "network", "rm", _NETWORK)

    def _start(self) -> None:
        _write_keys()
        _configure_load_balancer(self._forwards)
        run("docker", "network", "create", "--internal", "--subnet=10.77.0.0/16", "--ip-range=10.77.0.0/24", _NETWORK)
        _start_machine(_CONTROL, CONTROL_ADDRESS, "control.sh", "--cap-add=NET_ADMIN")
        for worker in WORKERS:
            self._start_worker(worker)

        def are_ready() -> bool:
            with suppress(RuntimeError):
                return sum(map(is_ready, self.items("nodes"))) == len(WORKERS)
            return False

        eventually(are_ready, f"the workers are ready; the logs are in {STATE}", 300)
        self.kubectl(
            "create", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": _basics()})
        )

    def _start_worker(self, worker: str) -> None:
        disks = STATE / worker
        for number in range(_VOLUMES):
            (disks / "volumes" / str(number)).mkdir(parents=True)
        (disks / "kubelet").mkdir()
        copy_images(disks / "containerd")
        _start_machine(
            worker,
            f"10.77.0.1{worker[1:]}",
            "worker.sh",
            *(f"--cap-add={capability}" for capability in _CAPABILITIES),
            "--security-opt=seccomp=unconfined",
            "--cgroupns=private",
            f"--volume={disks / 'containerd'}:/var/lib/containerd",
            f"--volume={disks / 'kubelet'}:/var/lib/kubelet",
            f"--volume={disks / 'volumes'}:/volumes",
        )


def is_ready(item: Any) -> bool:
    """Reads the Ready condition of a node or a pod. `kubectl get pods` shows a dead machine's pods as running."""
    conditions = item.get("status", {}).get("conditions", ())
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)


def _container(machine: str) -> str:
    return f"{_NETWORK}-{machine}"


def _keep_logs_of(pod: Path) -> None:
    kept = POD_LOGS / pod.name
    kept.mkdir(parents=True, exist_ok=True)
    with suppress(FileNotFoundError):
        for log in pod.glob("*/*.log"):
            # After a rotation, a new file has the same name.
            with suppress(FileExistsError):
                (kept / f"{log.parent.name}-{log.stem}-{log.stat().st_ino}.log").hardlink_to(log)


def _set_cpu_shares(machine: str, shares: int) -> None:
    run("docker", "update", f"--cpu-shares={shares}", _container(machine))


def _start_machine(name: str, address: str, script: str, *options: str) -> None:
    logs = STATE / name / "log"
    logs.mkdir(parents=True, exist_ok=True)
    run(
        *("docker", "run", "--detach", "--init", f"--name={_container(name)}", f"--hostname={name}"),
        # In Docker's own cgroup, the four machines together would get no more CPU time than the run's kubectl.
        "--cgroup-parent=/",
        *(f"--network={_NETWORK}", f"--ip={address}", f"--dns={CONTROL_ADDRESS}", "--tmpfs=/run:exec"),
        *(f"--volume={NODE_FILES}:/node:ro", f"--volume={KEYS}:/keys:ro", f"--volume={PROGRAMS}:/usr/local/bin:ro"),
        *(f"--volume={logs}:/var/log", *options, NODE_IMAGE, "sh", f"/node/{script}"),
    )


def _write_keys() -> None:
    """One certificate serves as every server's, as the administrator's and as the shop's, since this is a test bed."""
    KEYS.mkdir(parents=True)
    new = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2")
    authority = ("-addext", "keyUsage=keyCertSign", "-keyout", KEYS / "ca.key", "-out", KEYS / "ca.crt")
    run(*new, "-subj", "/CN=test", *authority)
    addresses = (CONTROL_ADDRESS, "10.77.0.11", "10.77.0.12", "10.77.0.13", "10.77.96.1")
    names = ",".join((f"DNS:{DOMAIN}", "DNS:kubernetes.default.svc", *(f"IP:{address}" for address in addresses)))
    run(
        *(*new, "-subj", "/O=system:masters/CN=admin", "-CA", KEYS / "ca.crt", "-CAkey", KEYS / "ca.key"),
        *("-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={names}"),
        *("-keyout", KEYS / "all.key", "-out", KEYS / "all.crt"),
    )

    def data(name: str) -> str:
        return base64.b64encode((KEYS / name).read_bytes()).decode()

    server = {"server": f"https://{CONTROL_ADDRESS}:6443", "certificate-authority-data": data("ca.crt")}
    user = {"client-certificate-data": data("all.crt"), "client-key-data": data("all.key")}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "test", "user": user}],
    }
    (KEYS / "kubeconfig").write_text(json.dumps(kubeconfig))


def _configure_load_balancer(forwards: Mapping[int, str]) -> None:
    """Traefik is the ingress controller, with the timeout and the retry that docs/operate/kubernetes.md asks for."""
    ports = {str(port): {"address": f":{port}"} for port in forwards}
    static = {
        "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
        "entryPoints": {
            "https": {"address": ":443", "asDefault": True, "http": {"tls": {}, "middlewares": ["retry@file"]}}
        }
        | ports,
        "serversTransport": {"forwardingTimeouts": {"dialTimeout": "1s"}, "maxIdleConnsPerHost": -1},
        "providers": {"kubernetesIngress": {"allowEmptyServices": True}, "file": {"filename": "/keys/routes.yaml"}},
    }
    routes = {
        "http": {"middlewares": {"retry": {"retry": {"attempts": 3}}}},
        "tcp": {
            "routers": {port: {"entryPoints": [port], "rule": "HostSNI(`*`)", "service": port} for port in ports},
            "services": {str(port): {"loadBalancer": {"servers": [{"address": to}]}} for port, to in forwards.items()},
        },
    }
    (KEYS / "traefik.yaml").write_text(json.dumps(static))
    (KEYS / "routes.yaml").write_text(json.dumps(routes))


def _basics() -> list[Any]:
    """Returns what a user's cluster has before the shop: a default ingress class, and storage on each machine."""
    ingress = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "IngressClass",
        "metadata": {"name": "traefik", "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}},
        "spec": {"controller": "traefik.io/ingress-controller"},
    }
    storage = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    return [ingress, storage, *(_volume(worker, number) for worker in WORKERS for number in range(_VOLUMES))]


def _volume(worker: str, number: int) -> Any:
    machine = {"key": "kubernetes.io/hostname", "operator": "In", "values": [worker]}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": f"{worker}-{number}"},
        "spec": {
            "storageClassName": "local",
            "capacity": {"storage": "100Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": f"/volumes/{number}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [machine]}]}},
        },
    }
