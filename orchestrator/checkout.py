"""The checkout flow: price an order, verify it and enqueue it. status/order_lookup.py waits for it to complete.

An infrastructure failure must never be reported as a rejection, and an order must never be accepted twice. sale.py
parses and prices the request.
"""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final, Protocol

from msgspec.structs import replace

from orchestrator.clients.groups import OrderGroups
from orchestrator.clients.order_queue import BlockingOrderQueue
from orchestrator.deadline import Deadline, ShutdownDeadline
from orchestrator.identity import Client, Identities
from orchestrator.model import problems
from orchestrator.model.stages import PricedCheckout
from orchestrator.sale import Sale, Sales
from orchestrator.status.order_lookup import (
    CALL_TIMEOUT_S,
    FLIGHT_WAIT_S,
    TRANSIENT,
    CheckoutLimits,
    OrderLookup,
)
from orchestrator.status.recent_orders import RecentOrders
from orchestrator.verification import Verdict
from utils.domain.order import QueuedOrder
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.domain.reasons import may_quote_request, without_typed_text
from utils.observe.logging import get_logger
from utils.rpc.errors import FailedPrecondition, NotFound, ResourceExhausted, ServiceError
from utils.storage.format_levels import FINISH_COMMAND
from utils.storage.sealing import Sealer

log = get_logger()

# The delay before verification runs again. An unavailable service may only be restarting.
_RETRY_DELAY_S: Final = 0.5
# The timeout for recording a rejection when the request has no idempotency key. Such a request cannot be retried, so
# recording is best effort: the client gets the rejection either way.
_BEST_EFFORT_TIMEOUT_S: Final = 1.0
# How long Enqueue waits for the order to complete. Nearly all orders complete in this time and need no second call.
_ENQUEUE_WAIT_S: Final = 1.0
_NOTHING_ORDERED: Final = (
    problems.RequestInvalid, problems.BookAmbiguous, problems.TotalRaised, problems.CurrencyChanged,
    problems.ComponentUnavailable, problems.QueueFull, problems.TooManyUnpaid,
)  # fmt: skip
_UNAVAILABLE: Final = "Ordering is temporarily unavailable. Please try again."
_UPGRADE_NOT_FINISHED: Final = f"Nothing was ordered, because the shop’s owner must first run `{FINISH_COMMAND}`."
_NO_CLIENT: Final = Client()

Sleep = Callable[[float], object]


class Verifier(Protocol):
    def verify(self, order: PricedCheckout, *, timeout_s: float) -> Verdict:
        """Raises ComponentUnavailable."""


@dataclass
class Ticket:
    """The identity and deadlines of one checkout request."""

    order_id: str
    # Whether the request has an Idempotency-Key, and so can be retried.
    keyed: bool
    # Whether the client waits for the order to complete.
    waits: bool
    accept_by: Deadline
    wait_until: Deadline
    client: Client = _NO_CLIENT
    has_called_enqueue: bool = False

    @property
    def may_have_order(self) -> bool:
        """Whether the queue may have the order, from this request or from an earlier one with the same key."""
        return self.keyed or self.has_called_enqueue


