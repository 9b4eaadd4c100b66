"""Wrong RPC calls, which mypy must reject. This file is never run.

mypy reports an ignore comment that suppresses nothing, so `make check` fails if one of these calls passes.
"""

from typing import assert_type

from bookstore.shop.connection import Shop
from utils.cluster.node_status import ask_each
from utils.pb.order_queue_pb2 import EnqueueRequest, EnqueueResponse, GetOrderRequest
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError


async def on_a_stub(channel: Channel, request: EnqueueRequest) -> None:
    stub = OrderQueueServiceStub(channel)
    await stub.Enqeue(request, timeout=1)  # type: ignore[attr-defined]
    await stub.Enqueue(GetOrderRequest(), timeout=1)  # type: ignore[arg-type]
    await stub.Enqueue(request, timeout=1, wait_for_ready=True)  # type: ignore[call-arg]
    await stub.Enqueue(request)  # type: ignore[call-arg]
    stub.Enqueue(request, timeout=1)  # type: ignore[unused-coroutine]


def from_a_thread(runtime: BlockingRuntime, shop: Shop, request: EnqueueRequest) -> None:
    assert_type(runtime.run(shop.queue.Enqueue(request, timeout=1)), EnqueueResponse)
    shop.run(shop.queue.GetOrder, request, timeout=1)  # type: ignore[arg-type]
    shop.pages(shop.fulfilment.ListOrders, request, "after", 1)  # type: ignore[misc]


async def to_each_node(request: EnqueueRequest) -> None:
    responses = await ask_each([], lambda node: OrderQueueServiceStub(node).Enqueue(request, timeout=1))
    assert_type(responses, list[EnqueueResponse | ServiceError])
