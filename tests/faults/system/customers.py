"""Places orders as the orchestrator does after verification, and remembers what each customer was told."""

import asyncio
import itertools
import random
import time
from dataclasses import dataclass
from typing import Any, Final

from tests.faults.system.world.system import QUEUE, System
from utils.domain.order import BRAND_TEST_APPROVED, BRAND_TEST_DECLINED
from utils.pb import order_pb2, order_queue_pb2 as pb
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.refund_pb2 import RequestRefundRequest
from utils.pb.refund_pb2_grpc import RefundServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.rpc.errors import DeadlineExceeded, ResourceExhausted, ServiceError, Unavailable

STOCK: Final = {"plenty": 9_000, "some": 12, "last": 3}
_BASKETS: Final = (("plenty",), ("plenty",), ("plenty", "some"), ("some", "last"))
_PRICE_CENTS: Final = 100
_DECLINED_SHARE: Final = 0.1
_REFUNDED_SHARE: Final = 0.15
_WAITING_MAX: Final = 6
_TIMEOUT_S: Final = 5.0
_POLL_MS: Final = 3_000
_RETRY_S: Final = 0.5


@dataclass
class Order:
    request: pb.EnqueueRequest
    placed_at_s: float
    completed_at_s: float | None = None
    # The first outcome that the customer saw.
    outcome: pb.OrderRecord | None = None
    is_refunded: bool = False

    @property
    def order_id(self) -> str:
        return self.request.order.order_id

    @property
    def is_approved(self) -> bool:
        return self.outcome is not None and self.outcome.state == pb.OrderRecord.STATE_APPROVED

    def copies(self, title: str) -> int:
        return sum(item.quantity for item in self.request.order.items if item.title == title)


