"""Probes the readiness of every node and service."""

import asyncio
import itertools
from collections.abc import Mapping, Sequence
from typing import Any, Final

from grpc_health.v1 import health_pb2, health_pb2_grpc

from orchestrator.model.readiness import Component, cluster_component
from utils.node_status import NodeStatus, ask_status
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError

_TIMEOUT_S: Final = 1.0


class ReadinessProber:
    def __init__(
        self, runtime: BlockingRuntime, clusters: Mapping[str, Sequence[str]], services: Mapping[str, str]
    ) -> None:
        """`clusters` maps each cluster to its nodes' addresses, and `services` each service to its address."""
        self._runtime = runtime
        runtime.run(self._open(clusters, services))

    async def _open(self, clusters: Mapping[str, Sequence[str]], services: Mapping[str, str]) -> None:
        self._nodes = {name: [Channel(address) for address in addresses] for name, addresses in clusters.items()}
        self._services = {name: Channel(address) for name, address in services.items()}

    def __call__(self) -> dict[str, Component]:
        """Probes all nodes and services concurrently. Blocks for a bounded time and never raises."""
        return self._runtime.run(self._probe())

    def close(self) -> None:
        for channel in itertools.chain(self._services.values(), *self._nodes.values()):
            self._runtime.run(channel.close())

    async def _probe(self) -> dict[str, Component]:
        components = await asyncio.gather(
            *(_cluster(channels) for channels in self._nodes.values()),
            *(_service(channel) for channel in self._services.values()),
        )
        return dict(zip((*self._nodes, *self._services), components, strict=True))


async def _cluster(channels: Sequence[Channel]) -> Component:
    responses = await asyncio.gather(*(_status(channel) for channel in channels))
    return cluster_component([status for status in responses if status is not None], len(channels))


async def _status(channel: Channel) -> NodeStatus | None:
    try:
        return await ask_status(channel, timeout_s=_TIMEOUT_S)
    except ServiceError:
        return None


async def _service(channel: Channel) -> Component:
    stub: Any = health_pb2_grpc.HealthStub(channel)
    try:
        response = await stub.Check(health_pb2.HealthCheckRequest(), timeout=_TIMEOUT_S)
    except ServiceError as error:
        return Component(ready=False, detail=f"does not respond ({error.code})")
    ready = response.status == health_pb2.HealthCheckResponse.SERVING
    return Component(ready=ready, detail="serving" if ready else "is not ready yet")
