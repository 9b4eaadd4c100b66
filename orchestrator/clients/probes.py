"""Probes the readiness of every node and service."""

import asyncio
from collections.abc import Awaitable, Mapping, Sequence
from functools import partial
from typing import Final

from orchestrator.clients.verification import REQUIRED
from orchestrator.model.readiness import Component, cluster_component
from utils.clocks.history import ORDER_QUEUE
from utils.cluster.node_status import NodeStatus, is_serving, status_or_none
from utils.cluster.topology import split_addresses
from utils.identity.permissions import ORCHESTRATOR
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel, close_all
from utils.rpc.detours import Origin
from utils.rpc.errors import ServiceError
from utils.rpc.replicas import ReplicaChannel
from utils.runtime.tasks import background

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
        self._clusters = {name: runtime.open(_ClusterProber, nodes) for name, nodes in clusters.items()}
        self._services = {name: runtime.open(ReplicaChannel, split_addresses(text)) for name, text in services.items()}

    def __call__(self) -> dict[str, Component]:
        clusters = {name: cluster.all_nodes() for name, cluster in self._clusters.items()}
        services = {name: _service(replicas) for name, replicas in self._services.items()}
        return self._runtime.run(_gathered(clusters | services))

    def checkout(self) -> dict[str, Component]:
        """Probes only what accepting an order needs, and does not wait for a dead minority."""
        services = {str(name): _service(self._services[name]) for name in REQUIRED}
        return self._runtime.run(_gathered({ORDER_QUEUE: self._clusters[ORDER_QUEUE].quorum(), **services}))


class _ClusterProber:
    """Probes the configured nodes of a cluster, and the voters that have joined it since."""

    def __init__(self, addresses: Sequence[str]) -> None:
        # The probes take detours as orders do. Otherwise a load balancer would drop an orchestrator that can sell.
        self._open = partial(Channel, origin=Origin(ORCHESTRATOR, tuple(addresses)))
        self._configured = [self._open(address) for address in addresses]
        self._joined: dict[str, Channel] = {}

    async def close(self) -> None:
        await close_all(self._channels())

    async def all_nodes(self) -> Component:
        """Waits for every node, so that the detail counts all that follow the leader."""
        return await self._probe(stops_at_majority=False)

    async def quorum(self) -> Component:
        """Returns as soon as a majority follows a ready leader. Like an order, it waits for an election to end."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + ELECTION_S
        while True:
            component = await self._probe(stops_at_majority=True)
            if component.ready or loop.time() + _RETRY_DELAY_S >= deadline:
                return component
            await asyncio.sleep(_RETRY_DELAY_S)

    async def _probe(self, *, stops_at_majority: bool) -> Component:
        statuses: dict[Channel, NodeStatus] = {}
        asked: set[Channel] = set()

        async def ask(channel: Channel) -> None:
            if (status := await status_or_none(channel, timeout_s=_TIMEOUT_S)) is not None:
                statuses[channel] = status

        def component() -> Component:
            return cluster_component(list(statuses.values()), len(self._channels()))

        # The second round asks the voters that the first one has discovered, which are usually none.
        for _ in range(2):
            channels = [channel for channel in self._channels() if channel not in asked]
            asked.update(channels)
            async with background(*map(ask, channels)) as probes:
                for response in asyncio.as_completed(probes):
                    await response
                    if stops_at_majority and component().ready:
                        return component()
            await self._update_joined(statuses)
        return component()

    async def _update_joined(self, statuses: Mapping[Channel, NodeStatus]) -> None:
        newest = max(statuses.values(), key=lambda it: (it.term, it.ready, bool(it.leader_id)), default=None)
        if newest is None or not newest.voters:
            return
        # A node's peers may know it by another address than this process does.
        reached = {statuses[channel].node_id for channel in self._configured if channel in statuses}
        wanted = {address for voter, address in newest.voters if voter not in reached}
        wanted -= {channel.address for channel in self._configured}
        for address in wanted - self._joined.keys():
            self._joined[address] = self._open(address)
        removed = [self._joined.pop(address) for address in self._joined.keys() - wanted]
        await close_all(removed)

    def _channels(self) -> list[Channel]:
        return [*self._configured, *self._joined.values()]


async def _gathered(probes: Mapping[str, Awaitable[Component]]) -> dict[str, Component]:
    return dict(zip(probes, await asyncio.gather(*probes.values()), strict=True))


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
