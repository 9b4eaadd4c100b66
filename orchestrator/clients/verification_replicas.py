"""Chooses the replicas of the verification services. Each run uses one replica of each service.

| fault | this run | later runs, including the order's retry |
|---|---|---|
| a required replica is down or silent | fails within 2 s | use another replica of that service |
| the required replicas cannot reach each other, or one hangs | fails at its deadline | use another pair |
| the suggestions replica is down, silent or slow | has no suggestions | use another suggestions replica |
| its model or PostgreSQL is slow | has the fallback's suggestions | use the same replica |
| a name has never resolved | treats that service as down | use the first replica that appears |
"""

from collections.abc import Collection, Mapping
from typing import Final

from orchestrator.clients.verification import REQUIRED, VerificationRun, VerificationService
from utils.cluster.topology import split_addresses
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError, Unavailable
from utils.rpc.replicas import DNS_PREFIX, ReplicaChannel

# Just after a start, a run waits this long for each service's first DNS response.
_FIRST_LOOKUP_S: Final = 0.5


class VerificationReplicas:
    def __init__(self, runtime: BlockingRuntime, addresses: Mapping[VerificationService, str]) -> None:
        """Each value of `addresses` is a comma-separated list of `ReplicaChannel` entries."""
        self._runtime = runtime
        self._addresses = {service: split_addresses(setting) for service, setting in addresses.items()}
        self._services = {service: runtime.open(ReplicaChannel, each) for service, each in self._addresses.items()}
        # How many pairs of the required services' replicas have been left since a run last had both results.
        self._pairs_left = 0

    async def channel(self, service: VerificationService, run: VerificationRun) -> Channel:
        """The run's first call chooses all three replicas. Raises Unavailable."""
        if not run.replicas:
            chosen = {each: await self._choose(each) for each in VerificationService}
            # Another call of this run may have chosen while this one waited for DNS.
            if not run.replicas:
                run.replicas.update(chosen)
        if (channel := run.replicas[service]) is None:
            raise Unavailable(f"{service} has no address")
        return channel

    def addresses(self, run: VerificationRun) -> dict[str, str]:
        """The services call each other at these addresses. One without a replica has the name that did not resolve."""
        return {
            str(service): channel.address if channel else self._addresses[service][0].removeprefix(DNS_PREFIX)
            for service, channel in run.replicas.items()
        }

    def leave_failed(self, run: VerificationRun, responded: Collection[VerificationService]) -> None:
        """Moves later runs to other replicas if a service has not responded. Any thread may call this method."""
        # Leaving never waits, so it needs no owner, and takes effect before the next run chooses its replicas.
        if any(service not in responded for service in REQUIRED):
            self._runtime.submit(self._leave_pair(run))
            return
        self._pairs_left = 0
        if VerificationService.SUGGESTIONS not in responded:
            self._runtime.submit(self._leave_suggestions(run))

    async def _choose(self, service: VerificationService) -> Channel | None:
        try:
            return await self._services[service].choose(timeout_s=_FIRST_LOOKUP_S)
        except ServiceError:
            return None

    async def _leave_suggestions(self, run: VerificationRun) -> None:
        self._services[VerificationService.SUGGESTIONS].leave(run.replicas.get(VerificationService.SUGGESTIONS))

    async def _leave_pair(self, run: VerificationRun) -> None:
        """Moves on after a failed run, unless a replica has failed visibly or a concurrent run has already moved on.

        Either replica, or only the link between them, may be at fault. Leaving both and leaving one in turns tries all
        four pairs of two replicas each, and usually succeeds on the first move.
        """
        if not all(self._services[service].is_current(run.replicas.get(service)) for service in REQUIRED):
            return
        self._pairs_left += 1
        for service in REQUIRED:
            if self._services[service].leave(run.replicas[service]) and self._pairs_left % 2 == 0:
                return
