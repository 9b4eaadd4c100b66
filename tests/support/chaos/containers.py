"""Injects faults into containers, through Docker or from a sidecar in their network namespace."""

import json
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from ipaddress import IPv4Address
from typing import Any

import httpx

from bookstore.launcher.system import POSTGRES
from bookstore.testing.shop_client import CLUSTERS
from tests.support.chaos.healing import unready_components
from tests.support.chaos.machines import Harm
from tests.support.chaos.schedule import Kind
from tests.support.compose import ORCHESTRATOR_URL, Compose, docker, docker_logs, is_ready
from tests.support.waiting import eventually
from utils.cluster.topology import ORCHESTRATOR, PAYMENT, VERIFICATION_SERVICES

READY_TIMEOUT_S = 240
STOP_S = 10
LOSS_TIMEOUT_S = 60
PAUSE_TIMEOUT_S = 60
_PORTS = {
    **dict.fromkeys(CLUSTERS["order_queue"], 50054),
    **dict.fromkeys(CLUSTERS["order_executor"], 50051),
    **dict.fromkeys(CLUSTERS["db_node"], 50052),
    PAYMENT: 50053,
}
# Nothing listens on this port. It is used as the target when a container currently has no IP address.
_CLOSED_PORT = "127.0.0.1:9"
_TOOLS = "bookstore-chaos"


class Containers:
    """Implements the chaos tests' `Machines` for a running Compose project."""

    def __init__(self, compose: Compose) -> None:
        self._compose = compose
        names = (*_PORTS, ORCHESTRATOR, POSTGRES, *VERIFICATION_SERVICES)
        running = compose.inspect()
        # The ids can be cached, because they change only when a container is recreated.
        self._ids = {name: str(running[name]["Id"]) for name in names}
        self._holder = str(running["chaos"]["Id"])
        password = docker("exec", self._ids[POSTGRES], "cat", "/run/secrets/postgres_password")
        self._database_url = f"postgresql://bookstore:{password}@{{}}:5432/postgres"

    @property
    def harms(self) -> Mapping[Kind, Harm]:
        return {
            Kind.KILL: self._kill,
            Kind.KEEP_DOWN: self._kill,
            Kind.STOP: self._stop,
            Kind.PAUSE: self._pause,
            Kind.CUT_OFF: self._partition,
            Kind.BAD_NETWORK: self._degrade_network,
            Kind.MOVE: self._move,
            Kind.FULL_DISK: self._fill_disk,
            Kind.KILL_ALL: self._kill_and_start_everything,
            Kind.RESTART: self._restart,
        }

    @property
    def shop_port(self) -> int:
        port = httpx.URL(ORCHESTRATOR_URL).port
        assert port is not None
        return port

    @property
    def database_url(self) -> str:
        return self._database_url.format(self._host(POSTGRES))

    def address(self, name: str) -> str:
        host = self._host(name)
        return f"{host}:{_PORTS[name]}" if host else _CLOSED_PORT

    def logged(self, name: str) -> list[str]:
        return docker_logs(self._ids[name])

    def absent(self) -> list[str]:
        described = _inspect(*self._ids.values())
        states = dict(zip(self._ids, (container["State"] for container in described), strict=True))
        return [name for name, state in states.items() if not state["Running"] or state["Restarting"]]

    def unhealthy(self) -> list[str]:
        return self.absent() or _unready()

    @contextmanager
    def halted(self, nodes: list[str]) -> Iterator[None]:
        docker("kill", *(self._of(nodes) or self._ids.values()))
        try:
            yield
        finally:
            if nodes:
                docker("start", *self._of(nodes))
            else:
                self._start_all()

    def on_disk(self, node: str, script: str) -> None:
        self._in_holder(f"set -e; cd /full/{node}; {script}")

    def _kill(self, nodes: list[str], duration_s: float) -> None:
        docker("kill", *self._of(nodes))
        time.sleep(duration_s)
        docker("start", *self._of(nodes))

    def _stop(self, nodes: list[str], duration_s: float) -> None:
        docker("stop", "--time", str(STOP_S), *self._of(nodes))
        time.sleep(duration_s)
        docker("start", *self._of(nodes))

    def _pause(self, nodes: list[str], duration_s: float) -> None:
        with ExitStack() as paused:
            for container in self._of(nodes):
                eventually(partial(_pause, container), f"{container} is paused", PAUSE_TIMEOUT_S)
                paused.callback(docker, "unpause", container)
            time.sleep(duration_s)

    def _partition(self, nodes: list[str], duration_s: float) -> None:
        networks = [(node, network) for node in nodes for network in self._networks(node)]
        for node, network in networks:
            docker("network", "disconnect", network, self._ids[node])
        try:
            time.sleep(duration_s)
        finally:
            for node, network in networks:
                docker("network", "connect", "--alias", node, network, self._ids[node])

    def _degrade_network(self, nodes: list[str], duration_s: float) -> None:
        for node in nodes:
            self._in_sidecar(node, "bad-network.sh", "begin")
        try:
            time.sleep(duration_s)
            # Keep the fault active until it has dropped at least one packet.
            eventually(
                lambda: any(map(self._has_dropped_packets, nodes)), f"a packet to {nodes} is lost", LOSS_TIMEOUT_S
            )
        finally:
            for node in nodes:
                self._in_sidecar(node, "bad-network.sh", "end")

    def _has_dropped_packets(self, node: str) -> bool:
        return int(self._in_sidecar(node, "bad-network.sh", "lost")) > 0

    def _move(self, nodes: list[str], _duration_s: float) -> None:
        before = {node: self._addresses(node) for node in nodes}
        docker("kill", *self._of(nodes))
        with _occupied_addresses([address for addresses in before.values() for address in addresses.items()]):
            docker("start", *self._of(nodes))
        assert not [node for node in nodes if self._addresses(node).items() & before[node].items()]

    def _fill_disk(self, nodes: list[str], duration_s: float) -> None:
        disks = [f"/full/{node}" for node in nodes]
        try:
            for disk in disks:
                # Keep filling the disk until it is full, because the node may free space by deleting a file.
                eventually(partial(self._is_filled, disk), f"{disk} is full")
            time.sleep(duration_s)
        finally:
            self._in_holder("rm -f " + " ".join(f"{disk}/filling" for disk in disks))

    def _is_filled(self, disk: str) -> bool:
        # `cat` always fails with ENOSPC, hence the `|| true`.
        self._in_holder(f"cat /dev/zero >>{disk}/filling 2>/dev/null || true")
        return self._in_holder(f"df --output=avail {disk}").split() == ["Avail", "0"]

    def _kill_and_start_everything(self, _nodes: list[str], _duration_s: float) -> None:
        docker("kill", *self._ids.values())
        self._start_all()

    def _restart(self, _nodes: list[str], _duration_s: float) -> None:
        docker("stop", "--time", str(STOP_S), *self._ids.values())
        self._start_all()

    def _start_all(self) -> None:
        docker("start", *self._ids.values())
        eventually(is_ready, "the system in containers is ready again", READY_TIMEOUT_S)

    def _of(self, nodes: list[str]) -> list[str]:
        return [self._ids[node] for node in nodes]

    def _in_holder(self, command: str) -> str:
        return docker("exec", self._holder, "sh", "-c", command)

    def _in_sidecar(self, node: str, *command: str) -> str:
        """Runs `command` in a sidecar that shares the node's network namespace and has NET_ADMIN."""
        network = f"container:{self._ids[node]}"
        rights = ("--cap-drop", "ALL", "--cap-add", "NET_ADMIN")
        return docker("run", "--rm", "--network", network, *rights, _TOOLS, *command)

    def _networks(self, node: str) -> list[str]:
        return list(self._addresses(node))

    def _host(self, node: str) -> str:
        """Returns one of the node's IP addresses, or "" if it has none."""
        return next(filter(None, self._addresses(node).values()), "")

    def _addresses(self, node: str) -> dict[str, str]:
        return _addresses(self._ids[node])


