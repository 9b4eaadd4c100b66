"""Coalesces concurrent requests for the same order within this process.

Across processes, the queue's log deduplicates them.
"""

import threading
from collections.abc import Callable
from concurrent.futures import Future, wait

from orchestrator.model.problems import ComponentUnavailable, KeyReused
from utils.domain.order_record import OrderRecord


class SingleFlight:
    """The checkouts in flight in this process, by order id.

    Thread-safe. An entry is evicted as soon as the first request for its order completes.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # The fingerprint and the result of each order's first request.
        self._flights: dict[str, tuple[bytes, Future[OrderRecord]]] = {}

    def run(
        self, order_id: str, fingerprint: bytes, accept: Callable[[], OrderRecord], *, timeout_s: float
    ) -> OrderRecord:
        """Calls `accept`, unless another request for the same order is already in flight.

        In that case, waits for the other request and shares its result or exception. Raises KeyReused if the two
        requests have different bodies, and ComponentUnavailable after `timeout_s`.
        """
        own: Future[OrderRecord] = Future()
        with self._lock:
            first_fingerprint, first = self._flights.setdefault(order_id, (fingerprint, own))
        if first_fingerprint != fingerprint:
            raise KeyReused("This Idempotency-Key is in use for another order.")
        if first is not own:
            if wait((first,), timeout_s).done:
                return first.result()
            raise ComponentUnavailable(
                "The first request with this Idempotency-Key is still in progress. Please try again."
            )
        try:
            record = accept()
        except BaseException as error:
            own.set_exception(error)
            raise
        else:
            own.set_result(record)
            return record
        finally:
            with self._lock:
                del self._flights[order_id]

    def wait_for(self, order_id: str, *, timeout_s: float) -> None:
        """If this process is handling a request for the order, waits up to `timeout_s` for that request to finish."""
        with self._lock:
            _, result = self._flights.get(order_id, (b"", None))
        if result is not None:
            wait((result,), timeout_s)
