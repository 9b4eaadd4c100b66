"""The order queue in memory: its real state machine and servicers, on a fake consensus engine."""

from collections.abc import Awaitable, Callable
from functools import partial
from types import SimpleNamespace
from typing import Any

from bookstore.shop.extensions.order_queue import commands, log_format, shop_validation
from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.bills.refund_servicer import RefundServicer
from bookstore.shop.extensions.order_queue.change_servicer import ChangeServicer
from bookstore.shop.extensions.order_queue.fulfilment.customer_servicer import CustomerServicer
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.servicer import ShopQueueServicer
from bookstore.shop.extensions.order_queue.wakeups import shop_topics_of
from bookstore.shop.rules.changes.change import Change
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import queue_commands
from order_queue.claims import Claims
from order_queue.pending_servicer import PendingOrderServicer
from order_queue.records.record_store import RecordStore
from order_queue.texts import TextCipher
from order_queue.wakeups import Wakeups, WakingMachine
from tests.support.fake_consensus import FakeConsensus
from tests.support.order_queue.words import change_request
from utils.cluster.digest_service import ObservedMachine
from utils.domain.order import QueuedOrder, Reason
from utils.domain.order_result import OrderResult
from utils.pb import order_queue_pb2
from utils.pb.order_queue_pb2_grpc import add_OrderQueueServiceServicer_to_server
from utils.pb.upgrade_pb2 import GetActiveLevelResponse
from utils.rpc.server import RpcServer
from utils.storage.format_levels import FLOOR_LEVEL

NO_BOUNDS = queue_commands.Bounds(pending_max=10**9, unrecorded_max=10**9)
TEXTS = TextCipher("the key of this queue")


class Context:
    caller = None

    def __init__(self, timeout_s: float = 30.0) -> None:
        self._timeout_s = timeout_s

    def time_remaining(self) -> float:
        return self._timeout_s


def stub_of(servicer: Any, *names: str) -> SimpleNamespace:
    """Returns a client that calls these methods of the servicer directly."""

    def method(name: str) -> Any:
        return lambda request, timeout: getattr(servicer, name)(request, Context(timeout))

    return SimpleNamespace(**{name: method(name) for name in names})


def name_of(method: str, request: Any) -> str:
    """Returns the method's name or, for ChangeOrder, the name of the change's class."""
    return type(shop_validation.change(request.change)).__name__ if method == "ChangeOrder" else method


class _FinishedUpgrade:
    async def GetActiveLevel(self, request: object, context: object) -> GetActiveLevelResponse:
        return GetActiveLevelResponse(active_level=log_format.VERSION)


class _Gate:
    """Raises the level to the floor before a proposal, as UpgradeGate does, but without using up an index."""

    def __init__(self, node: FakeConsensus, machine: ShopMachine) -> None:
        self._node = node
        self._machine = machine

    def __getattr__(self, name: str) -> Any:
        return getattr(self._node, name)

    async def propose(self, command: bytes, **options: Any) -> Any:
        if self._machine.active_level < FLOOR_LEVEL:
            self._machine.apply(self._node.status.last_applied, log_format.activation(FLOOR_LEVEL))
        return await self._node.propose(command, **options)


class MemoryQueue:
    """One queue node that is the leader. It is also a channel, so a generated stub or a real client can call it.

    Every RPC passes through `call`. Override that method to observe calls or to inject faults.
    """

    def __init__(
        self, bounds: queue_commands.Bounds = NO_BOUNDS, archive: RecordStore | None = None, texts: TextCipher = TEXTS
    ) -> None:
        self.bounds = bounds
        self.machine, self.claims, self.wakeups = ShopMachine(), Claims(), Wakeups()
        waking = WakingMachine(self.machine, self.wakeups, partial(shop_topics_of, self.machine))
        self.consensus = FakeConsensus(ObservedMachine(waking, self.machine))
        self.shared = (_Gate(self.consensus, self.machine), self.machine, self.claims, self.wakeups, bounds)
        self.replica = ShopReplica(*self.shared, archive=archive, texts=texts)
        self.servicer = ShopQueueServicer(self.replica)
        self.pending_servicer = PendingOrderServicer(self.replica, executors=())
        self._other_servicers = (
            ChangeServicer(self.replica),
            ShopArchiveServicer(self.replica),
            BillServicer(self.replica, read_interval_s=30),
            CustomerServicer(self.replica),
            FulfilmentServicer(self.replica),
            RefundServicer(self.replica),
            self.pending_servicer,
            _FinishedUpgrade(),
        )

    async def call(self, method: str, request: Any, timeout_s: float = 30.0) -> Any:
        servicer = next(one for one in (self.servicer, *self._other_servicers) if hasattr(one, method))
        return await getattr(servicer, method)(request, Context(timeout_s))

    async def change_order(
        self, order_id: str, change: Change, operator: str = "ada", *, wait_ms: int = 0
    ) -> order_queue_pb2.OrderRecord:
        request = change_request(order_id, change, operator, wait_ms=wait_ms)
        return (await self.call("ChangeOrder", request, 30.0 + wait_ms / 1_000)).record

    def unary_unary(self, path: str, **_: object) -> Callable[..., Awaitable[Any]]:
        return lambda request, timeout: self.call(path.rpartition("/")[2], request, timeout)

    async def close(self) -> None:
        pass

    aclose = close

    def serve(self, server: RpcServer) -> None:
        """Adds OrderQueueService to a gRPC server."""

        async def handle(method: str, request: Any, context: Any) -> Any:
            return await self.call(method, request, context.time_remaining())

        methods = order_queue_pb2.DESCRIPTOR.services_by_name["OrderQueueService"].methods_by_name
        servicer = SimpleNamespace(**{method: partial(handle, method) for method in methods})
        add_OrderQueueServiceServicer_to_server(servicer, server)

    def commit(self, *proposed: commands.Command) -> Any:
        """Applies commands as if another node had proposed them. Returns the result of the last one."""
        result = None
        for command in proposed:
            result = self.consensus.apply(log_format.encode(command))
        return result

    def put(self, *orders: QueuedOrder, delivery: bytes = b"") -> None:
        self.commit(*(queue_commands.Enqueue(order, bytes(32), self.bounds, delivery=delivery) for order in orders))

    def execute(self, order_id: str, *reasons: Reason) -> None:
        """Completes a pending order as the executors do. The order is approved, unless there are reasons."""
        result = OrderResult(order_id, 1, not reasons, confirmation_code="" if reasons else "OK-1", reasons=reasons)
        assert not self.commit(queue_commands.CompleteOrders((result,))).alarms

    @property
    def records(self) -> dict[str, ShopRecord]:
        """The records that the queue has in memory, by order id and in order of arrival."""
        pending = [record.order_id for record in self.machine.queue.first_pending(self.machine.queue.pending_count)]
        found = filter(None, map(self.machine.record, (*pending, *self.machine.completed_ids())))
        return {record.order_id: record for record in sorted(found, key=lambda record: record.position)}
