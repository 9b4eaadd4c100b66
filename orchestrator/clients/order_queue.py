"""A blocking client for the order queue cluster."""

import time
from collections.abc import Coroutine, Sequence
from concurrent.futures import Future
from contextlib import suppress
from contextvars import Context
from functools import partial
from typing import Any, Final, TypeVar

import msgspec

from orchestrator.clients.groups import OrderGroups
from orchestrator.deadline import ShutdownDeadline
from orchestrator.model.problems import OrderUnconfirmed
from utils.clocks.history import EventHistory
from utils.domain.order import QueuedOrder, Reason, UnpaidLimits
from utils.domain.order_record import OrderRecord
from utils.identity.permissions import ORCHESTRATOR
from utils.observe.logging import get_logger
from utils.pb import (
    order_queue_pb2 as pb,
    order_queue_pb2_grpc,
)
from utils.rpc.blocking import BlockingRuntime, PreparedCall
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.rpc.errors import DeadlineExceeded, FailedPrecondition, ServiceError
from utils.rpc.mirror import fields_of
from utils.storage.sealed_texts import open_texts
from utils.storage.sealing import Sealer
from utils.wire.convert import queued_order_to_proto, reason_to_proto
from utils.wire.order_records import record_from_proto

log = get_logger()

_Response = TypeVar("_Response")

# Under load, the requests for orders' results share messages too, although they belong to no group (groups.py).
LINGER_S: Final = 0.03
# The channel leaves a node that has not responded in this time. A node ends a long poll one second earlier.
TRY_TIMEOUT_S: Final = 4.0


class BlockingOrderQueue:
    """The request threads' client of the order queue.

    All calls are idempotent, and the channel retries them. They block until `timeout_s` or the shutdown deadline at the
    latest, and raise `utils.rpc.errors.ServiceError`, or the error of `read_record`.
    """

    def __init__(
        self,
        runtime: BlockingRuntime,
        addresses: Sequence[str],
        groups: OrderGroups | None = None,
        sealer: Sealer | None = None,
        shutdown: ShutdownDeadline | None = None,
    ) -> None:
        self._sealer = sealer or Sealer(())
        self._runtime = runtime
        self._groups = groups or OrderGroups()
        self._shutdown = shutdown or ShutdownDeadline()
        new_channel = partial(ClusterChannel, addresses, origin=Origin(ORCHESTRATOR), try_timeout_s=TRY_TIMEOUT_S)
        # A group is a batch already, so the batching delay would only hold it up.
        self._enqueue = order_queue_pb2_grpc.OrderQueueServiceStub(runtime.open(new_channel)).Enqueue
        self._channel = runtime.open(new_channel, linger_s=LINGER_S)
        self._stub = order_queue_pb2_grpc.OrderQueueServiceStub(self._channel)

    def enqueue(
        self,
        order: QueuedOrder,
        delivery: bytes,
        fingerprint: bytes,
        history: EventHistory,
        *,
        wait_s: float,
        timeout_s: float,
        unpaid_limits: UnpaidLimits | None = None,
    ) -> OrderRecord:
        """Enqueues the order and returns its record. If the order id already has a record, returns that record.

        Waits up to `wait_s` for the order to complete. `delivery` must already be encrypted.
        """
        request = pb.EnqueueRequest(
            order=queued_order_to_proto(order),
            delivery=delivery,
            fingerprint=fingerprint,
            story=history,
            wait_ms=int(wait_s * 1_000),
            unpaid_limits=fields_of(unpaid_limits) if unpaid_limits else None,
        )
        deadline = time.monotonic() + timeout_s

        async def send() -> pb.EnqueueResponse:
            return await self._enqueue(request, timeout=deadline - time.monotonic())

        call = PreparedCall(send())
        self._runtime.submit_all(self._groups.join(order.order_id, "queue", call))
        return self._opened(self._wait_for(call).record)

    def record_rejection(
        self,
        order_id: str,
        fingerprint: bytes,
        reasons: tuple[Reason, ...],
        risk_score: int,
        history: EventHistory,
        *,
        timeout_s: float,
    ) -> OrderRecord:
        """Records the rejection and returns its record. If the order id already has a record, returns that record."""
        request = pb.RecordRejectionRequest(
            order_id=order_id,
            fingerprint=fingerprint,
            reasons=[reason_to_proto(reason) for reason in reasons],
            risk_score=risk_score,
            story=history,
        )
        return self._opened(self._run(self._stub.RecordRejection(request, timeout=timeout_s)).record)

    def get_order(
        self,
        order_id: str,
        *,
        wait_s: float,
        timeout_s: float,
        may_be_stale: bool = False,
        check_bill: bool = False,
        with_delivery: bool = False,
        from_leader: bool = False,
    ) -> OrderRecord:
        """Returns the order, waiting up to `wait_s` while it is in progress. Raises NotFound.

        A read with `may_be_stale` is cheaper, but can miss the latest changes. With `check_bill`, the provider is
        soon asked whether the bill was paid. The record has the encrypted address only `with_delivery`.
        Unless `from_leader` is set, a completed order without a bill may lack a later refund or shipment.
        """
        request = pb.GetOrderRequest(
            order_id=order_id,
            wait_ms=int(wait_s * 1_000),
            may_be_stale=may_be_stale,
            from_leader=from_leader,
            check_bill=check_bill,
            with_delivery=with_delivery,
        )
        response = self._run(self._stub.GetOrder(request, timeout=timeout_s))
        record = self._opened(response.record)
        if response.HasField("orders_ahead"):
            record = msgspec.structs.replace(record, orders_ahead=response.orders_ahead)
        return record

    def watch(self, order_id: str, *, wait_s: float) -> Future[None]:
        """Does not block. The future is done when the order has completed, after `wait_s`, or if the call fails."""
        request = pb.GetOrderRequest(order_id=order_id, wait_ms=int(wait_s * 1_000), may_be_stale=True)

        async def call() -> None:
            # Nobody needs the result, and the customer's own requests report a queue that is unavailable.
            with suppress(ServiceError):
                await self._stub.GetOrder(request, timeout=wait_s + 1.0)

        # The call outlives the request, so it stays out of the request's trace.
        return Context().run(self._runtime.submit, call())

    @staticmethod
    def read_record(message: pb.OrderRecord) -> OrderRecord:
        """Raises OrderUnconfirmed for a record with the shop's fields, because its bill may be unpaid or refunded."""
        try:
            return record_from_proto(message)
        except FailedPrecondition as error:
            log.error("an order cannot be read", order_id=message.order_id, error=error.message)  # noqa: TRY400
            raise OrderUnconfirmed(
                f"The order's status cannot be shown: {error.message}.", order_id=message.order_id
            ) from error

    def _run(self, call: Coroutine[Any, Any, _Response]) -> _Response:
        return self._wait_for(self._runtime.submit(call))

    def _wait_for(self, response: Future[_Response]) -> _Response:
        self._shutdown.wait_for(response)
        if response.cancel():
            raise DeadlineExceeded("the queue did not respond before the shutdown deadline")
        return response.result()

    def _opened(self, message: pb.OrderRecord) -> OrderRecord:
        record = open_texts(self.read_record(message), self._sealer)
        assert record.order or not message.HasField("order"), "a record without its order would look rejected"
        return record
