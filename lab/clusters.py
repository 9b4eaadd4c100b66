"""Polls what the services do not record: the queue's list, and the nodes that use etcd."""

import contextlib
from collections.abc import Collection
from typing import Final

from lab.board import Board
from lab.timeline import Timeline
from utils.domain.order_number import order_number
from utils.observe.recording import StateChanged
from utils.pb import order_queue_pb2, order_queue_pb2_grpc, raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError, Unimplemented
from utils.runtime.retries import Backoff, repeat, retry

SAMPLE_INTERVAL_S: Final = 0.5
QUEUE_SHOWN: Final = 12


async def watch_if_etcd(timeline: Timeline, name: str, address: str) -> None:
    """Adds the node's role, term and leader to the timeline. Returns for Raft and Bully, which record themselves."""
    async with contextlib.aclosing(Channel(address)) as channel:
        if await runs_raft(channel):
            return
        stub = raft_pb2_grpc.RaftServiceStub(channel)

        async def sample() -> None:
            try:
                status = await stub.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=1)
            except Unimplemented:
                raise
            except ServiceError:
                return  # The timeline reports a node that stays silent.
            timeline.add(StateChanged(status.role, status.term, status.leader_id, engine="etcd", node=name))

        with contextlib.suppress(Unimplemented):
            await repeat(f"watch {name}", sample, every_s=SAMPLE_INTERVAL_S)


async def runs_raft(channel: Channel) -> bool:
    """Waits until the node responds."""
    stub = raft_pb2_grpc.RaftAdminServiceStub(channel)

    async def ask() -> bool:
        try:
            await stub.WatchNode(raft_pb2.WatchNodeRequest(), timeout=1)
        except Unimplemented:
            return False
        return True

    return await retry(ask, on=ServiceError, backoff=Backoff(longest_s=SAMPLE_INTERVAL_S))


async def watch_queue(board: Board, addresses: Collection[str]) -> None:
    """Publishes the first few pending orders and the latest completed ones on the board, as "queue" and "completed"."""
    async with contextlib.aclosing(ClusterChannel(list(addresses))) as channel:
        stub = order_queue_pb2_grpc.OrderQueueServiceStub(channel)
        request = order_queue_pb2.ListPendingOrdersRequest(max_orders=QUEUE_SHOWN, max_completed=QUEUE_SHOWN)

        async def sample() -> None:
            try:
                response = await stub.ListPendingOrders(request, timeout=1)
            except ServiceError:
                board.put("queue", None)
            else:
                orders = [
                    {**_names(order), "books": order.books, "position": order.position, "claimed": order.claimed}
                    for order in response.orders
                ]
                completed = [
                    {**_names(one), "books": one.books, "outcome": "approved" if one.approved else "rejected"}
                    for one in response.completed
                ]
                board.put("queue", {"pending": response.pending, "ended": response.ended, "orders": orders})
                board.put("completed", completed)

        await repeat("watch the queue", sample, every_s=SAMPLE_INTERVAL_S)


def _names(order: order_queue_pb2.PendingOrder | order_queue_pb2.CompletedOrder) -> dict[str, str]:
    return {"id": order.order_id, "orderNumber": order_number(order.position)}
