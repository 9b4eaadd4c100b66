"""Health checks of the processes: over gRPC, HTTP or PostgreSQL's protocol."""

import asyncio

import httpx2
import psycopg

from bookstore.launcher.system import ProcessSpec
from utils.cluster.node_status import is_serving
from utils.cluster.topology import HOST, ORCHESTRATOR
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError
from utils.runtime.delays import grown_s

PROBE_TIMEOUT_S = 2.0


class Prober:
    """Runs health checks, and reuses one channel for each gRPC process."""

    def __init__(self, database_url: str) -> None:
        self._database_url = database_url
        self._channels: dict[str, Channel] = {}
        self._http = httpx2.AsyncClient(trust_env=False)

    async def healthy(self, spec: ProcessSpec) -> bool:
        """Returns whether the process passes its health check in time. Never raises."""
        timeout_s = grown_s(PROBE_TIMEOUT_S)
        try:
            if spec.probe == "grpc":
                if spec.name not in self._channels:
                    self._channels[spec.name] = Channel(f"{HOST}:{spec.port}")
                return await is_serving(self._channels[spec.name], timeout_s=timeout_s)
            if spec.probe == "http":
                path = "/readyz" if spec.name == ORCHESTRATOR else "/healthz"
                response = await self._http.get(f"http://{HOST}:{spec.port}{path}", timeout=timeout_s)
                return response.status_code == httpx2.codes.OK
            connecting = psycopg.AsyncConnection.connect(self._database_url, connect_timeout=round(timeout_s))
            async with await connecting as connection:
                await connection.execute("SELECT 1")
        except (ServiceError, httpx2.HTTPError, psycopg.Error, TimeoutError):
            return False
        return True

    async def close(self) -> None:
        await asyncio.gather(self._http.aclose(), *(channel.close() for channel in self._channels.values()))
