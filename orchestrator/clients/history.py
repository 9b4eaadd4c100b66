"""Collects an order's event history from the services that each hold a part of it."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec

from orchestrator.model.history import Claim, CollectedHistory
from orchestrator.model.problems import ComponentUnavailable, OrderNotFound
from utils.clocks.history import ORDER_EXECUTOR, ORDER_QUEUE
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.identity.permissions import ORCHESTRATOR
from utils.pb import order_queue_pb2, story_pb2, story_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.rpc.errors import NotFound, ServiceError
from utils.wire.convert import history_from_proto

_TIMEOUT_S: Final = 3.0


class HistoryClient:
    def __init__(
        self,
        runtime: BlockingRuntime,
        clusters: Mapping[str, Sequence[str]],
        participants: Mapping[str, str],
        read_record: Callable[[order_queue_pb2.OrderRecord], OrderRecord],
    ) -> None:
        """The keys of both mappings are the host names that appear in events.

        Although the database is a participant, pass it in `clusters`.
        """
        self._runtime = runtime
        self._read_record = read_record
        origin = Origin(ORCHESTRATOR)
        self._others: dict[str, Channel | ClusterChannel] = {
            **{name: runtime.open(ClusterChannel, addresses, origin=origin) for name, addresses in clusters.items()},
            **{name: runtime.open(Channel, address) for name, address in participants.items()},
        }
        self._queue = self._others.pop(ORDER_QUEUE)

    def history(self, order_id: str) -> CollectedHistory:
        """Raises OrderNotFound and ComponentUnavailable."""
        return self._runtime.run(self._history(order_id))

    async def _history(self, order_id: str) -> CollectedHistory:
        # Query the queue first. Any event that happened before one of the queue's events is then already recorded by
        # the time the other services are queried.
        response = await self._query(self._queue, order_id)
        if isinstance(response, NotFound):
            raise OrderNotFound("There is no order with this id.")
        if isinstance(response, ServiceError):
            raise ComponentUnavailable("The order's status is temporarily unavailable. Please try again.") from response
        claim = Claim(response.claimed_by, response.claimed_in_epoch) if response.claimed_by else None
        history = CollectedHistory(self._read_record(response.record), history_from_proto(response.events), claim)
        if history.record.state is not OrderState.PENDING:
            return history
        responses = await asyncio.gather(*(self._query(channel, order_id) for channel in self._others.values()))
        return _merged(history, dict(zip(self._others, responses, strict=True)))

    async def _query(
        self, channel: Channel | ClusterChannel, order_id: str
    ) -> story_pb2.GetStoryResponse | ServiceError:
        """Returns the GetStory response, or the ServiceError instead of raising it."""
        stub = story_pb2_grpc.StoryServiceStub(channel)
        try:
            return await stub.GetStory(story_pb2.GetStoryRequest(order_id=order_id), timeout=_TIMEOUT_S)
        except ServiceError as error:
            return error


def _merged(
    history: CollectedHistory, responses: dict[str, story_pb2.GetStoryResponse | ServiceError]
) -> CollectedHistory:
    missing = {part: response.message for part, response in responses.items() if isinstance(response, ServiceError)}
    received = {part: response for part, response in responses.items() if not isinstance(response, ServiceError)}
    events = list(history.events)
    for response in received.values():
        events += history_from_proto(response.events)
    executor = received.get(ORDER_EXECUTOR)
    under_way = executor.under_way if executor is not None and executor.HasField("under_way") else None
    return msgspec.structs.replace(
        history,
        # Deduplicate the events, because the executors also return copies of the participants' events.
        events=tuple({(event.host, event.clock[event.host]): event for event in events}.values()),
        under_way=None if under_way is None else (under_way.epoch, under_way.number),
        missing=missing,
    )
