"""Keeps an executor from leading if it would leave out part of the work on an order.

| a new leader | what it does |
|---|---|
| lacks the shop, which the queue has | It never works, and passes the leadership to a peer that has the shop. |
| has only some of a peer's participants | It passes the leadership to that peer. |
| hears of no such peer | It leads, so a participant can be added or removed one node at a time. |

A release that does not report its `Setup` is never preferred for its participants, and is assumed to have the shop.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from order_executor.ports import Election
from utils.cluster.upgrades import Description, describe_member
from utils.extensions import SHOP_IS_MISSING
from utils.observe.logging import get_logger
from utils.pb.upgrade_pb2 import DescribeMemberResponse, Setup
from utils.rpc.errors import ServiceError
from utils.runtime.delays import grown_s

log = get_logger()

_TIMEOUT_S: Final = 0.5
_RETRY_S: Final = 1.0


class _Obstacle(NamedTuple):
    why: str
    # The id of a peer that should lead instead, if one has responded.
    successor: str | None = None


class Eligibility:
    """Compares this node's setup with that of its peers and the queue, each time it is elected."""

    def __init__(
        self, election: Election, setup: Setup, *, members: Callable[[], Mapping[str, str]], queue: Sequence[str]
    ) -> None:
        """`members` returns the address of each executor by its id, and `queue` has the addresses of the queue."""
        self._election = election
        self._setup = setup
        self._members = members
        self._queue = queue
        self._why_not = ""

    def problem(self) -> str:
        """For `RpcServer.report_problem`."""
        is_blocking = self._why_not and self._election.status.ready
        return f"is the executors' leader, but executes no order, because {self._why_not}." if is_blocking else ""

    async def may_lead(self) -> bool:
        """Returns False after it has tried to pass the leadership on. Ask again if this node is still the leader."""
        obstacle = await (self._missing_participant() if self._setup.has_shop else self._obstacle_without_shop())
        if obstacle is None:
            self._why_not = ""
            return True
        if obstacle.why != self._why_not:
            log.warning("this node must not lead", why=obstacle.why)
        self._why_not = obstacle.why
        if obstacle.successor is not None:
            try:
                await self._election.stand_aside(obstacle.successor)
            except ServiceError as error:
                log.warning("leadership was not handed over", successor=obstacle.successor, error=str(error))
        if self._election.status.ready:
            await asyncio.sleep(_RETRY_S)
        return False

    async def _obstacle_without_shop(self) -> _Obstacle | None:
        queue = await _describe({address: address for address in self._queue}, enough=1)
        if not queue:
            return _Obstacle("no node of the queue responds")
        if not any(node.setup.has_shop for node in queue.values()):
            return await self._missing_participant()
        addresses = self._peers()
        peers = await _describe(addresses, enough=len(addresses))
        with_shop = (name for name, peer in peers.items() if peer.setup.has_shop or not peer.HasField("setup"))
        return _Obstacle(f"the queue has the shop, and {SHOP_IS_MISSING}", next(with_shop, None))

    async def _missing_participant(self) -> _Obstacle | None:
        addresses = self._peers()
        # Only a majority is awaited, because the previous leader may be silent, and would delay every failover.
        peers = await _describe(addresses, enough=(len(addresses) + 1) // 2)
        own = set(self._setup.participants)
        for name, peer in peers.items():
            # Only a peer with all that this node has is preferred, so two nodes never defer to each other.
            if own < set(peer.setup.participants) and peer.setup.has_shop >= self._setup.has_shop:
                missing = ", ".join(sorted(set(peer.setup.participants) - own))
                return _Obstacle(f"its PARTICIPANTS lacks {missing}, which {name} has", name)
        return None

    def _peers(self) -> dict[str, str]:
        return {name: address for name, address in self._members().items() if name != self._election.status.node_id}


async def _describe(addresses: Mapping[str, str], *, enough: int) -> dict[str, DescribeMemberResponse]:
    """Returns the responses by name, as soon as there are `enough`, or when the other calls have failed."""

    async def ask(name: str) -> tuple[str, Description]:
        return name, await describe_member(addresses[name], timeout_s=grown_s(_TIMEOUT_S))

    responses: dict[str, DescribeMemberResponse] = {}
    async with asyncio.TaskGroup() as tasks:
        calls = [tasks.create_task(ask(name)) for name in addresses]
        for next_call in asyncio.as_completed(calls):
            name, response = await next_call
            if not isinstance(response, ServiceError):
                responses[name] = response
            if len(responses) == enough:
                break
        for call in calls:
            call.cancel()
    return responses