class CheckoutFlow(OrderLookup):
    """Takes a checkout from its request to its record in the queue. Thread-safe: each request has a thread."""

    def __init__(
        self,
        *,
        identities: Identities,
        sales: Sales,
        verifier: Verifier,
        queue: BlockingOrderQueue,
        sealer: Sealer,
        limits: CheckoutLimits | None = None,
        shutdown: ShutdownDeadline | None = None,
        sleep: Sleep | None = None,
        groups: OrderGroups | None = None,
        require_intact: Callable[[], None] = lambda: None,
    ) -> None:
        """`groups` is that of the verifier and the queue. `require_intact` may raise ComponentUnavailable."""
        super().__init__(identities=identities, queue=queue, limits=limits, shutdown=shutdown)
        self._sleep = sleep or time.sleep
        self.sales = sales
        self._require_intact = require_intact
        self._verifier = verifier
        self._sealer = sealer
        self._recent = RecentOrders()
        self._groups = groups or OrderGroups()

    def begin(
        self,
        idempotency_key: str | None,
        *,
        waits: bool = False,
        client: Client = _NO_CLIENT,
        wait_s: float | None = None,
    ) -> Ticket:
        """Assigns the order id and starts the request's deadlines. `wait_s` overrides the limit. Raises KeyInvalid."""
        return Ticket(
            order_id=self._identities.order_id(idempotency_key),
            keyed=idempotency_key is not None,
            waits=waits,
            accept_by=Deadline(self._limits.accept_s, self._shutdown),
            wait_until=self.start_waiting(wait_s),
            client=client,
        )

    def accept(self, ticket: Ticket, body: Mapping[str, Any]) -> OrderRecord:
        """Returns the queue's record of the accepted or rejected order. An earlier request may have created the record.

        ComponentUnavailable means that this request ordered nothing, although an earlier one may have. OrderUnconfirmed
        means that the outcome is unknown. Any other Problem means that nothing was ordered. Any other exception is a
        bug, after which only `ticket.may_have_order` holds.
        """
        # With the wrong key, a repeated checkout would get another order id.
        self._require_intact()
        fingerprint = self._identities.fingerprint(body)
        try:
            sale = self.sales.read(body)
        except (problems.OrdersPaused, problems.NotOffered, problems.ComponentUnavailable):
            # An earlier request with this idempotency key may have placed its order under other terms.
            self._flights.wait_for(ticket.order_id, timeout_s=ticket.accept_by.remaining_s(FLIGHT_WAIT_S))
            if ticket.keyed and (earlier := self._earlier(ticket, may_be_stale=False)):
                return _same_body(earlier, fingerprint)
            raise
        log.info("request received", order_id=ticket.order_id, items=len(sale.request.items), keyed=ticket.keyed)

        def place() -> OrderRecord:
            with self._groups.in_progress(ticket.order_id):
                return self._place(ticket, sale, fingerprint)

        if not ticket.keyed:
            return place()

        def accept_once() -> OrderRecord:
            earlier = self._earlier(ticket, may_be_stale=True) if self._recent.needs_lookup(ticket.order_id) else None
            if earlier is None or _lacks_typed_text(earlier):
                try:
                    return place()
                except _NOTHING_ORDERED:
                    # These errors tell the client that nothing was ordered. That would be wrong if an earlier request
                    # with this idempotency key placed an order, so check before re-raising.
                    earlier = self._earlier(ticket, may_be_stale=False)
                    if earlier is None:
                        raise
            log.info("the order already exists", order_id=ticket.order_id, state=earlier.state)
            return _same_body(earlier, fingerprint)

        return self._flights.run(ticket.order_id, fingerprint, accept_once, timeout_s=ticket.accept_by.remaining_s())

    def _place(self, ticket: Ticket, sale: Sale, fingerprint: bytes) -> OrderRecord:
        priced = sale.price(ticket.order_id)
        verdict = self._verify(ticket, priced)
        if verdict.reasons:
            log.info("rejected", order_id=ticket.order_id, reasons=[reason.code for reason in verdict.reasons])
            return self._reject(ticket, fingerprint, verdict)
        try:
            order = sale.with_terms(_verified(priced, verdict), ticket.client, timeout_s=ticket.accept_by.remaining_s())
            record = self._enqueue(ticket, sale, order, fingerprint, verdict)
        except _NOTHING_ORDERED:
            verdict.retract()
            raise
        if record.state is OrderState.REJECTED:
            verdict.retract()
        self._recent.record_acceptance()
        # The queue may respond only when the order is completed, so its state may already be final.
        fields = {"state": record.state, "amount_cents": priced.amount_cents, "clock": verdict.clock.counts}
        log.info("accepted", order_id=ticket.order_id, **fields)
        return _same_body(record, fingerprint)

    def _verify(self, ticket: Ticket, priced: PricedCheckout) -> Verdict:
        """Raises ComponentUnavailable near the deadline.

        No channel can retry one service's call, because the three services must begin a new run together.
        """
        while True:
            try:
                return self._verifier.verify(priced, timeout_s=ticket.accept_by.remaining_s())
            except problems.ComponentUnavailable:
                # Leave enough time for one call to the queue.
                if ticket.accept_by.remaining_s() <= _RETRY_DELAY_S + CALL_TIMEOUT_S:
                    raise
                self._sleep(_RETRY_DELAY_S)

    def _enqueue(
        self, ticket: Ticket, sale: Sale, order: QueuedOrder, fingerprint: bytes, verdict: Verdict
    ) -> OrderRecord:
        """The channel may deliver the order more than once. The queue deduplicates by order id."""
        delivery = self._sealer.seal(sale.request.delivery.encoded(), order.order_id)
        # Protobuf would send None as an empty field.
        assert delivery, "the order would be stored without its address"
        ticket.has_called_enqueue = True
        with self._long_poll_slot(ticket.waits) as may_wait:
            try:
                return self._queue.enqueue(
                    order,
                    delivery,
                    fingerprint,
                    verdict.history,
                    wait_s=ticket.wait_until.remaining_s(_ENQUEUE_WAIT_S) if may_wait else 0.0,
                    timeout_s=ticket.accept_by.remaining_s(),
                    unpaid_limits=sale.limits,
                )
            except (*TRANSIENT, ResourceExhausted) as error:
                raise _enqueue_problem(sale, order, error) from error
            except FailedPrecondition as error:
                # The order needs a format level that is not active. Levels only rise, so no earlier try was accepted.
                log.warning("the queue refuses an order", order_id=order.order_id, error=error.message)
                raise problems.ComponentUnavailable(_UPGRADE_NOT_FINISHED) from error

    def _reject(self, ticket: Ticket, fingerprint: bytes, verdict: Verdict) -> OrderRecord:
        """Records the rejection in the queue, so that a retry gets the same response."""
        stored = without_typed_text(verdict.reasons)
        timeout_s = ticket.accept_by.remaining_s(CALL_TIMEOUT_S if ticket.keyed else _BEST_EFFORT_TIMEOUT_S)
        try:
            record = self._queue.record_rejection(
                ticket.order_id, fingerprint, stored, verdict.risk_score, verdict.history, timeout_s=timeout_s
            )
        except (*TRANSIENT, ResourceExhausted) as error:
            log.warning("a rejection could not be recorded", order_id=ticket.order_id, error=error.message)
            if ticket.keyed:
                raise problems.ComponentUnavailable(_UNAVAILABLE) from error
            return OrderRecord(
                ticket.order_id,
                OrderState.REJECTED,
                0,
                fingerprint,
                reasons=verdict.reasons,
                risk_score=verdict.risk_score,
            )
        if record.reasons == stored:
            record = replace(record, reasons=verdict.reasons)
        return _same_body(record, fingerprint)

    def _earlier(self, ticket: Ticket, *, may_be_stale: bool) -> OrderRecord | None:
        """Returns the order from an earlier request with this idempotency key, so that a retry can skip verification.

        A stale read is cheaper, but can miss an order that was just accepted. A miss is safe, because the order is
        verified again, and Enqueue returns the earlier record. Raises ComponentUnavailable.
        """
        timeout_s = ticket.accept_by.remaining_s()
        try:
            return self._queue.get_order(ticket.order_id, wait_s=0, timeout_s=timeout_s, may_be_stale=may_be_stale)
        except NotFound:
            return None
        except TRANSIENT as error:
            raise problems.ComponentUnavailable(_UNAVAILABLE) from error


