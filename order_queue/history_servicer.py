"""The queue's StoryService: returns an order's event history, and the executor that has claimed the order."""

from order_queue.replica import QueueReplica, known
from utils.pb import story_pb2 as pb, story_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.wire.convert import history_to_proto, order_id_from_proto


class HistoryServicer(story_pb2_grpc.StoryServiceServicer):
    def __init__(self, replica: QueueReplica) -> None:
        self._replica = replica

    async def GetStory(self, request: pb.GetStoryRequest, context: CallContext) -> pb.GetStoryResponse:
        """The history is read linearizably. The executor's name may be stale, because claims are not replicated."""
        order_id = order_id_from_proto(request.order_id)
        await self._replica.confirm_leadership(context)
        record = known(order_id, await self._replica.read(order_id))
        response = pb.GetStoryResponse(events=history_to_proto(record.history), record=self._replica.message_of(record))
        claims = self._replica.claims
        if not record.ended_index and order_id in claims.held:
            response.claimed_by = claims.executor_id
            response.claimed_in_epoch = claims.epoch
        return response
