"""Translates docker-compose.yaml into a stack file for Swarm.

An unknown key in a Compose service is an error, so that no setting is silently dropped.
"""

import hashlib
import re
from collections.abc import Sequence
from typing import Any, Final

from deploy.compose_file import read_compose, with_defaults
from deploy.secret_files import SecretFiles

Spec = dict[str, Any]

_COPIED: Final = (
    "command", "environment", "networks", "healthcheck", "init", "read_only", "cap_drop", "stop_grace_period",
    "logging", "user", "sysctls",
)  # fmt: skip
# These Compose settings are not copied as is. Each is either translated, or dropped because Swarm does not need it. For
# security_opt, see docs/operate/swarm.md.
_TRANSLATED: Final = (
    "image", "tmpfs", "volumes", "ports", "cpus", "mem_limit", "pids_limit", "restart", "build", "depends_on",
    "security_opt", "pull_policy",
)  # fmt: skip
_NODE: Final = re.compile(r"\D+(\d+)")
# The paths at which Compose mounts the volumes that hold secrets. The stack uses Swarm secrets instead.
_GRANTED_AT: Final = "/run/secrets"
_TLS_AT: Final = "/run/identity"
# Swarm encrypts the networks that have no TLS: nginx forwards card numbers over `page`, and PostgreSQL uses the others.
_NETWORKS_WITHOUT_TLS: Final = frozenset({"page", "order_records", "book_vectors"})
_SERVICES_USER: Final = "10001"
# The services that customers reach. Swarm publishes them on every interface, for a load balancer on another machine.
_EDGE: Final = ("orchestrator", "frontend")


def stack(files: SecretFiles, image: str = "{}:latest", *, on_etcd: bool = False) -> Spec:
    """Returns the stack file. `files.make` must have been called.

    `image` is a template in which {} stands for the image's name.
    """
    compose = read_compose(on_etcd=on_etcd)
    secrets: Spec = {}
    services = {
        name: _service(name, service, image, files, secrets)
        for name, service in compose["services"].items()
        # Skip services without a network: they only create secrets and certificates.
        if service.get("network_mode") != "none"
    }
    volumes = {volume["source"] for service in services.values() for volume in service["volumes"] if "source" in volume}
    encrypted = {"driver_opts": {"encrypted": "true"}}
    return {
        "version": "3.9",
        "services": services,
        "networks": {
            name: {**(network or {}), "driver": "overlay", **(encrypted if name in _NETWORKS_WITHOUT_TLS else {})}
            for name, network in compose["networks"].items()
        },
        "volumes": {name: {} for name in sorted(volumes)},
        "secrets": secrets,
    }


def waves(names: Sequence[str]) -> list[list[str]]:
    """Splits the services into groups for a rolling update. A group contains at most one node of each cluster.

    A single `docker stack deploy` would restart all nodes of a cluster concurrently.
    """
    numbers: dict[str, str] = {name: found[1] for name in names if (found := _NODE.fullmatch(name))}
    edge = [name for name in _EDGE if name in names]
    others = [name for name in names if name not in numbers and name not in edge]
    nodes = [[name for name in numbers if numbers[name] == number] for number in sorted(set(numbers.values()))]
    return [others, *nodes, edge]


