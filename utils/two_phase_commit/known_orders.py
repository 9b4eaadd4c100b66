"""Selects and converts the orders that a participant or the decision log reports to the cross-check."""

from collections.abc import Iterable
from operator import attrgetter
from typing import Any, TypeVar

from utils.pb import witness_pb2 as pb
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.convert import attempt_to_proto
from utils.two_phase_commit.participant import Phase, Record

_Order = TypeVar("_Order", bound=Record[Any] | OrderDecision)


def newest_orders(orders: Iterable[_Order], orders_max: int) -> list[_Order]:
    """Returns the orders with the highest positions, or all of them if `orders_max` is 0."""
    if not orders_max:
        return list(orders)
    return sorted(orders, key=attrgetter("position"))[-orders_max:]


def known_order(record: Record[Any]) -> pb.KnownOrder:
    return pb.KnownOrder(
        order_id=record.attempt.order_id,
        position=record.position,
        attempt=attempt_to_proto(record.attempt),
        is_committed=record.phase is Phase.COMMITTED,
    )