class Customers:
    def __init__(self, system: System) -> None:
        self._system = system
        self._rng = random.Random(system.rng.random())
        channel: Any = ClusterChannel(system.addresses(QUEUE), origin=Origin(system.orchestrator.name))
        self._queue: Any = OrderQueueServiceStub(channel)
        self._refunds: Any = RefundServiceStub(channel)
        self._arrivals: asyncio.Task[None] | None = None
        self._visits: set[asyncio.Task[None]] = set()
        self.orders: list[Order] = []

    def start(self, interval_s: float = 1.0, *, is_varied: bool = False) -> None:
        """Keeps ordering. Varied orders compete for the last copies, and some are declined or refunded."""
        self._arrivals = asyncio.create_task(self._arrive(interval_s, is_varied=is_varied))

    def add_visitor(self, *, is_varied: bool = False) -> None:
        """Places one order in the background, unless many customers are waiting already."""
        if len(self._visits) < _WAITING_MAX:
            visit = asyncio.create_task(self._visit(is_varied=is_varied))
            self._visits.add(visit)
            visit.add_done_callback(self._visits.discard)

    async def finish(self) -> None:
        """Places no more orders, and waits for those in progress."""
        if self._arrivals is not None:
            self._arrivals.cancel()
        if self._visits:
            await asyncio.wait(self._visits)

    async def buy(
        self, basket: dict[str, int] | None = None, *, card: str = BRAND_TEST_APPROVED, discount_code: str = ""
    ) -> Order:
        """Places one order, and returns it once it is approved or rejected."""
        order = Order(self._request(basket or {"plenty": 1}, card), self._system.now_s)
        order.request.order.discount_code = discount_code
        self.orders.append(order)
        record = await self.submit(order)
        while record.state == pb.OrderRecord.STATE_PENDING:
            record = await self.look_up(order, wait_ms=_POLL_MS)
        order.outcome = record
        order.completed_at_s = self._system.now_s
        waited_s = round(order.completed_at_s - order.placed_at_s, 3)
        self._system.events.add("customer", "SEES THE OUTCOME", order_id=order.order_id, waited_s=waited_s)
        return order

    async def submit(self, order: Order) -> pb.OrderRecord:
        response: pb.EnqueueResponse = await self._call(self._queue.Enqueue, order.request)
        return response.record

    async def look_up(self, order: Order, **options: Any) -> pb.OrderRecord:
        request = pb.GetOrderRequest(order_id=order.order_id, **options)
        response: pb.GetOrderResponse = await self._call(self._queue.GetOrder, request)
        return response.record

    async def refund(self, order: Order) -> None:
        """Returns once the money and the copies are back."""
        order.is_refunded = True
        request = RequestRefundRequest(order_id=order.order_id, operator="owner", reason="returned", restock=True)
        await self._call(self._refunds.RequestRefund, request)
        while True:
            record = await self.look_up(order, check_bill=True)
            assert record.HasField("refund"), f"guarantee 1: the confirmed refund of {order.order_id} is missing"
            if record.refund.refund_code:
                return
            await asyncio.sleep(_RETRY_S)

    def longest_stall_s(self, since_s: float = 0.0) -> float:
        """Returns the longest time for which a customer waited while no order completed."""
        now_s = self._system.now_s
        completions = sorted(order.completed_at_s for order in self.orders if order.completed_at_s)
        moments = [since_s, *(at_s for at_s in completions if at_s > since_s), now_s]
        longest_s = 0.0
        for from_s, until_s in itertools.pairwise(moments):
            waiting = [order.placed_at_s for order in self.orders if (order.completed_at_s or now_s) >= until_s]
            began_s = max(from_s, min(waiting, default=until_s))
            longest_s = max(longest_s, until_s - began_s)
        return longest_s

    async def _arrive(self, interval_s: float, *, is_varied: bool) -> None:
        while True:
            group = self._rng.choice((1, 1, 1, 3)) if is_varied else 1
            for _ in range(group):
                self.add_visitor(is_varied=is_varied)
            await asyncio.sleep(interval_s * self._rng.uniform(0.5, 1.5))

    async def _visit(self, *, is_varied: bool) -> None:
        try:
            await (self._buy_anything() if is_varied else self.buy())
        except AssertionError as error:
            self._system.events.fail(str(error))

    async def _buy_anything(self) -> None:
        basket = {title: self._rng.randint(1, 2) for title in self._rng.choice(_BASKETS)}
        card = BRAND_TEST_DECLINED if self._rng.random() < _DECLINED_SHARE else BRAND_TEST_APPROVED
        order = await self.buy(basket, card=card)
        if order.is_approved and self._rng.random() < _REFUNDED_SHARE:
            await self.refund(order)

    def _request(self, basket: dict[str, int], card: str) -> pb.EnqueueRequest:
        order = pb.QueuedOrder(
            order_id=self._rng.randbytes(16).hex(),
            amount_cents=_PRICE_CENTS * sum(basket.values()),
            instrument=order_pb2.PaymentInstrument(method=order_pb2.PAYMENT_METHOD_CARD, brand=card, last_four="4242"),
            accepted_at_ms=int(time.time() * 1_000),
        )
        for title, quantity in basket.items():
            order.items.add(title=title, quantity=quantity, unit_price_cents=_PRICE_CENTS)
        return pb.EnqueueRequest(order=order, fingerprint=bytes(32), wait_ms=self._rng.choice((0, 1_000)))

    async def _call(self, method: Any, request: Any) -> Any:
        """Repeats the request after each error that the REST API tells its clients to retry."""
        while True:
            try:
                return await self._system.orchestrator.spawn(method(request, timeout=_TIMEOUT_S))
            except (Unavailable, DeadlineExceeded, ResourceExhausted) as error:
                self._system.events.add("customer", "MUST TRY AGAIN", why=error.message)
            except ServiceError as error:
                raise AssertionError(f"guarantees 1 and 4: a customer got {error.code}: {error.message}") from error
            await asyncio.sleep(_RETRY_S)
