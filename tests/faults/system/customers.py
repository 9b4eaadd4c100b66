"""Places orders as the orchestrator does after verification, and remembers what each customer was told."""

import asyncio
import itertools
import random
import time
from collections.abc import Coroutine
from dataclasses import dataclass, field
from typing import Any, Final

from bookstore.shop.rules.changes.money import RefundAll
from tests.faults.system.world.host import Host
from tests.faults.system.world.system import QUEUE, System
from tests.support.order_queue.words import change_request
from utils.domain.order import BRAND_TEST_APPROVED, BRAND_TEST_DECLINED
from utils.pb import order_pb2, order_queue_pb2 as pb
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.stuck_order_pb2 import CancelOrderRequest, ListWaitsRequest, WaiveRequest
from utils.pb.stuck_order_pb2_grpc import PendingOrderServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.rpc.errors import (
    DeadlineExceeded,
    FailedPrecondition,
    NotFound,
    ResourceExhausted,
    ServiceError,
    Unavailable,
)

STOCK: Final = {"plenty": 9_000, "some": 12, "last": 3}
# The event of a customer whose order or rejection is stored.
ACKNOWLEDGED: Final = "IS ACKNOWLEDGED"
FINDS_QUEUE_FULL: Final = "FINDS THE QUEUE FULL"
FRAUD: Final = "fraud_suspected"
_BASKETS: Final = (("plenty",), ("plenty",), ("plenty", "some"), ("some", "last"))
_PRICE_CENTS: Final = 100
_DECLINED_SHARE: Final = 0.1
_REFUNDED_SHARE: Final = 0.15
_FRAUD_SHARE: Final = 0.1
_KEYLESS_SHARE: Final = 0.3
_WAITING_MAX: Final = 6
# These two are the orchestrator's.
_DEADLINE_S: Final = 20.0
_TRY_TIMEOUT_S: Final = 4.0
# Few faults outlast the whole deadline, so varied orders often have only a part of it left.
_DEADLINES_S: Final = (0.3, 1.5, 4.0, _DEADLINE_S)
_POLL_MS: Final = 2_000
_RETRY_S: Final = 0.5
# The REST API tells its clients to retry after these errors.
_TRANSIENT: Final = (Unavailable, DeadlineExceeded, ResourceExhausted)


