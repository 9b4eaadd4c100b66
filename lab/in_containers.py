"""Runs the lab in a container (`lab` in docker-compose.yaml). It injects faults through the services' supervisors."""

import asyncio
import contextlib
import secrets
import socket
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import httpx2

from lab import session
from lab.board import Board
from lab.container_process import ContainerLinks, ContainerProcess
from lab.faults.injector import Faults
from lab.live_shop import CLOSED, serve_unless_live
from lab.process_view import show_processes
from lab.timing import until
from utils.cluster.node_status import is_serving
from utils.cluster.topology import ORCHESTRATOR, PAYMENT, VERIFICATION_SERVICES
from utils.config import from_environment, variable
from utils.identity.live_marker import live_marker
from utils.observe.logging import configure_logging
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError
from utils.rpc.service import run_service
from utils.runtime.tasks import background

_PROBE_TIMEOUT_S: Final = 2.0
# The supervisor of a paused container does not respond.
_FIRST_REPORTS_S_MAX: Final = 2.0


@dataclass(frozen=True)
class Config:
    port: int = variable("PORT", minimum=1, maximum=65535)
    host: str = variable("BIND_HOST")
    orchestrator: str = variable("ORCHESTRATOR")
    transaction_verification: str = variable("TRANSACTION_VERIFICATION")
    fraud_detection: str = variable("FRAUD_DETECTION")
    suggestions: str = variable("SUGGESTIONS")
    payment: str = variable("PAYMENT_SERVICE")
    order_queue: dict[str, str] = variable("ORDER_QUEUE")
    order_executor: dict[str, str] = variable("ORDER_EXECUTOR")
    db_node: dict[str, str] = variable("DB_NODES")
    # This folder has each service's SUPERVISOR_DIR, under the service's name.
    supervisors: str = variable("SUPERVISORS_DIR")
    recording_file: str = variable("RECORDING_FILE", default="")
    # The lab writes its link to this file, or the reason why it is off. Compose's banner shows that line.
    link_file: str = variable("LAB_LINK_PATH", default="")

    @property
    def addresses(self) -> dict[str, str]:
        """The address of each process that the lab shows."""
        verification = {name: getattr(self, name) for name in VERIFICATION_SERVICES}
        clusters = {**self.order_queue, **self.order_executor, **self.db_node}
        return {ORCHESTRATOR: self.orchestrator, **verification, **clusters, PAYMENT: self.payment}


class _Containers:
    """The services' processes, and their faults."""

    def __init__(self, config: Config, board: Board) -> None:
        self._board = board
        self._processes = {
            name: ContainerProcess(name, address, Path(config.supervisors, name), self._changed)
            for name, address in config.addresses.items()
        }
        self._is_watching = False
        self.faults = Faults(self._processes, self._changed, board.timeline, links=ContainerLinks(self._processes))

    def _changed(self) -> None:
        if self._is_watching:
            show_processes(self._board, self.faults)

    async def watch(self) -> None:
        """Follows the processes until it is cancelled, and then ends all faults."""
        processes = self._processes.values()
        async with contextlib.AsyncExitStack() as stack:
            await stack.enter_async_context(background(*(process.follow() for process in processes)))
            stack.push_async_callback(self.faults.end)
            # Before its first report, a process would seem to be down.
            with contextlib.suppress(TimeoutError):
                await until(lambda: all(process.is_known for process in processes), timeout_s=_FIRST_REPORTS_S_MAX)
            self._is_watching = True
            try:
                async with background(*map(_keep_probing, processes)):
                    await asyncio.Event().wait()
            finally:
                self._is_watching = False


async def _keep_probing(process: ContainerProcess) -> None:
    if process.name == ORCHESTRATOR:
        async with httpx2.AsyncClient(base_url=f"http://{process.address}", trust_env=False) as client:
            await process.keep_probing(partial(_is_ready, client))
    else:
        async with contextlib.aclosing(Channel(process.address)) as channel:
            await process.keep_probing(partial(_is_serving, channel))


async def _is_ready(client: httpx2.AsyncClient) -> bool:
    try:
        return (await client.get("/readyz", timeout=_PROBE_TIMEOUT_S)).is_success
    except httpx2.HTTPError:
        return False


async def _is_serving(channel: Channel) -> bool:
    try:
        return await is_serving(channel, timeout_s=_PROBE_TIMEOUT_S)
    except ServiceError:
        return False


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(Config)
    configure_logging("lab", "lab")
    _publish(config, "")
    board = Board(Path(config.recording_file) if config.recording_file else None)
    containers = _Containers(config, board)

    async def serve() -> None:
        token = secrets.token_urlsafe(16)
        with socket.create_server((config.host, config.port)) as listening:
            link = f"http://localhost:{config.port}/{token}/"
            print(f"Watch the bookstore at work: {link}", flush=True)
            _publish(config, link)
            await session.run(board, containers.faults, listening, token, watches=[containers.watch])

    async def run() -> None:
        if await serve_unless_live(list(config.db_node.values()), live_marker(), serve):
            print(CLOSED, flush=True)
            _publish(config, CLOSED)
            # Docker would restart a container that exits.
            await stopping.wait()

    try:
        async with background(run(), stopping.wait()) as tasks:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        # At the next start, the banner may read the file before the lab runs, and the shop's mode may have changed.
        _publish(config, "")


def _publish(config: Config, line: str) -> None:
    if config.link_file:
        Path(config.link_file).write_text(line)


if __name__ == "__main__":
    run_service(main)
