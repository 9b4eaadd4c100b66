"""Runs the lab in a container (`lab` in docker-compose.yaml). It shows each fault as a command for the user to run."""

import asyncio
import secrets
import socket
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import httpx2

from lab import containers, session
from lab.board import Board
from lab.faults.fault import FaultKind
from lab.faults.injector import Faults
from lab.live_shop import CLOSED, serve_unless_live, until_test_mode
from utils.cluster.topology import ORCHESTRATOR, PARTICIPANTS, PAYMENT, VERIFICATION_SERVICES, ProcessState
from utils.config import from_environment, variable
from utils.observe.logging import configure_logging
from utils.rpc.service import run_service
from utils.runtime.retries import keep_running, repeat
from utils.runtime.tasks import background

_PROBE_INTERVAL_S: Final = 2.0
# The lab has no access to the container engine, so it cannot stop other containers.
LIMITS: Final = "In containers, you kill or pause a process by a command. Experiments and other faults need make up."


@dataclass(frozen=True)
class Config:
    port: int = variable("PORT", minimum=1, maximum=65535)
    host: str = variable("BIND_HOST")
    orchestrator: str = variable("ORCHESTRATOR")
    payment: str = variable("PAYMENT_SERVICE")
    order_queue: dict[str, str] = variable("ORDER_QUEUE")
    order_executor: dict[str, str] = variable("ORDER_EXECUTOR")
    db_node: dict[str, str] = variable("DB_NODES")
    recording_file: str = variable("RECORDING_FILE", default="")
    # The lab writes its link to this file, or the reason why it is off. Compose's banner shows that line.
    link_file: str = variable("LAB_LINK_PATH", default="")


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(Config)
    configure_logging("lab", "lab")
    _publish(config, "")
    nodes = {cluster: getattr(config, cluster) for cluster in session.CLUSTERS}
    board = Board(Path(config.recording_file) if config.recording_file else None)
    board.put("commands", _commands(config))

    async def watch_services() -> None:
        async with httpx2.AsyncClient(base_url=f"http://{config.orchestrator}", trust_env=False) as shop:

            async def probe() -> None:
                board.put("processes", await _processes(shop))

            exits = [
                keep_running(containers.watch_exits, board.timeline, name, address)
                for name, address in _reachable(config).items()
            ]
            async with background(*exits):
                await repeat("probe the services", probe, every_s=_PROBE_INTERVAL_S)

    addresses = session.Addresses(nodes, config.orchestrator, config.payment)
    faults = Faults({}, lambda: None, board.timeline, limits=LIMITS)

    async def serve() -> None:
        token = secrets.token_urlsafe(16)
        with socket.create_server((config.host, config.port)) as listening:
            link = f"http://localhost:{config.port}/{token}/"
            print(f"Watch the bookstore at work: {link}", flush=True)
            _publish(config, link)
            await session.run(board, addresses, faults, listening, token, watches=[watch_services])

    async def run() -> None:
        database_nodes = list(config.db_node.values())
        while await serve_unless_live(database_nodes, serve):
            print(CLOSED, flush=True)
            _publish(config, CLOSED)
            await until_test_mode(database_nodes)

    try:
        async with background(run(), stopping.wait()) as tasks:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        # At the next start, the banner may read the file before the lab runs, and the shop's mode may have changed.
        _publish(config, "")


def _publish(config: Config, line: str) -> None:
    if config.link_file:
        Path(config.link_file).write_text(line)


async def _processes(shop: httpx2.AsyncClient) -> list[ProcessState]:
    """The orchestrator reports the health of the others, so none is healthy while it is unavailable."""
    try:
        components = (await shop.get("/readyz")).json()["components"]
    except (httpx2.HTTPError, ValueError):
        components = {}
    parts = {**PARTICIPANTS, **{name: name for name in VERIFICATION_SERVICES}}
    healthy = {name: bool(components.get(part, {}).get("ready")) for name, part in parts.items()}
    healthy[ORCHESTRATOR] = bool(components)
    return [ProcessState(name, 0, None, is_healthy, 0) for name, is_healthy in healthy.items()]


def _reachable(config: Config) -> dict[str, str]:
    """Returns the gRPC addresses by process. The lab shares no network with the verification services."""
    return {**config.order_queue, **config.order_executor, **config.db_node, PAYMENT: config.payment}


def _commands(config: Config) -> dict[str, dict[FaultKind, containers.Commands]]:
    return containers.commands([*_reachable(config), *PARTICIPANTS, *VERIFICATION_SERVICES, ORCHESTRATOR])


if __name__ == "__main__":
    run_service(main)
