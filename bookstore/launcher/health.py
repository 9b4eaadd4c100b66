"""Health checks of the processes: over gRPC, HTTP or PostgreSQL's protocol."""

import asyncio

import httpx2
import psycopg

from bookstore.launcher.system import HOST, ORCHESTRATOR, ProcessSpec
from utils.cluster.node_status import is_serving
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError

PROBE_TIMEOUT_S = 2.0


class Prober:
    """Runs health checks, and reuses one channel for each gRPC process."""

    def __init__(self, database_url: str) -> None:
        self._database_url = database_url
        self._channels: dict[str, Channel] = {}
        self._http = httpx2.AsyncClient(timeout=PROBE_TIMEOUT_S, trust_env=False)

    async def healthy(self, spec: ProcessSpec) -> bool:
        """Returns whether the process passes its health check within about PROBE_TIMEOUT_S. Never raises."""
        try:
            if spec.probe == "grpc":
                if spec.name not in self._channels:
                    self._channels[spec.name] = Channel(f"{HOST}:{spec.port}")
                return await is_serving(self._channels[spec.name], timeout_s=PROBE_TIMEOUT_S)
            if spec.probe == "http":
                path = "/readyz" if spec.name == ORCHESTRATOR else "/healthz"
                return (await self._http.get(f"http://{HOST}:{spec.port}{path}")).status_code == httpx2.codes.OK
            async with await psycopg.AsyncConnection.connect(self._database_url, connect_timeout=2) as connection:
                await connection.execute("SELECT 1")
        except (ServiceError, httpx2.HTTPError, psycopg.Error, TimeoutError):
            return False
        return True

    async def close(self) -> None:
        await asyncio.gather(self._http.aclose(), *(channel.close() for channel in self._channels.values()))
