"""The queue workload: shoppers enqueue and look up orders, and an executor dequeues and completes them."""

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

from tests.faults.linearizability.checker import check
from tests.faults.linearizability.clients import CALL_TIMEOUT_S, Recorder
from tests.faults.linearizability.faults import inflict
from tests.faults.linearizability.models import Complete, Dequeue, Enqueue, GetOrder, QueueModel
from tests.faults.linearizability.report import Report
from tests.support.order_queue.harness import approved, enqueue_request
from tests.support.order_queue.queue_cluster import poll_request, queue_settings
from tests.support.order_queue.words import number_of, order_id
from tests.support.replicated_processes import ReplicatedProcesses, running
from utils.pb import order_queue_pb2 as pb
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import NotFound

SHOPPERS = 3
_ORDERS_PER_DEQUEUE = 3
_HELD_MAX = 6
_QUANTITY_MAX = 5
# For each injected fault, clients must get at least this many responses and dequeue at least this many orders.
_ANSWERED_MIN = 30
_HANDED_OUT_MIN = 5


async def run(directory: Path, *, seed: int) -> Report:
    """Raises AssertionError if the history is not linearizable, or has too few operations to be meaningful."""
    choice = random.Random(seed)
    recorder = Recorder(choice)
    async with running(ReplicatedProcesses("order_queue", queue_settings, directory)) as processes:
        users = QueueUsers(recorder, tuple(processes.addresses.values()))
        async with asyncio.TaskGroup() as tasks:
            for shopper in range(SHOPPERS):
                tasks.create_task(users.shop(shopper))
            tasks.create_task(users.execute())
            report = await inflict(processes, choice, [recorder.history], answered_min=_ANSWERED_MIN)
            recorder.is_over = True
    violation = check(QueueModel(users.positions), recorder.history.operations)
    assert violation is None, f"the queue is not linearizable (seed {seed}): {violation}"
    report.require(answered_min=_ANSWERED_MIN)
    polls = [
        one for one in recorder.history.operations if isinstance(one.call, Dequeue) and one.returned_at is not None
    ]
    handed_out = sum(len(poll.result) for poll in polls)
    handed_out_min = _HANDED_OUT_MIN * len(report.answered)
    assert handed_out >= handed_out_min, f"{handed_out} orders were handed out: too few to prove anything"
    return report


class QueueUsers:
    """The clients that use the queue. `positions` maps each order to the queue position that a response reported."""

    def __init__(self, recorder: Recorder, addresses: Sequence[str]) -> None:
        self.positions: dict[int, int] = {}
        self._recorder = recorder
        self._addresses = addresses
        self._orders: list[int] = []

    async def shop(self, number: int) -> None:
        """Enqueues orders, some of them twice, and looks up the status of recent orders."""
        choice, incarnation = self._recorder.choice, 0
        async with _client(self._addresses, self.positions) as client:
            while not self._recorder.is_over:
                kind = choice.random()
                if kind < 0.4 or not self._orders:
                    self._orders.append(len(self._orders) + 1)
                    order = self._orders[-1]
                else:
                    order = choice.choice(self._orders[-20:])
                call = Enqueue(order, 1 + order * 7 % _QUANTITY_MAX) if kind < 0.6 else GetOrder(order)
                answered, _ = await self._recorder.perform(f"shopper {number}/{incarnation}", call, client.ask)
                incarnation += not answered
                await self._recorder.think()

    async def execute(self) -> None:
        """Dequeues orders and completes some of them. As in the real system, only one executor is active."""
        choice, incarnation = self._recorder.choice, 0
        held: list[int] = []
        async with _client(self._addresses, self.positions) as client:
            while not self._recorder.is_over:
                wants_more = len(held) < _HELD_MAX and (not held or choice.random() < 0.5)
                call = Dequeue(tuple(held), _ORDERS_PER_DEQUEUE) if wants_more else Complete(choice.choice(held))
                answered, result = await self._recorder.perform(f"executor/{incarnation}", call, client.ask)
                if not answered:
                    incarnation += 1
                elif isinstance(call, Complete):
                    held.remove(call.order)
                else:
                    held += result
                await self._recorder.think()


class QueueClient:
    """Performs the model's operations on the real queue over gRPC. Records each order's position in `positions`."""

    def __init__(self, channel: ClusterChannel, positions: dict[int, int]) -> None:
        self._stub = OrderQueueServiceStub(channel)
        self._positions = positions

    async def ask(self, call: Enqueue | GetOrder | Dequeue | Complete) -> int | str | tuple[int, ...] | None:
        """Performs the call, and returns its result in the model's format. Raises Unavailable or DeadlineExceeded."""
        match call:
            case Enqueue(order, quantity):
                enqueued = await self._stub.Enqueue(enqueue_request(order, quantity), timeout=CALL_TIMEOUT_S)
                return self._learn(order, enqueued.record.position)
            case GetOrder(order):
                return await self._get(order)
            case Dequeue(held, orders_max):
                taken = await self._stub.Dequeue(poll_request(*held, max_orders=orders_max), timeout=CALL_TIMEOUT_S)
                for claimed in taken.orders:
                    self._learn(number_of(claimed.order.order_id), claimed.position)
                return tuple(number_of(claimed.order.order_id) for claimed in taken.orders)
            case Complete(order):
                await self._stub.Complete(pb.CompleteRequest(results=[approved(order)]), timeout=CALL_TIMEOUT_S)
                return None

    async def _get(self, order: int) -> str:
        try:
            response = await self._stub.GetOrder(pb.GetOrderRequest(order_id=order_id(order)), timeout=CALL_TIMEOUT_S)
        except NotFound:
            return "unknown"
        self._learn(order, response.record.position)
        return "pending" if response.record.state == pb.OrderRecord.STATE_PENDING else "completed"

    def _learn(self, order: int, position: int) -> int:
        assert self._positions.setdefault(order, position) == position, f"order {order} has moved to {position}"
        return position


@contextlib.asynccontextmanager
async def _client(addresses: Sequence[str], positions: dict[int, int]) -> AsyncIterator[QueueClient]:
    channel = ClusterChannel(addresses)
    try:
        yield QueueClient(channel, positions)
    finally:
        await channel.close()