def _pause(container: str) -> bool:
    """Returns False if Docker cannot freeze the container because one of its processes is in uninterruptible sleep."""
    try:
        docker("pause", container)
    except AssertionError as error:
        if "unable to freeze" in str(error):
            return False
        raise
    return True


@contextmanager
def _occupied_addresses(left: list[tuple[str, str]]) -> Iterator[None]:
    """Starts placeholder containers that take the addresses in `left`, so that Docker cannot reassign them.

    `left` holds the (network, address) pairs that have just been released.
    """
    made: list[str] = []
    try:
        for network in {network for network, _ in left}:
            last = max(IPv4Address(address) for of_network, address in left if of_network == network)
            # Docker assigns either the lowest free address or the next one in sequence. In both cases, it is enough to
            # start containers until one of them gets `last` or a higher address.
            while not made or IPv4Address(_addresses(made[-1]).get(network, "0.0.0.0")) < last:
                made += docker("run", "--detach", "--network", network, _TOOLS).split()
        yield
    finally:
        docker("rm", "--force", *made)


def _addresses(container: str) -> dict[str, str]:
    """Returns the container's IP address by network. The addresses are empty while it is stopped."""
    (described,) = _inspect(container)
    return {name: str(network["IPAddress"]) for name, network in described["NetworkSettings"]["Networks"].items()}


def _inspect(*containers: str) -> list[dict[str, Any]]:
    described: list[dict[str, Any]] = json.loads(docker("inspect", *containers))
    return described


def _unready() -> list[str]:
    """Returns the components that, according to the orchestrator, are not ready or are missing a node."""
    try:
        body = httpx.get(f"{ORCHESTRATOR_URL}/readyz", timeout=5, trust_env=False).json()
    except (httpx.HTTPError, ValueError):
        return [ORCHESTRATOR]
    return list(unready_components(body))
