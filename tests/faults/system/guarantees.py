"""Checks the README's guarantees 1 to 5, by comparing the stores with what the customers were told.

It also compares the replicas with each other, and checks the format level.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Final

from bookstore.operation import clusters, replicas
from bookstore.shop.rules.convert import order_record_to_proto
from tests.faults.system.customers import FINDS_QUEUE_FULL, FRAUD, STOCK, Order
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.thresholds import CAPACITIES
from tests.faults.system.world.postgres import POSTGRES
from tests.faults.system.world.releases import CURRENT, is_from_earlier_release
from tests.faults.system.world.system import PAYMENT
from utils.db_client.keys import stock_key
from utils.domain.order import BRAND_TEST_DECLINED
from utils.pb.order_queue_pb2 import OrderRecord
from utils.pb.payment_pb2 import Capture, ListCapturesRequest
from utils.pb.payment_pb2_grpc import PaymentServiceStub
from utils.rpc.errors import ServiceError
from utils.storage.format_levels import FLOOR_LEVEL

# Guarantee 1 allows this long after the last fault.
RECOVERY_S_MAX: Final = 30.0
_TIMEOUT_S: Final = 5.0
_POLL_S: Final = 0.5
# The warning about a repaired log or journal stays on purpose, until the owner acts.
_REPAIR_NOTICE: Final = "Check its disk. This warning ends when you"


async def check_guarantees(shop: SimulatedShop) -> None:
    """Call this when all faults have ended. It stops the customers."""
    shop.events.add("simulator", "CHECKS THE GUARANTEES")
    async with shop.within(RECOVERY_S_MAX, "guarantee 1: every order completes"):
        await asyncio.gather(shop.customers.finish(), shop.customers.buy())
        await shop.customers.settle_unconfirmed()
        await _check_refusals(shop)
    for order in shop.customers.orders:
        _check_reasons(shop, order)
    async with shop.within(RECOVERY_S_MAX, "guarantee 5: a repeated request gets its result"):
        await asyncio.gather(*(_check_outcome_stays(shop, order) for order in shop.customers.orders))
    await until_repaired(shop)
    # An aborted attempt may hold copies or money until its participant asks for the decision.
    for check in (_check_stock, _check_payments, _check_records):
        await _eventually(shop, check)
    await _eventually(shop, _check_replicas)
    await _eventually(shop, _check_format_level)
    await until_status_is_clear(shop)


async def until_status_is_clear(shop: SimulatedShop) -> None:
    await _eventually(shop, _check_status)


async def until_repaired(shop: SimulatedShop) -> None:
    """Waits until every process is healthy, and every Raft node counts in majorities."""
    await _eventually(shop, _check_nodes)


async def _eventually(shop: SimulatedShop, check: Callable[[SimulatedShop], Awaitable[None]]) -> None:
    deadline_s = shop.now_s + RECOVERY_S_MAX
    while shop.now_s < deadline_s:
        with contextlib.suppress(AssertionError, ServiceError):
            await check(shop)
            return
        await asyncio.sleep(_POLL_S)
    await check(shop)


async def _check_refusals(shop: SimulatedShop) -> None:
    """If a refused request is delivered even later, the checks of the stock and the payments find it."""
    customers = shop.customers
    stored = await asyncio.gather(*map(customers.is_stored, customers.refused))
    for order, is_stored in zip(customers.refused, stored, strict=True):
        assert not is_stored, f"guarantee 4: {order.order_id} is stored, but it ordered nothing: {order.refusals}"
    for order in customers.orders:
        refusal = order.refusals.get(order.outcome.order.accepted_at_ms) if order.outcome else None
        assert refusal is None, f"guarantee 4: {order.order_id} is from a request that ordered nothing: {refusal}"
    if CAPACITIES.keys().isdisjoint(shop.setup.environment):
        for event in shop.events.all:
            assert event.text != FINDS_QUEUE_FULL, f"guarantee 4: a queue with ample room refused an order: {event}"


def _check_reasons(shop: SimulatedShop, order: Order) -> None:
    assert order.outcome is not None, f"guarantee 1: {order.order_id} has no outcome"
    reasons = {reason.code for reason in order.outcome.reasons}
    if order.fails_verification:
        is_rejected = not order.is_approved and reasons == {FRAUD}
        assert is_rejected, f"guarantee 4: {order.order_id} failed verification, but got {_result(order.outcome)}"
        return
    is_declined = order.request.order.instrument.brand == BRAND_TEST_DECLINED
    assert not (is_declined and order.is_approved), f"guarantee 3: {order.order_id} is approved with a declined card"
    true_reasons = set()
    if order.is_cancelled:
        true_reasons.add("cancelled")
    if is_declined:
        true_reasons.add("payment_declined")
    for item in order.request.order.items:
        sold = sum(other.copies(item.title) for other in shop.customers.orders if other.is_approved)
        if sold + item.quantity > STOCK[item.title]:
            true_reasons.add("out_of_stock")
    is_justified = bool(reasons) and reasons <= true_reasons
    assert order.is_approved or is_justified, f"guarantee 4: {order.order_id} is rejected for {sorted(reasons)}"


async def _check_outcome_stays(shop: SimulatedShop, order: Order) -> None:
    assert order.outcome is not None
    told = _result(order.outcome)
    stored = _result(await shop.customers.look_up(order))
    assert stored == told, f"guarantee 1: the outcome of {order.order_id} changed from {told} to {stored}"
    # Verification may pass the repetition of an order that it has rejected, so this is always an Enqueue.
    repeated = _result(await shop.customers.submit(order))
    assert repeated == told, f"guarantee 5: {order.order_id} got {told}, and its repetition {repeated}"


def _result(record: OrderRecord) -> tuple[object, ...]:
    return record.state, record.position, record.confirmation_code, [reason.code for reason in record.reasons]


async def _check_stock(shop: SimulatedShop) -> None:
    kept = [order for order in shop.customers.orders if order.is_approved and not order.is_refunded]
    for title, copies in STOCK.items():
        left = copies - sum(order.copies(title) for order in kept)
        assert left >= 0, f"guarantee 2: {title!r} is oversold by {-left}"
        entry = await shop.database.read(stock_key(title), timeout_s=_TIMEOUT_S)
        assert entry.value == left, f"guarantee 2: the stock of {title!r} is {entry.value}, not {left}"
        assert not entry.reserved, f"guarantee 2: {entry.reserved} copies of {title!r} stay reserved"


async def _check_payments(shop: SimulatedShop) -> None:
    captures, evicted_below = await _captures(shop)
    for order in shop.customers.orders:
        if order.outcome is not None and order.is_approved:
            if order.order_id not in captures and order.outcome.position < evicted_below:
                shop.events.add("simulator", "FINDS A PAYMENT EVICTED", order_id=order.order_id)
                continue
            assert order.order_id in captures, f"guarantee 3: {order.order_id} is approved, but not paid"
            capture = captures.pop(order.order_id)
            found = (capture.amount_cents, capture.confirmation_code, bool(capture.refund_code))
            expected = (order.request.order.amount_cents, order.outcome.confirmation_code, order.is_refunded)
            assert found == expected, f"guarantee 3: the payment of {order.order_id} is {found}, not {expected}"
    assert not captures, f"guarantee 3: {list(captures)} are paid, but not approved"


async def _captures(shop: SimulatedShop) -> tuple[dict[str, Capture], int]:
    """Also returns the position below which payments may have been evicted."""
    captures: dict[str, Capture] = {}
    async with shop.stub(PaymentServiceStub, PAYMENT) as payment:
        while True:
            request = ListCapturesRequest(after_order_id=max(captures, default=""))
            page = await payment.ListCaptures(request, timeout=_TIMEOUT_S)
            assert not page.held_order_ids, f"guarantee 3: the money of {page.held_order_ids} stays held"
            assert not page.is_rebuilding, "payment does not finish rebuilding its journal"
            if not page.captures:
                return captures, page.evicted_below
            captures |= {capture.order_id: capture for capture in page.captures}


async def _check_records(shop: SimulatedShop) -> None:
    records = shop.postgres.tables.records
    for order in shop.customers.orders:
        assert order.outcome is not None
        assert order.order_id in records, f"PostgreSQL lacks the order {order.order_id}"
        record = order_record_to_proto(records[order.order_id])
        found = (*_result(record), bool(record.refund.refund_code))
        told = (*_result(order.outcome), order.is_refunded)
        assert found == told, f"PostgreSQL has {found} for {order.order_id}, not {told}"
    refused = [order.order_id for order in shop.customers.refused if order.order_id in records]
    assert not refused, f"guarantee 4: PostgreSQL has {refused}, which ordered nothing"


async def _check_replicas(shop: SimulatedShop) -> None:
    found = await replicas.compare({cluster: shop.addresses(cluster) for cluster in shop.raft_clusters})
    if found.mismatches:
        # This is never retried, because a later entry or snapshot could hide the difference.
        shop.events.fail("\n".join(found.mismatches))
    # The audit cannot compare nodes of different releases.
    if not any(is_from_earlier_release(node.main) for node in shop.nodes):
        assert not found.notes, f"some replicas cannot be compared: {found.notes}"


async def _check_format_level(shop: SimulatedShop) -> None:
    level = await shop.format_level()
    expected = max((CURRENT if shop.has_finished_upgrade else shop.setup.release).level, FLOOR_LEVEL)
    assert level == expected, f"the format level is {level}, not {expected}"


async def _check_status(shop: SimulatedShop) -> None:
    lines = (await shop.status()).splitlines()
    # A process lists a bug for some minutes after it has last occurred.
    notices = (_REPAIR_NOTICE, "raised an unexpected PlantedError")
    status = "\n".join(line for line in lines if not any(notice in line for notice in notices))
    named = [name for name in (*shop.hosts, POSTGRES) if name in status]
    assert not named, f"status still names {named}, although all faults have ended: {status!r}"


async def _check_nodes(shop: SimulatedShop) -> None:
    down = [node for node in shop.nodes if node.name not in shop.network.listeners]
    assert not down, f"guarantee 1: {down} do not start"
    unhealthy = await shop.unhealthy()
    assert not unhealthy, f"guarantee 1: {unhealthy} stay unhealthy"
    for cluster in shop.raft_clusters:
        state = await clusters.describe(cluster, shop.addresses(cluster), timeout_s=_TIMEOUT_S)
        is_repaired = state.has_leader and state.is_whole and len(state.voters) == state.size
        assert is_repaired, f"guarantee 1: {cluster} does not repair itself: {clusters.advice(state)}"
