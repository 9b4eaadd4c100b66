"""Adds refunds and bills to the work of the executors' leader."""

from collections.abc import Sequence
from contextlib import AsyncExitStack

from bookstore.shop.extensions.order_executor.bills import Bills
from bookstore.shop.extensions.order_executor.config import BillsConfig
from bookstore.shop.extensions.order_executor.refund_queue import RefundQueueClient
from bookstore.shop.extensions.order_executor.refunds import Refunds
from order_executor.extension import Extension, Neighbours
from order_executor.failing_steps import FailingSteps
from order_executor.ports import BackgroundWork
from utils.config import from_environment
from utils.domain.order import QueuedOrder
from utils.pb.billing_pb2_grpc import BillServiceStub, ProviderServiceStub
from utils.rpc.replicas import ReplicaChannel


class ShopExtension(Extension):
    def __init__(self) -> None:
        """Raises ConfigError."""
        self._config = from_environment(BillsConfig)
        self._channels = AsyncExitStack()

    def why_refused(self, order: QueuedOrder) -> str:
        return ""

    def background_work(self, neighbours: Neighbours, failing: FailingSteps) -> Sequence[BackgroundWork]:
        # This channel only fails over. The queue repeats a failed step with a backoff, which spares the provider.
        to_provider = ReplicaChannel(neighbours.payment_nodes, leaves_on_error=True, origin=neighbours.origin)
        self._channels.push_async_callback(to_provider.close)
        refunds = Refunds(RefundQueueClient(neighbours.queue), neighbours.participants, failing)
        bills = Bills(
            BillServiceStub(neighbours.queue),
            ProviderServiceStub(to_provider),
            neighbours.participants,
            events_interval_s=self._config.provider_events_interval_s,
            failing=failing,
        )
        return refunds, bills

    async def close(self) -> None:
        await self._channels.aclose()
