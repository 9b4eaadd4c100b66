"""Three processes of a replicated service, which tests can kill, pause and partition."""

import asyncio
import contextlib
import os
import signal
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import TypeVar

from bookstore.launcher.ports import reserve_ports
from tests.support.network import Network
from tests.support.processes import NEW_CODE, Process, kill, start_module
from tests.support.waiting import eventually_async
from utils.pb.raft_pb2 import GetRaftStatusRequest, GetRaftStatusResponse
from utils.pb.raft_pb2_grpc import RaftServiceStub
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError

# This timeout is reached only when something is broken.
WAIT_S_MAX = 100.0
_STATUS_TIMEOUT_S = 0.5

_P = TypeVar("_P", bound="ReplicatedProcesses")


class ReplicatedProcesses:
    """A cluster of processes. Start it with `running`.

    Clients connect directly to `addresses`, so partitions between the nodes do not affect them.
    """

    def __init__(
        self, module: str, settings_of: Callable[[str, int, dict[str, str]], dict[str, str]], directory: Path
    ) -> None:
        """`settings_of(node_id, port, peers)` returns a node's environment variables."""
        self.node_ids = ("node_1", "node_2", "node_3")
        ports = dict(zip(self.node_ids, reserve_ports(len(self.node_ids)), strict=True))
        self.addresses = {node_id: f"127.0.0.1:{port}" for node_id, port in ports.items()}
        self.network = Network(self.node_ids, lambda: self.addresses)
        self._module = module
        self._settings_of = settings_of
        self._ports = ports
        self._directory = directory
        self.processes: dict[str, Process] = {}

    async def start(self, node_id: str, code: Path = NEW_CODE) -> None:
        settings = self._settings_of(node_id, self._ports[node_id], self.addresses)
        settings |= {"DATA_DIR": str(self._directory / node_id), **self.network.settings_of(node_id)}
        log = self._directory / f"{node_id}.log"
        self.processes[node_id] = await start_module(self._module, os.environ | settings, log=log, code=code)

    async def kill(self, node_id: str) -> None:
        await kill(self.processes.pop(node_id))

    def signal(self, node_id: str, number: signal.Signals) -> None:
        self.processes[node_id].send_signal(number)

    def log(self, node_id: str) -> str:
        return (self._directory / f"{node_id}.log").read_text()

    async def leader(self) -> str:
        """Waits until a leader is ready, and returns its node id.

        If several nodes claim to lead, the highest term wins.
        """
        return (await self.leader_status()).node_id

    async def leader_status(self) -> GetRaftStatusResponse:
        async def of_the_leader() -> GetRaftStatusResponse | None:
            statuses = await asyncio.gather(*map(self.status, self.node_ids))
            ready = [status for status in statuses if status is not None and status.ready]
            return max(ready, key=lambda status: status.term, default=None)

        return await eventually_async(of_the_leader, "a leader is ready", WAIT_S_MAX)

    async def close(self) -> None:
        for node_id in list(self.processes):
            await self.kill(node_id)
        await self.network.close()

    async def status(self, node_id: str) -> GetRaftStatusResponse | None:
        """Returns None if the node does not respond."""
        channel = Channel(self.addresses[node_id])
        try:
            stub = RaftServiceStub(channel)
            return await stub.GetRaftStatus(GetRaftStatusRequest(), timeout=_STATUS_TIMEOUT_S)
        except ServiceError:
            return None
        finally:
            await channel.close()


@contextlib.asynccontextmanager
async def running(processes: _P) -> AsyncIterator[_P]:
    """Starts all nodes and waits for a leader. Kills them on exit."""
    await processes.network.start()
    try:
        for node_id in processes.node_ids:
            await processes.start(node_id)
        await processes.leader()
        yield processes
    finally:
        await processes.close()
