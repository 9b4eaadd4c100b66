"""Cancels an unpaid order for its customer."""

from typing import Final

from flask import Blueprint, Response, g

from bookstore.shop.extensions.orchestrator.queue_client import ShopQueue, as_shop_record
from bookstore.shop.rules.changes.customer import GiveUp
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.model.problems import ComponentUnavailable, NotCancellable, Problem
from orchestrator.routes import Routes
from orchestrator.status.order_lookup import CALL_TIMEOUT_S, TRANSIENT, OrderLookup
from utils.domain.order_result import OrderState
from utils.rpc.errors import FailedPrecondition, ResourceExhausted, Unimplemented

_ASK_THE_SHOP: Final = "Only the shop can cancel this order. Please contact the shop."


class Cancellation:
    def __init__(self, lookup: OrderLookup, queue: ShopQueue) -> None:
        """A cancellation waits within the limits of `lookup`, and uses one of its long-poll slots."""
        self._lookup = lookup
        self._queue = queue

    def cancel(self, order_id: str, *, any_method: bool = False) -> ShopRecord:
        """Cancels an unpaid order, and waits until its bill has lapsed or has turned out to be paid.

        Order ids appear in logs, so an id alone cancels only a Stripe order, which would soon expire anyway. Pass
        `any_method` for a customer who has the secret of the order's link.

        Raises OrderNotFound, NotCancellable, ComponentUnavailable.
        """
        deadline = self._lookup.start_waiting()
        record = self._lookup.find(order_id, from_leader=False)
        is_hosted = record.order is None or record.order.instrument.method.is_hosted
        if not (is_hosted or any_method):
            raise NotCancellable(_ASK_THE_SHOP)
        if record.state is OrderState.PENDING:
            record = self._lookup.wait_for_completion(record, deadline)
        if record.state is OrderState.REJECTED:
            return as_shop_record(record)
        if record.state is OrderState.PENDING:
            raise ComponentUnavailable("The order is still being processed, and was not cancelled. Please try again.")
        try:
            record = self._queue.change(order_id, GiveUp(any_method=not is_hosted), timeout_s=CALL_TIMEOUT_S)
        except FailedPrecondition as error:
            raise NotCancellable(_ASK_THE_SHOP) from error
        except (*TRANSIENT, ResourceExhausted, Unimplemented) as error:
            raise ComponentUnavailable(
                "We do not know yet whether the order was cancelled. Please try again."
            ) from error
        return as_shop_record(self._lookup.wait_for_completion(record, deadline))


def cancel_route(routes: Routes, queue: ShopQueue) -> Blueprint:
    """Returns the shop's only route of utils/api/bookstore.yaml."""
    blueprint = Blueprint("cancellation", __name__)
    blueprint.register_error_handler(Problem, routes.respond_with_problem)
    cancellation = Cancellation(routes.checkout, queue)

    @blueprint.post("/v2/orders/<order_id>/cancel")
    def cancel_order(order_id: str) -> Response:
        record = cancellation.cancel(order_id)
        g.order_id = record.order_id
        return routes.respond_with_order(record)

    return blueprint
