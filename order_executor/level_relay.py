"""Connects the queue and payment during an upgrade, because network policies allow no direct call between them."""

from collections.abc import Sequence

from utils.cluster.upgrades import find_obstacles
from utils.identity.permissions import PAYMENT
from utils.pb import upgrade_pb2 as pb, upgrade_pb2_grpc
from utils.rpc.channel import StubChannel
from utils.rpc.dispatch import CallContext


class LevelRelay(upgrade_pb2_grpc.UpgradeRelayServiceServicer):
    def __init__(self, queue: StubChannel, payment_nodes: Sequence[str]) -> None:
        self._queue = upgrade_pb2_grpc.UpgradeServiceStub(queue)
        self._payment_nodes = payment_nodes

    async def GetActiveLevel(
        self, request: pb.GetActiveLevelRequest, context: CallContext
    ) -> pb.GetActiveLevelResponse:
        return await self._queue.GetActiveLevel(request, timeout=context.time_remaining())

    async def CheckPayment(self, request: pb.CheckMembersRequest, context: CallContext) -> pb.CheckMembersResponse:
        return pb.CheckMembersResponse(obstacles=await find_obstacles(PAYMENT, self._payment_nodes, request.level))