@dataclass(eq=False)
class Order:
    request: pb.EnqueueRequest
    placed_at_s: float
    completed_at_s: float | None = None
    # The first outcome that the customer saw.
    outcome: pb.OrderRecord | None = None
    is_refunded: bool = False
    # Whether the owner has tried to cancel it. Its own decision may have come first.
    is_cancelled: bool = False
    # A customer without an Idempotency-Key sends only one request.
    has_key: bool = True
    deadline_s: float = _DEADLINE_S
    fails_verification: bool = False
    is_acknowledged: bool = False
    # Whether a request has ended with an unknown outcome.
    was_unconfirmed: bool = False
    # The requests that "ordered nothing", by their `accepted_at_ms`, with the errors' messages.
    refusals: dict[int, str] = field(default_factory=dict)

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
        origin = Origin(system.orchestrator.name)
        channel: Any = ClusterChannel(system.configured_addresses(QUEUE), origin=origin, try_timeout_s=_TRY_TIMEOUT_S)
        self._queue: Any = OrderQueueServiceStub(channel)
        self._changes: Any = ChangeServiceStub(channel)
        self._pending: Any = PendingOrderServiceStub(channel)
        self._arrivals: asyncio.Task[None] | None = None
        self._visits: set[asyncio.Task[object]] = set()
        # Each of these must get an outcome.
        self.orders: list[Order] = []
        # An order moves to one of these lists when its customer has no key, and leaves after an error.
        self.refused: list[Order] = []
        self.unconfirmed: list[Order] = []

    @property
    def verified_orders(self) -> list[Order]:
        """The orders that need the executors."""
        return [order for order in self.orders if not order.fails_verification]

    def start(self, interval_s: float = 1.0, *, is_varied: bool = False) -> None:
        """Keeps ordering. Varied orders compete for the last copies, and some are rejected, refunded or keyless."""
        self._arrivals = asyncio.create_task(self._arrive(interval_s, is_varied=is_varied))

    def add_visitor(self, *, is_varied: bool = False) -> None:
        """Places one order in the background, unless many customers are waiting already."""
        if len(self._visits) < _WAITING_MAX:
            self._start_visit(self._buy_anything() if is_varied else self.buy())

    def add_visitor_with(self, order: Order) -> None:
        """Places an order from `new_order` in the background."""
        self._start_visit(self._place(order))

    def add_hasty_visitor(self, *, deadline_s: float, copies: int = 1) -> None:
        """Places one order in the background, without a key. The queue responds as soon as it has stored the order."""
        order = self.new_order({"plenty": copies}, BRAND_TEST_APPROVED)
        order.request.wait_ms = 0
        order.has_key = False
        order.deadline_s = deadline_s
        self._start_visit(self._place(order))

    async def finish(self) -> None:
        """Places no more orders, and waits for those in progress."""
        if self._arrivals is not None:
            self._arrivals.cancel()
        await self.until_served()

    async def until_served(self) -> None:
        """Waits for the visitors who have arrived so far."""
        if self._visits:
            await asyncio.wait(self._visits)

    async def settle_unconfirmed(self) -> None:
        """Gives each unconfirmed order an outcome, and returns it to `orders`.

        Its request may still arrive, so a lookup would not be final. A rejection is, because the first record wins.
        """
        while self.unconfirmed:
            order = self.unconfirmed.pop()
            response = await self._call(self._queue.RecordRejection, _rejection(order))
            if not order.fails_verification:
                is_stored = response.record.HasField("order")
                order.fails_verification = not is_stored
                self._note(f"FINDS AN UNCONFIRMED ORDER {'STORED' if is_stored else 'MISSING'}", order)
            self.orders.append(order)
            await self._await_outcome(order, response.record)

    async def buy(
        self, basket: dict[str, int] | None = None, *, card: str = BRAND_TEST_APPROVED, discount_code: str = ""
    ) -> Order:
        """Places one order, and returns it once it is approved or rejected."""
        order = self.new_order(basket or {"plenty": 1}, card)
        order.request.order.discount_code = discount_code
        await self._place(order)
        return order

    async def submit(self, order: Order, *, expected: tuple[type[ServiceError], ...] = ()) -> pb.OrderRecord:
        response: pb.EnqueueResponse = await self._call(self._queue.Enqueue, order.request, expected=expected)
        return response.record

    async def look_up(self, order: Order, **options: Any) -> pb.OrderRecord:
        request = pb.GetOrderRequest(order_id=order.order_id, **options)
        response: pb.GetOrderResponse = await self._call(self._queue.GetOrder, request)
        return response.record

    async def is_stored(self, order: Order) -> bool:
        try:
            await self._call(self._queue.GetOrder, pb.GetOrderRequest(order_id=order.order_id), expected=(NotFound,))
        except NotFound:
            return False
        return True

    async def look_up_at(self, node: Host) -> None:
        """Asks one node for the latest orders. It may fail, but must not contradict what a customer has been told."""

        async def check(order: Order) -> None:
            told = order.outcome
            try:
                response = await queue.GetOrder(pb.GetOrderRequest(order_id=order.order_id), timeout=_RETRY_S)
            except NotFound:
                raise AssertionError(f"guarantee 1: {node} denies the acknowledged order {order.order_id}") from None
            except _TRANSIENT:
                return
            is_stale = told is not None and response.record.state != told.state
            assert not is_stale, f"guarantee 1: {node} contradicts the outcome of {order.order_id}"

        acknowledged = [order for order in self.orders if order.is_acknowledged]
        channel: Any = Channel(node.address)
        queue: Any = OrderQueueServiceStub(channel)
        try:
            await asyncio.gather(*map(check, acknowledged[-_WAITING_MAX:]))
        finally:
            await channel.close()

    async def refund(self, order: Order) -> None:
        """Returns once the money and the copies are back."""
        order.is_refunded = True
        request = change_request(order.order_id, RefundAll("returned", restock=True), "owner")
        await self._call(self._changes.ChangeOrder, request)
        while True:
            record = await self.look_up(order, from_leader=True)
            assert record.HasField("refund"), f"guarantee 1: the confirmed refund of {order.order_id} is missing"
            if record.refund.refund_code:
                return
            await asyncio.sleep(_RETRY_S)

    async def cancel(self, order: Order) -> None:
        """The owner cancels a pending order. Raises FailedPrecondition if it is committed."""
        order.is_cancelled = True
        request = CancelOrderRequest(order_id=order.order_id, operator="owner")
        try:
            await self._call(self._pending.CancelOrder, request, expected=(FailedPrecondition,))
        except FailedPrecondition:
            order.is_cancelled = False
            raise

    async def waive(self, order: Order, participant: str) -> None:
        """The owner does without an acknowledgement. Raises FailedPrecondition if that is not allowed."""
        request = WaiveRequest(order_id=order.order_id, operator="owner", participant=participant)
        await self._call(self._pending.WaiveAcknowledgement, request, expected=(FailedPrecondition,))

    async def wait_of(self, order: Order) -> str:
        """Returns what the list of pending orders says about the order."""
        (wait,) = (await self._call(self._pending.ListWaits, ListWaitsRequest(order_ids=[order.order_id]))).waits
        return str(wait.text)

    def longest_stall_s(self, since_s: float = 0.0) -> float:
        """Returns the longest time for which a customer waited while no order completed."""
        now_s = self._system.now_s
        orders = self.verified_orders
        completions = sorted(order.completed_at_s for order in orders if order.completed_at_s)
        moments = [since_s, *(at_s for at_s in completions if at_s > since_s), now_s]
        longest_s = 0.0
        for from_s, until_s in itertools.pairwise(moments):
            waiting = [order.placed_at_s for order in orders if (order.completed_at_s or now_s) >= until_s]
            began_s = max(from_s, min(waiting, default=until_s))
            longest_s = max(longest_s, until_s - began_s)
        return longest_s

    async def _arrive(self, interval_s: float, *, is_varied: bool) -> None:
        while True:
            group = self._rng.choice((1, 1, 1, 3)) if is_varied else 1
            for _ in range(group):
                self.add_visitor(is_varied=is_varied)
            await asyncio.sleep(interval_s * self._rng.uniform(0.5, 1.5))

    def _start_visit(self, purchase: Coroutine[Any, Any, object]) -> None:
        visit = asyncio.create_task(purchase)
        self._visits.add(visit)
        visit.add_done_callback(self._end_visit)

    def _end_visit(self, visit: asyncio.Task[object]) -> None:
        self._visits.discard(visit)
        if not visit.cancelled() and (error := visit.exception()):
            self._system.events.fail(str(error) if isinstance(error, AssertionError) else repr(error))

    async def _buy_anything(self) -> None:
        basket = {title: self._rng.randint(1, 2) for title in self._rng.choice(_BASKETS)}
        card = BRAND_TEST_DECLINED if self._rng.random() < _DECLINED_SHARE else BRAND_TEST_APPROVED
        order = self.new_order(basket, card)
        order.has_key = self._rng.random() >= _KEYLESS_SHARE
        order.fails_verification = self._rng.random() < _FRAUD_SHARE
        order.deadline_s = self._rng.choice(_DEADLINES_S)
        await self._place(order)
        if order.is_approved and self._rng.random() < _REFUNDED_SHARE:
            await self.refund(order)

    async def _place(self, order: Order) -> None:
        self.orders.append(order)
        while (record := await self._check_out(order)) is None:
            if not order.has_key:
                self._leave(order)
                return
            await asyncio.sleep(_RETRY_S)
            self._note("REPEATS AN UNCONFIRMED ORDER" if order.was_unconfirmed else "REPEATS A REFUSED ORDER", order)
        order.is_acknowledged = True
        self._note(ACKNOWLEDGED, order)
        if order.fails_verification:
            self._note("IS REJECTED BY VERIFICATION", order)
        await self._await_outcome(order, record)

    async def _check_out(self, order: Order) -> pb.OrderRecord | None:
        """Makes the one call of a checkout request, which only the channel retries. Returns None if it fails."""
        # The stored order keeps this time, which shows whose request it came from.
        accepted_at_ms = int(time.time() * 1_000)
        order.request.order.accepted_at_ms = accepted_at_ms
        if order.fails_verification:
            call = self._queue.RecordRejection(_rejection(order), timeout=order.deadline_s)
        else:
            call = self._queue.Enqueue(order.request, timeout=order.deadline_s)
        try:
            response: pb.EnqueueResponse | pb.RecordRejectionResponse = await self._system.orchestrator.spawn(call)
        except _TRANSIENT as error:
            if error.outcome_unknown:
                order.was_unconfirmed = True
                self._note("IS UNCONFIRMED", order, why=error.message)
            else:
                order.refusals[accepted_at_ms] = error.message
                what = FINDS_QUEUE_FULL if "the queue is full" in error.message else "HAS ORDERED NOTHING"
                self._note(what, order, why=error.message)
            return None
        except ServiceError as error:
            raise _unexpected(error) from error
        return response.record

    def _leave(self, order: Order) -> None:
        self.orders.remove(order)
        if order.was_unconfirmed:
            self.unconfirmed.append(order)
        else:
            self.refused.append(order)
            self._note("LEAVES WITHOUT AN ORDER", order)

    async def _await_outcome(self, order: Order, record: pb.OrderRecord) -> None:
        while record.state == pb.OrderRecord.STATE_PENDING:
            record = await self.look_up(order, wait_ms=_POLL_MS)
        # The orchestrator, too, takes an empty record for a bug, and not for a rejection.
        assert record.state != pb.OrderRecord.STATE_UNSPECIFIED, f"the record of {order.order_id} is empty"
        order.outcome = record
        order.completed_at_s = self._system.now_s
        self._note("SEES THE OUTCOME", order, waited_s=round(order.completed_at_s - order.placed_at_s, 3))

    def _note(self, what: str, order: Order, **fields: object) -> None:
        self._system.events.add("customer", what, order_id=order.order_id, **fields)

    def new_order(self, basket: dict[str, int], card: str = BRAND_TEST_APPROVED) -> Order:
        return Order(self._request(basket, card), self._system.now_s)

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

    async def _call(self, method: Any, request: Any, *, expected: tuple[type[ServiceError], ...] = ()) -> Any:
        """Repeats the request after each transient error. Any other error fails the run, unless it is `expected`."""
        while True:
            try:
                return await self._system.orchestrator.spawn(method(request, timeout=_DEADLINE_S))
            except _TRANSIENT as error:
                self._system.events.add("customer", "MUST TRY AGAIN", why=error.message)
            except expected:
                raise
            except ServiceError as error:
                raise _unexpected(error) from error
            await asyncio.sleep(_RETRY_S)


def _rejection(order: Order) -> pb.RecordRejectionRequest:
    reason = order_pb2.Reason(code=FRAUD, message="The order looks fraudulent.")
    return pb.RecordRejectionRequest(order_id=order.order_id, fingerprint=order.request.fingerprint, reasons=[reason])


def _unexpected(error: ServiceError) -> AssertionError:
    return AssertionError(f"guarantees 1 and 4: a customer got {error.code}: {error.message}")
