"""Mutants that the random runs of the whole system must find. See tests/faults/simulation/mutation.py."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from order_queue.servicer import QueueServicer
from order_queue.shop.snapshot_format import CapturedState
from tests.faults.simulation.mutation import mutant
from utils.pb import order_queue_pb2 as pb
from utils.rpc.cluster import ClusterChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import ServiceError, Unreachable

_AIMED = "tests/faults/system/test_sample.py::test_the_guarantees_hold_under_aimed_faults_with_small_thresholds"


@mutant(killer=_AIMED)
def acknowledges_without_a_commit(patch: pytest.MonkeyPatch) -> None:
    """Mutant: Enqueue acknowledges an order after 0.25 s without a commit, so a power failure loses the order."""
    enqueue = QueueServicer.Enqueue

    async def hasty(self: QueueServicer, request: pb.EnqueueRequest, context: CallContext) -> pb.EnqueueResponse:
        call = asyncio.create_task(enqueue(self, request, context))
        await asyncio.wait([call], timeout=0.25 + request.wait_ms / 1_000)
        if call.done():
            return call.result()
        order = request.order
        record = pb.OrderRecord(order_id=order.order_id, state=pb.OrderRecord.STATE_PENDING, order=order)
        return pb.EnqueueResponse(record=record)

    patch.setattr(QueueServicer, "Enqueue", hasty)


@mutant(killer=_AIMED)
def forgets_an_earlier_delivery(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a channel never reports an unknown outcome, so a customer who has "ordered nothing" is charged."""
    call = ClusterChannel.call

    async def certain(self: ClusterChannel, *arguments: Any, **options: Any) -> bytes:
        try:
            return await call(self, *arguments, **options)
        except ServiceError as error:
            error.outcome_unknown = False
            raise

    patch.setattr(ClusterChannel, "call", certain)


@mutant(killer=_AIMED)
def takes_a_reset_for_no_delivery(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a request whose connection broke counts as not delivered, although only its response was lost."""
    patch.setattr(Unreachable, "outcome_unknown", property(lambda _: False, lambda *_: None))


@mutant(killer=_AIMED)
def pages_a_snapshot_without_evicted_ids(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a paged snapshot omits the ids of evicted orders, so a restarted queue no longer knows them."""
    encode = CapturedState.encode_paged
    patch.setattr(CapturedState, "encode_paged", lambda self: encode(replace(self, evicted=[])))
