"""Probes the readiness of every node and service."""

import asyncio
from collections.abc import Awaitable, Mapping, Sequence
from typing import Final

from orchestrator.clients.verification import REQUIRED
from orchestrator.model.readiness import Component, cluster_component
from utils.clocks.history import ORDER_QUEUE
from utils.cluster.node_status import NodeStatus, is_serving, status_or_none
from utils.cluster.topology import split_addresses
from utils.identity.permissions import ORCHESTRATOR
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel, StubChannel
from utils.rpc.detours import Origin
from utils.rpc.errors import ServiceError
from utils.rpc.replicas import ReplicaChannel
from utils.tasks import background

_TIMEOUT_S: Final = 1.0
# How long the checkout probe keeps asking a queue that has no leader.
ELECTION_S: Final = 2.0
_RETRY_DELAY_S: Final = 0.2


class ReadinessProber:
    """Asks each cluster and service whether it is ready.

    All probes run concurrently, block for a bounded time, and never raise.
    """

    def __init__(
        self, runtime: BlockingRuntime, clusters: Mapping[str, Sequence[str]], services: Mapping[str, str]
    ) -> None:
        """`clusters` maps each cluster to its nodes' addresses, and `services` each service to its address setting."""
        self._runtime = runtime
        self._nodes = {name: _routes(runtime, nodes) for name, nodes in clusters.items()}
        self._services = {name: runtime.open(ReplicaChannel, split_addresses(text)) for name, text in services.items()}

    def __call__(self) -> dict[str, Component]:
        clusters = {name: _cluster(channels) for name, channels in self._nodes.items()}
        services = {name: _service(replicas) for name, replicas in self._services.items()}
        return self._runtime.run(_gathered(clusters | services))

    def checkout(self) -> dict[str, Component]:
        """Probes only what accepting an order needs, and does not wait for a dead minority."""
        services = {str(name): _service(self._services[name]) for name in REQUIRED}
        return self._runtime.run(_gathered({ORDER_QUEUE: _quorum(self._nodes[ORDER_QUEUE]), **services}))


def _routes(runtime: BlockingRuntime, addresses: Sequence[str]) -> list[StubChannel]:
    """The probes take detours as orders do. Otherwise a load balancer would drop an orchestrator that can sell."""
    origin = Origin(ORCHESTRATOR, tuple(addresses))
    return [runtime.open(Channel, address, origin=origin) for address in addresses]


async def _gathered(probes: Mapping[str, Awaitable[Component]]) -> dict[str, Component]:
    return dict(zip(probes, await asyncio.gather(*probes.values()), strict=True))


async def _cluster(channels: Sequence[StubChannel]) -> Component:
    responses = await asyncio.gather(*(status_or_none(channel, timeout_s=_TIMEOUT_S) for channel in channels))
    return cluster_component([status for status in responses if status is not None], len(channels))


async def _quorum(channels: Sequence[StubChannel]) -> Component:
    """Returns as soon as a majority follows a ready leader. Like an order, it waits for an election to end."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + ELECTION_S
    while True:
        statuses: list[NodeStatus] = []
        async with background(*(status_or_none(channel, timeout_s=_TIMEOUT_S) for channel in channels)) as probes:
            for response in asyncio.as_completed(probes):
                if (status := await response) is not None:
                    statuses.append(status)
                if (component := cluster_component(statuses, len(channels))).ready:
                    return component
        if loop.time() + _RETRY_DELAY_S >= deadline:
            return component
        await asyncio.sleep(_RETRY_DELAY_S)


async def _service(replicas: ReplicaChannel) -> Component:
    """A service is ready as soon as one of its replicas is."""
    try:
        channels = await replicas.replicas(timeout_s=_TIMEOUT_S)
    except ServiceError as error:
        return Component(ready=False, detail=f"has no address ({error.code})")
    async with background(*map(_replica, channels)) as probes:
        for response in asyncio.as_completed(probes):
            if (component := await response).ready:
                break
    return component


async def _replica(channel: Channel) -> Component:
    try:
        ready = await is_serving(channel, timeout_s=_TIMEOUT_S)
    except ServiceError as error:
        return Component(ready=False, detail=f"does not respond ({error.code})")
    return Component(ready=ready, detail="serving" if ready else "is not ready yet")
