"""Finds an accepted order, and waits for it to complete."""

import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from orchestrator.clients.order_queue import BlockingOrderQueue
from orchestrator.deadline import Deadline, ShutdownDeadline
from orchestrator.identity import Identities
from orchestrator.model.problems import (
    ComponentUnavailable,
    OrderNotFound,
)
from orchestrator.status.single_flight import SingleFlight
from utils.domain.order import ORDER_ID, Reason
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.observe.logging import get_logger
from utils.rpc.errors import (
    DeadlineExceeded,
    NotFound,
    ResourceExhausted,
    Unavailable,
)

log = get_logger()

# The timeout of a short call to the queue. It is long enough to find a new leader, unless the machine is overloaded.
CALL_TIMEOUT_S: Final = 3.0
# How long a request waits for another one that is placing the same order in this process.
FLIGHT_WAIT_S: Final = 5.0
# How long a status request waits, even without Prefer, for an approved order that is still in progress. The shop's
# orders are in progress while their payment page is being opened, or while they are being cancelled.
_BILL_WAIT_S: Final = 2.0
TRANSIENT: Final = (Unavailable, DeadlineExceeded)
_WITHDRAWN: Final = Reason(
    "withdrawn", "This order was cancelled because it had not arrived when its status was requested."
)


@dataclass(frozen=True)
class CheckoutLimits:
    """Timeouts are measured from the arrival of the request."""

    # How long a request waits for its order to complete.
    wait_s: float = 25.0
    # The queue must accept the order within this time.
    accept_s: float = 20.0
    # The number of long-poll slots. A request that gets no slot is told immediately that its order is pending.
    waiting_max: int = 192


class OrderLookup:
    """Reads orders from the queue, with a bounded number of long polls. Thread-safe."""

    def __init__(
        self,
        *,
        identities: Identities,
        queue: BlockingOrderQueue,
        limits: CheckoutLimits | None = None,
        shutdown: ShutdownDeadline | None = None,
    ) -> None:
        self._identities = identities
        self._queue = queue
        self._limits = limits or CheckoutLimits()
        self._shutdown = shutdown or ShutdownDeadline()
        self._flights = SingleFlight()
        self._waiting = threading.BoundedSemaphore(self._limits.waiting_max)

    def outcome(self, idempotency_key: str) -> OrderRecord:
        """Returns the outcome of the checkout with this idempotency key.

        If the queue has not accepted the order yet, the checkout is withdrawn. The withdrawal is recorded in the queue
        as a rejection, so a request that arrives later cannot place the order. Raises KeyInvalid, ComponentUnavailable.
        """
        order_id = self._identities.order_id(idempotency_key)
        # If this process is still handling the checkout, wait for it to finish. The customer would rather have the
        # order placed than withdrawn.
        self._flights.wait_for(order_id, timeout_s=Deadline(FLIGHT_WAIT_S, self._shutdown).remaining_s())
        try:
            record = self._queue.record_rejection(
                order_id, self._identities.fingerprint({}), (_WITHDRAWN,), 0, (), timeout_s=CALL_TIMEOUT_S
            )
        except (*TRANSIENT, ResourceExhausted) as error:
            raise ComponentUnavailable("The order's status is temporarily unavailable. Please try again.") from error
        log.info("outcome requested", order_id=order_id, state=record.state)
        return record

    def start_waiting(self, wait_s: float | None = None) -> Deadline:
        """Returns a new request's deadline for `wait_for_completion`. `wait_s` overrides the limit."""
        return Deadline(self._limits.wait_s if wait_s is None else wait_s, self._shutdown)

    def wait_for_completion(self, record: OrderRecord, deadline: Deadline) -> OrderRecord:
        """Waits while the order is in progress. Returns it as it is if the deadline passes or no slot is free."""
        if not record.is_in_progress:
            return record
        with self._long_poll_slot() as may_wait:
            return self._poll(deadline, record) if may_wait else record

    def watch(self, order_id: str, *, wait_s: float) -> Future[None]:
        """See `BlockingOrderQueue.watch`."""
        return self._queue.watch(order_id, wait_s=wait_s)

    def _poll(self, deadline: Deadline, record: OrderRecord) -> OrderRecord:
        """A node ends each long poll after a few seconds, so that a hung node can be told from a slow order."""
        try:
            while record.is_in_progress and (wait_s := deadline.remaining_s()) > 0:
                record = self._queue.get_order(record.order_id, wait_s=wait_s, timeout_s=wait_s + 1.0)
        except NotFound:
            log.error("the queue cannot find an order that it accepted", order_id=record.order_id)  # noqa: TRY400
        except TRANSIENT as error:
            log.warning("polling an accepted order failed", order_id=record.order_id, error=error.message)
        return record

    def order(self, order_id: str, *, wait_s: float, with_delivery: bool = False) -> OrderRecord:
        """Returns the order, waiting up to `wait_s` for it to complete. Raises OrderNotFound, ComponentUnavailable."""
        record = self.find(order_id, from_leader=True, check_bill=True, with_delivery=with_delivery)
        if record.state is OrderState.APPROVED:
            wait_s = max(wait_s, _BILL_WAIT_S)
        latest = self.wait_for_completion(record, self.start_waiting(wait_s)) if wait_s > 0 else record
        if with_delivery and latest is not record:
            return self.find(order_id, from_leader=True, with_delivery=True)
        return latest

    def find(
        self, order_id: str, *, from_leader: bool, check_bill: bool = False, with_delivery: bool = False
    ) -> OrderRecord:
        """Returns the order without waiting. Raises OrderNotFound, ComponentUnavailable."""
        if not ORDER_ID.fullmatch(order_id):
            raise OrderNotFound("This is not a valid order id.")
        try:
            return self._queue.get_order(
                order_id,
                wait_s=0,
                timeout_s=CALL_TIMEOUT_S,
                from_leader=from_leader,
                check_bill=check_bill,
                with_delivery=with_delivery,
            )
        except NotFound:
            raise OrderNotFound("There is no order with this id.") from None
        except TRANSIENT as error:
            raise ComponentUnavailable("The order's status is temporarily unavailable. Please try again.") from error

    @contextmanager
    def _long_poll_slot(self, is_wanted: bool = True) -> Iterator[bool]:
        """Yields True if a long-poll slot was acquired."""
        acquired = is_wanted and self._waiting.acquire(blocking=False)
        try:
            yield acquired
        finally:
            if acquired:
                self._waiting.release()
