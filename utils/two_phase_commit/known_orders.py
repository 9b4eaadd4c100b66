"""Selects and converts the orders that a participant or the decision log reports to the cross-check."""

from collections.abc import Iterable
from operator import attrgetter
from typing import Any, TypeVar

from utils.pb import witness_pb2 as pb
from utils.rpc.skipped_orders import SkippedOrders, of_type
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.convert import attempt_to_proto
from utils.two_phase_commit.participant import Phase, Record

_Order = TypeVar("_Order", bound=Record[Any] | OrderDecision)


def newest_orders(orders: Iterable[_Order], orders_max: int) -> list[_Order]:
    """Returns the orders with the highest positions, or all of them if `orders_max` is 0."""
    if not orders_max:
        return list(orders)
    return sorted(orders, key=attrgetter("position"))[-orders_max:]


def known_orders(service: str, orders: Iterable[_Order]) -> list[pb.KnownOrder]:
    """Skips an order that meets a bug, because the queue does not open without the response of its witnesses."""
    skipped = SkippedOrders(service)
    known = []
    for order in orders:
        if order.position:
            with skipped.on_bug(order.attempt.order_id, order.position):
                known.append(of_type(pb.KnownOrder, _known_order(order)))
    return known


def _known_order(order: Record[Any] | OrderDecision) -> pb.KnownOrder:
    return pb.KnownOrder(
        order_id=order.attempt.order_id,
        position=order.position,
        attempt=attempt_to_proto(order.attempt),
        is_committed=order.commit if isinstance(order, OrderDecision) else order.phase is Phase.COMMITTED,
    )
