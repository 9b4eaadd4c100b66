"""The limits that every container of the Compose project must have."""

from collections.abc import Callable
from typing import Any

from utils.cluster.topology import NODE_PREFIXES, PAYMENT, VERIFICATION_SERVICES, cluster_of

# The certificate authority has no network. It writes each service's certificate to that service's volume.
AUTHORITY = "authority"
# These services record events for the lab, on a volume that they share. No public web server is among them.
RECORDING = {*NODE_PREFIXES, *VERIFICATION_SERVICES, PAYMENT, "lab"}


def _environment(container: dict[str, Any]) -> dict[str, str]:
    return dict(variable.split("=", 1) for variable in container["Config"]["Env"])


def _writable(container: dict[str, Any]) -> set[str]:
    return {mount["Destination"] for mount in container["Mounts"] if mount["RW"]}


def _may_write(container: dict[str, Any], path: str) -> bool:
    service = container["Config"]["Labels"]["com.docker.compose.service"]
    if path == "/run/recording":
        return cluster_of(service) in RECORDING
    if path == "/run/live":
        return cluster_of(service) == "order_queue"
    if path.startswith("/run/supervisors/"):
        return service == "lab"
    return path in {"/data", "/run/supervisor"} or (service == AUTHORITY and path.startswith("/granted/"))


# Each rule is a function that checks the `docker inspect` output of one container.
RULES: dict[str, Callable[[dict[str, Any]], bool]] = {
    "the root file system is read-only": lambda it: it["HostConfig"]["ReadonlyRootfs"] is True,
    "temporary files are few and in memory": lambda it: it["HostConfig"]["Tmpfs"] == {"/tmp": "size=32m"},
    "only its own data and the lab's volumes are written": lambda it: all(
        _may_write(it, path) for path in _writable(it)
    ),
    "no capability is left": lambda it: it["HostConfig"]["CapDrop"] == ["ALL"] and not it["HostConfig"]["CapAdd"],
    "no privilege is gained": lambda it: "no-new-privileges:true" in it["HostConfig"]["SecurityOpt"],
    "it is not privileged": lambda it: it["HostConfig"]["Privileged"] is False,
    "it is not root": lambda it: it["Config"]["User"] not in {"", "root", "0"},
    "its processes are bounded": lambda it: 0 < it["HostConfig"]["PidsLimit"] <= 1280,
    "its memory is bounded": lambda it: 0 < it["HostConfig"]["Memory"] <= 1536 * 1024**2,
    "its processor time is bounded": lambda it: it["HostConfig"]["NanoCpus"] == 10**9,
    "its logs are rotated, and it never waits for them": lambda it: (
        it["HostConfig"]["LogConfig"]["Config"]
        == {"max-size": "10m", "max-file": "3", "mode": "non-blocking", "max-buffer-size": "4m"}
    ),
    "it is restarted": lambda it: it["HostConfig"]["RestartPolicy"]["Name"] == "unless-stopped",
    "an init reaps its orphans": lambda it: it["HostConfig"]["Init"] is True,
    "it has 10 s to stop": lambda it: it["Config"]["StopTimeout"] == 10,
    # Docker does not kill a health check that times out, so under load the checks would pile up.
    "its health check has its own timeout": lambda it: (
        it["Config"]["Healthcheck"]["Test"][:4] == ["CMD", "timeout", "--signal=KILL", "8"]
    ),
    "no secret is in its environment": lambda it: (
        not [name for name in _environment(it) if name.endswith(("KEY", "PASSWORD", "DATABASE_URL", "SMTP_URL"))]
    ),
}