def _service(name: str, service: Spec, image: str, files: SecretFiles, secrets: Spec) -> Spec:
    if unknown := service.keys() - {*_COPIED, *_TRANSLATED}:
        raise ValueError(f"{name}: deploy/swarm/stack.py does not translate {sorted(unknown)} of docker-compose.yaml")
    mounted = [volume.split(":")[:2] for volume in service.get("volumes", ())]
    ports = service["ports"] if name in _EDGE else ()
    published = [with_defaults(port).split(":") for port in ports]
    return {
        **{key: service[key] for key in _COPIED if key in service},
        "image": image.format(service["image"]),
        "volumes": [
            *(
                {"type": "volume", "source": source, "target": target}
                for source, target in mounted
                if target not in {_GRANTED_AT, _TLS_AT}
            ),
            *(_tmpfs(text) for text in service["tmpfs"]),
        ],
        # Host mode bypasses Swarm's routing mesh, which would hide the clients' IP addresses.
        "ports": [
            {"published": int(port), "target": int(target), "protocol": "tcp", "mode": "host"}
            for _host, port, target in published
        ],
        "secrets": [secret for source, target in mounted for secret in _secrets(source, target, files, secrets)],
        "healthcheck": _healthcheck(service["healthcheck"]),
        "deploy": _deploy(name, service),
    }


def _secrets(source: str, target: str, files: SecretFiles, secrets: Spec) -> list[Spec]:
    """Returns the Swarm secrets that replace a Compose volume, and adds their definitions to the stack's `secrets`.

    Swarm secrets are immutable, so each name includes a content hash. Changing a secret therefore changes its name,
    which restarts the service.
    """
    options: Spec
    if target == _GRANTED_AT:
        holder = source.removesuffix("_secrets")
        # Swarm mounts a secret with a relative target path under /run/secrets.
        paths, directory, options = files.granted(holder), "", {"mode": 0o444}
    elif target == _TLS_AT:
        holder = source.removesuffix("_identity")
        paths, directory, options = files.tls(holder), f"{_TLS_AT}/", {"mode": 0o400, "uid": _SERVICES_USER}
    else:
        return []
    for path in paths:
        digest = hashlib.sha256(path.read_bytes()).hexdigest()[:12]
        secrets[f"{holder}.{path.name}"] = {"name": f"{holder}.{path.name}.{digest}", "file": str(path)}
    return [{"source": f"{holder}.{path.name}", "target": f"{directory}{path.name}", **options} for path in paths]


def _deploy(name: str, service: Spec) -> Spec:
    # Stop the old task before starting the new one, because they must not share an identity, a volume or a port.
    update = {"parallelism": 1, "order": "stop-first", "failure_action": "pause", "monitor": "15s"}
    deploy: Spec = {
        # Resolve names directly to task addresses. A virtual IP would drop connections that are idle for 15 minutes.
        "endpoint_mode": "dnsrr",
        "resources": {
            "limits": {"cpus": str(service["cpus"]), "memory": service["mem_limit"], "pids": service["pids_limit"]}
        },
        "restart_policy": {"condition": "any", "delay": "1s"},
        "update_config": update,
        "rollback_config": update,
    }
    if any(volume.partition(":")[2].startswith("/data") for volume in service.get("volumes", ())):
        # Pin the node to its machine. On another machine, the node would get an empty volume and lose its Raft log and
        # vote.
        numbered = _NODE.fullmatch(name)
        deploy["placement"] = {"constraints": [f"node.labels.bookstore.{numbered[1] if numbered else '1'} == true"]}
    return deploy


def _healthcheck(healthcheck: Spec) -> Spec:
    """Turns a readiness check into a liveness check.

    A node is ready only when it has a leader, but Swarm adds only healthy tasks to DNS. With a readiness check, the
    nodes could never find each other to elect one.
    """
    *command, target = healthcheck["test"]
    target = {"/readyz?full": "/livez", "/readyz": "/healthz"}.get(target, target)
    # Swarm adds a task to DNS only after a health check passes, so check often. To compensate for the short interval,
    # allow more retries.
    return {**healthcheck, "test": [*command, target], "interval": "2s", "retries": 30}


def _tmpfs(text: str) -> Spec:
    found = re.fullmatch(r"(/\w+):size=(\d+)m", text)
    if found is None:
        raise ValueError(f"{text!r} of docker-compose.yaml is not a path and a size in MiB")
    return {"type": "tmpfs", "target": found[1], "tmpfs": {"size": int(found[2]) * 1024**2}}