def _enqueue_problem(sale: Sale, order: QueuedOrder, error: ServiceError) -> problems.Problem:
    """Says that nothing was ordered only if the queue has refused it, and no earlier delivery can have taken effect."""
    if error.outcome_unknown or not isinstance(error, ResourceExhausted):
        log.warning("enqueue outcome is unknown", order_id=order.order_id, error=error.message)
        return problems.OrderUnconfirmed(problems.OUTCOME_IS_UNKNOWN, order_id=order.order_id)
    over_shop_limit = sale.refusal(order, error)
    if over_shop_limit is not None:
        return over_shop_limit
    log.warning("the queue refuses new orders", order_id=order.order_id, error=error.message)
    return problems.QueueFull(problems.QUEUE_IS_FULL)


def _verified(priced: PricedCheckout, verdict: Verdict) -> QueuedOrder:
    assert verdict.instrument is not None, "verification passed an order without a means of payment"
    review_reasons = without_typed_text(verdict.review_reasons)
    return priced.accepted(verdict.instrument, verdict.books, verdict.risk_score, verdict.clock, review_reasons)


def _lacks_typed_text(record: OrderRecord) -> bool:
    """Whether a retry must be verified again to get the first response's wording. The stored outcome still stands."""
    return record.order is None and any(map(may_quote_request, record.reasons))


def _same_body(record: OrderRecord, fingerprint: bytes) -> OrderRecord:
    if record.fingerprint != fingerprint:
        raise problems.KeyReused("This Idempotency-Key was used for another order; use a new one.")
    return record
